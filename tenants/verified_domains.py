"""Tells whether an address is in a domain that an organization has verified."""

from __future__ import annotations

from uuid import UUID

import idna

from tenants.models import Domain


def verified_domains(organization_id: UUID) -> list[str]:
    """Return the names of the organization's verified domains. One query, in its scope."""
    rows = Domain.objects.for_organization(organization_id).exclude(verified_at=None)
    return list(rows.order_by("name").values_list("name", flat=True))


def is_verified_address(organization_id: UUID, address: str) -> bool:
    """Return whether the address is at exactly one of the `verified_domains`."""
    return domain_of(address) in verified_domains(organization_id)


def domain_of(address: str) -> str:
    """Return the address's domain in lower-case ASCII, or ""."""
    name = address.rpartition("@")[2]
    try:
        encoded = idna.encode(name, uts46=True)
        # Mail is sent by the older rules, under which a name with "ß" is somebody else's domain.
        return encoded.decode() if encoded == name.encode("idna").lower() else ""
    except UnicodeError:
        return ""
