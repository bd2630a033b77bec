"""Lets an address pass to a new person without its previous holder's account. The organization is locked."""

from __future__ import annotations

from uuid import UUID, uuid4

from allauth.account.models import EmailAddress

from tenants import audit
from tenants.actor import Actor
from tenants.models import AddressLoss, Membership, ScimUser, User
from tenants.recovery import LEAVING, confirmed_addresses, is_lost, stand_in_address
from tenants.scoping import acting_as
from tenants.services import accounts
from tenants.services.departures import recall_departure
from tenants.services.former_addresses import (
    former_addresses,
)


def free_address(actor: Actor, organization_id: UUID, address: str, *, returning_id: UUID | None = None) -> bool:
    """Take an address from the account of its previous holder, unless that is known to be `returning_id`.

    Return False if that account keeps it. The new holder then needs `create_stand_in`.
    """
    user = accounts.find_owner(address=address)
    if user is None:
        return True
    recall_departure(organization_id, address)
    rows = former_addresses(organization_id).filter(address=address, account_id=user.pk)
    is_renamed = rows.filter(reason=AddressLoss.RENAMED).exists()
    if Membership.objects.for_organization(organization_id).filter(user=user).exists():
        return not is_renamed
    is_other_person = user.pk != returning_id and (rows.filter(reason__in=LEAVING).exists() or is_lost(user, address))
    if not is_renamed and not is_other_person:
        return True
    if is_shared_account(user, organization_id):
        return False
    take_address(actor, organization_id, user, address)
    return True


def find_stand_in(address: str, account_id: UUID | None) -> User | None:
    """Return this account if it is a stand-in for the address."""
    if account_id is None:
        return None
    return User.objects.filter(pk=account_id, email=stand_in_address(address, account_id)).first()


def create_stand_in(address: str) -> User:
    """Create an account with a subaddress, which most mail servers deliver to the same mailbox."""
    key = uuid4()
    user = User.objects.create_user(stand_in_address(address, key), id=key)
    accounts.make_primary(user=user, address=user.email)
    return user


def is_shared_account(user: User, organization_id: UUID) -> bool:
    """Return whether the account matters outside this organization."""
    if user.is_staff or user.closes_at or user.suspended_organization_ids or not user.is_active:
        return True
    with acting_as(user.pk):
        return any(
            model.objects.filter(user=user).exclude(organization=organization_id).exists()
            for model in (Membership, ScimUser)
        )


def take_address(actor: Actor, organization_id: UUID, user: User, address: str) -> None:
    """Remove an address from an account that matters only in this organization."""
    record_release(actor, organization_id, user, address)
    if others := [it for it in confirmed_addresses(user) if it != address]:
        accounts.make_primary(user=user, address=others[0])
        EmailAddress.objects.filter(user=user, email=address).delete()
    else:
        # The account stays, so that an operator can still close it, which pseudonymizes its audit events.
        accounts.reset_account(user=user, address=f"{user.pk}@retired.invalid")


def record_release(actor: Actor, organization_id: UUID, user: User, address: str) -> None:
    """Record the event through which the account's closure finds an earlier address."""
    audit.record_about(
        actor,
        action="account.address_released",
        target_kind=audit.kind_of(user),
        target_id=str(user.pk),
        organization_id=organization_id,
        changes={"email": (address, None)},
    )
