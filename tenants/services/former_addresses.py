"""Records which addresses members have had, and when one of them passes to another member."""

from __future__ import annotations

from uuid import UUID

from django.db.models import QuerySet
from django.db.models.functions import Now

from tenants.models import AddressLoss, Departure, FormerAddress, Membership
from tenants.recovery import LEAVING, confirmed_addresses, is_invited_anew, is_lost, mailbox_of


def former_addresses(organization_id: UUID) -> QuerySet[FormerAddress]:
    """Return the organization's records, the oldest first."""
    return FormerAddress.objects.for_organization(organization_id).order_by("created_at")


def addresses_of(member: Membership) -> set[str]:
    """Return the addresses that name a member now."""
    return {*confirmed_addresses(member.user), member.awaited_address} - {""}


def record_loss(member: Membership, address: str, reason: AddressLoss) -> bool:
    """Record that an address no longer names the member. Return whether that is news."""
    latest = former_addresses(member.organization_id).filter(address=address).last()
    if latest and latest.membership_id == member.pk:
        if latest.reason in LEAVING and reason == AddressLoss.RENAMED:
            # The member has returned under another address since. Unlike a departure, a rename blocks this one.
            latest.reason = reason
            latest.save(update_fields=["reason"])
            return True
        if latest.reason != AddressLoss.MOVED or reason == AddressLoss.MOVED:
            return False
        if latest.reused_at is None:
            latest.delete()
    FormerAddress.objects.create(
        organization_id=member.organization_id,
        membership_id=member.pk,
        account_id=member.user_id,
        address=address,
        reason=reason,
        # A name would later make its next holder look like this member.
        subject_digest="" if member.name_digest else member.subject_digest,
        object_digest=member.object_digest,
    )
    return True


def record_recovery(member: Membership, address: str) -> UUID | None:
    """Record that a rename gives the member an address back. Return the account with which they had it, if any."""
    own = former_addresses(member.organization_id).filter(membership_id=member.pk, address=address)
    account_id = own.values_list("account_id", flat=True).last()
    own.filter(reused_at=None).delete()
    own.update(reason=AddressLoss.MOVED)
    return account_id


def find_leaver(organization_id: UUID, address: str) -> FormerAddress | None:
    """Return the record of the member who has last left with this address."""
    return former_addresses(organization_id).filter(address=address, reason__in=LEAVING).last()


def record_arrival(
    member: Membership, address: str, *, former_account_id: UUID | None = None, is_expected: bool = True
) -> None:
    """Note that a member has come with this address, and which of their addresses were other members'.

    A returning person gets back what they have left, if more than their account shows that they are the same.
    """
    rows = former_addresses(member.organization_id)
    addresses = addresses_of(member)
    accounts = [it for it in (member.user_id, former_account_id) if it]
    own = rows.filter(reason__in=LEAVING, account_id__in=accounts)
    earlier = set(own.values_list("membership_id", flat=True))
    for row in own.all():
        # A return under one address must not unblock another.
        if mailbox_of(row.address, row.account_id) == address:
            continue
        if row.reused_at or is_lost(member.user, row.address):
            own.filter(pk=row.pk).update(reason=AddressLoss.RENAMED, membership_id=member.pk)
        elif is_invited_anew(member.user, row.address):
            # This block ends with the invitation.
            own.filter(pk=row.pk).update(membership_id=member.pk)
            own = own.exclude(pk=row.pk)
    if earlier and not is_expected:
        own.update(reason=AddressLoss.MOVED)
    elif earlier:
        own.filter(address__in=addresses, reused_at=None).delete()
        own.update(reason=AddressLoss.MOVED)
        rows.filter(membership_id__in=earlier).update(membership_id=member.pk)
        Departure.objects.filter(pk__in=earlier).delete()
    lost = rows.filter(membership_id=member.pk, reason=AddressLoss.RENAMED).values("address")
    taken_over = rows.filter(address__in=addresses, reused_at=None).exclude(membership_id=member.pk)
    taken_over.exclude(address__in=lost).update(reused_at=Now())
