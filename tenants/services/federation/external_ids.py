"""What a directory's `externalId` says about who a user is."""

from __future__ import annotations

from datetime import timedelta
from typing import Any
from uuid import UUID

from django.db.models.functions import Now

from tenants.federation.identifiers import is_name
from tenants.models import AuditEvent, ScimUser, User
from tenants.services.former_addresses import former_addresses
from tenants.verified_domains import is_verified_address

# A directory may reactivate a user with one request, and send the user's attributes with the next.
REACTIVATION_SPAN = timedelta(hours=1)


def names_in(attributes: dict[str, Any]) -> list[str]:
    """Return the values that may be the user's address, the likeliest first."""
    emails = sorted(attributes.get("emails", ()), key=lambda it: (not it.get("primary"), it.get("type") != "work"))
    return [*(it.get("value", "") for it in emails), attributes.get("userName", "")]


def lasting_id_in(attributes: dict[str, Any]) -> str:
    """Return the user's `externalId`, or "" if that is a name, as the mail alias is that Microsoft Entra ID sends."""
    external_id = str(attributes.get("externalId", ""))
    return "" if not external_id or is_name(external_id, names_in(attributes)) else external_id


def find_earlier_account(row: ScimUser) -> UUID | None:
    """Return the account of an earlier user who had the same lasting id, unless somebody else may have had it too."""
    account_id = _find_by_lasting_id(row)
    unconfirmed = User.objects.filter(unconfirmed_organization_ids__contains=[row.organization_id])
    return None if account_id is None or unconfirmed.filter(pk=account_id).exists() else account_id


def _find_by_lasting_id(row: ScimUser) -> UUID | None:
    if not (external_id := lasting_id_in(row.attributes)):
        return None
    entries = ScimUser.objects.for_organization(row.organization_id).filter(attributes__externalId=external_id)
    if (entry := entries.exclude(user=None).first()) and lasting_id_in(entry.attributes):
        return entry.user_id
    forgotten = former_addresses(row.organization_id).filter(external_id=external_id).last()
    # Earlier releases also recorded names.
    return forgotten.account_id if forgotten and not is_name(external_id, [forgotten.address]) else None


def has_left_with_account(row: ScimUser) -> bool:
    """Return whether an inactive user's account may be a leaver's, and now sends its mails to a private address."""
    if row.is_active or row.user is None or row.organization_id not in row.user.unconfirmed_organization_ids:
        return False
    return not is_verified_address(row.organization_id, row.user.email)


def is_next_holder(row: ScimUser, attributes: dict[str, Any]) -> bool:
    """Return whether the directory is giving a leaver's entry to another person.

    Directories find an entry by its user name, and Okta never deletes one. The new id of a user who has been active all
    along is no such sign, because a move to another directory changes every id.
    """
    before, after = lasting_id_in(row.attributes), lasting_id_in(attributes)
    if not before or not after or before.lower() == after.lower():
        return False
    events = AuditEvent.objects.for_organization(row.organization_id).filter(at__gt=Now() - REACTIVATION_SPAN)
    reactivations = events.filter(action="scim_user.changed", target_id=str(row.pk), changes__active=[False, True])
    return not row.is_active or reactivations.exists()
