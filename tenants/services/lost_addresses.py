"""Blocks password resets through an address for which no organization keeps a `FormerAddress`."""

from __future__ import annotations

from uuid import UUID

from django.db.models import F, Func, Value

from tenants.models import FormerAddress, User
from tenants.recovery import IS_LOST, mailbox_of, stand_in_address


def block_resets(*, account_id: UUID, address: str) -> None:
    """Keep an address from resetting the password, if the account still has it."""
    address = mailbox_of(address, account_id)
    names = address, stand_in_address(address, account_id)
    users = User.objects.filter(pk=account_id, emailaddress__email__in=names).exclude(
        lost_addresses__contains=[address]
    )
    users.update(lost_addresses=Func(F("lost_addresses"), Value(address), function="array_append"))


def allow_resets(*, account_id: UUID, address: str) -> None:
    """Undo `block_resets`, because the owner of the domain says that the address is this person's."""
    users = User.objects.filter(pk=account_id, lost_addresses__contains=[address])
    users.update(lost_addresses=Func(F("lost_addresses"), Value(address), function="array_remove"))


def keep_reset_blocks(*, organization_id: UUID) -> None:
    """Copy an organization's blocks to the accounts, which outlive its closure."""
    for row in FormerAddress.objects.for_organization(organization_id).filter(IS_LOST).order_by("account_id"):
        block_resets(account_id=row.account_id, address=row.address)
