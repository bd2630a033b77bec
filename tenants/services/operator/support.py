"""Operator support for locked-out users."""

from __future__ import annotations

from uuid import uuid4

from allauth.mfa.models import Authenticator
from django.db import transaction
from django.db.models.functions import Now

from common.errors import Conflict
from tenants import audit
from tenants.actor import Actor
from tenants.models import AddressLoss, FormerAddress, MailKind, Membership, User
from tenants.recovery import IS_LOST, LEAVING, is_still_held, mailbox_of
from tenants.services.accounts import end_all_sessions, remove_identities
from tenants.services.lost_addresses import allow_resets
from tenants.services.mails import queue_mail
from tenants.services.operator.operator_tokens import delete_tokens


@transaction.atomic
def reset_second_factor(*, actor: Actor, user: User) -> None:
    """Remove all of a user's second factors, and notify the user by mail.

    Raises:
        Conflict: the account has none.
    """
    factors = Authenticator.objects.filter(user=user)
    kinds = set(factors.values_list("type", flat=True))
    if not kinds:
        raise Conflict("This account has no second factor.")
    factors.delete()
    delete_tokens(user=user)
    # The lost device may still be signed in.
    end_all_sessions(user=user)
    audit.record(actor, action="operator.user.second_factor_reset", target=user, changes={"factors": (kinds, None)})
    queue_mail(kind=MailKind.SECURITY_NOTICE, address=user.email, user=user, subject_id="second_factor_reset")


@transaction.atomic
def unlink_identities(*, actor: Actor, user: User) -> None:
    """Remove an account's links to company sign-in, end its sessions, and notify the user by mail.

    Raises:
        Conflict: the account has none.
    """
    count = remove_identities(user=user)
    if not count:
        raise Conflict("This account is not linked to company sign-in.")
    delete_tokens(user=user)
    end_all_sessions(user=user)
    audit.record(actor, action="operator.user.identity_unlinked", target=user, changes={"identities": (count, 0)})
    queue_mail(kind=MailKind.SECURITY_NOTICE, address=user.email, user=user, subject_id="identity_unlinked")


@transaction.atomic
def unblock_address(*, actor: Actor, user: User) -> None:
    """Let the primary address open the account again, because it has not changed hands after all.

    Raises:
        Conflict: it is not blocked.
    """
    address = mailbox_of(user.email, user.pk)
    if is_still_held(user, user.email):
        raise Conflict("This account’s address is not blocked.")
    allow_resets(account_id=user.pk, address=address)
    rows = FormerAddress.objects.filter(account_id=user.pk, address=address)
    for row in rows.filter(IS_LOST):
        rows.filter(pk=row.pk).update(reason=AddressLoss.MOVED)
        if not Membership.objects.for_organization(row.organization_id).filter(user=user).exists():
            # The organization must still tell this account from the address's next holder.
            FormerAddress.objects.create(
                organization_id=row.organization_id,
                membership_id=row.membership_id if row.reason in LEAVING else uuid4(),
                account_id=user.pk,
                address=address,
                reason=AddressLoss.LEFT,
            )
    # A rename that still waits is taken back too, so that the next one starts from this address.
    if address == user.email.lower():
        Membership.objects.filter(user=user, pk__in=rows.values("membership_id")).update(awaited_address="")
    rows.update(doubted_until=Now())
    audit.record(actor, action="operator.user.address_unblocked", target=user, changes={"email": (None, address)})
