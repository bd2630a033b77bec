"""Which addresses prove that an account is somebody's own.

Whoever shows only an address gets an existing account only while nothing suggests that the address has changed hands.
Every such way in asks here: a password reset, the first sign-in through a provider, an invitation and a directory.
"""

from __future__ import annotations

from allauth.account.models import EmailAddress
from django.db import transaction
from django.db.models import Q
from django.db.models.functions import Now

from tenants.models import AddressLoss, FormerAddress, Invitation, User
from tenants.scoping import acting_as

LEAVING = (AddressLoss.LEFT, AddressLoss.DELETED)
# The former addresses whose mailbox may be somebody else's.
IS_LOST = Q(reason=AddressLoss.RENAMED) | Q(reason__in=LEAVING, reused_at__isnull=False)


def confirmed_addresses(user: User) -> list[str]:
    """Return the account's confirmed addresses, the primary one first."""
    rows = EmailAddress.objects.filter(user=user, verified=True).order_by("-primary", "pk")
    return [address.lower() for address in rows.values_list("email", flat=True)]


@transaction.atomic
def is_lost(user: User, address: str) -> bool:
    """Return whether the domain's owner or the mailbox's reader has indicated that the address has a new holder."""
    if address in user.lost_addresses:
        return True
    with acting_as(user.pk):
        return FormerAddress.objects.filter(IS_LOST, account_id=user.pk, address=address).exists()


@transaction.atomic
def may_recover(user: User, address: str) -> bool:
    """Return whether whoever reads this mailbox may get into the account.

    An unconfirmed address of a confirmed account may be mistyped, and a member's former one may have a new holder.
    """
    address = address.lower()
    if address not in (confirmed_addresses(user) or [user.email.lower()]) or is_lost(user, address):
        return False
    # An organization that has not verified the domain is believed only while its invitation is pending.
    left = FormerAddress.objects.filter(account_id=user.pk, address=address, reason__in=LEAVING)
    pending = Invitation.objects.filter(email=address, accepted_at=None, revoked_at=None, expires_at__gt=Now())
    with acting_as(user.pk):
        return not pending.filter(is_same_person=False, organization__in=left.values("organization")).exists()
