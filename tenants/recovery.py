"""Which addresses prove that an account is somebody's own."""

from __future__ import annotations

from allauth.account.models import EmailAddress
from django.db import transaction
from django.db.models import Q

from tenants.models import AddressLoss, FormerAddress, User
from tenants.scoping import acting_as

# The former addresses whose mailbox may be somebody else's.
IS_LOST = Q(reason=AddressLoss.RENAMED) | Q(reason__in=(AddressLoss.LEFT, AddressLoss.DELETED), reused_at__isnull=False)


def confirmed_addresses(user: User) -> list[str]:
    """Return the account's confirmed addresses, the primary one first."""
    rows = EmailAddress.objects.filter(user=user, verified=True).order_by("-primary", "pk")
    return [address.lower() for address in rows.values_list("email", flat=True)]


@transaction.atomic
def may_recover(user: User, address: str) -> bool:
    """Return whether whoever reads this mailbox may get into the account.

    An unconfirmed address of a confirmed account may be mistyped, and a member's former one may have a new holder.
    """
    address = address.lower()
    if address in user.lost_addresses or address not in (confirmed_addresses(user) or [user.email.lower()]):
        return False
    with acting_as(user.pk):
        return not FormerAddress.objects.filter(IS_LOST, account_id=user.pk, address=address).exists()
