"""An organization's domains. Its identity provider speaks only for addresses at the verified ones."""

from __future__ import annotations

import re
from uuid import UUID

from django.db import transaction

from common import pools
from common.errors import Conflict, InvalidRequest, NotFound
from tenants import audit
from tenants.actor import Actor
from tenants.db_time import database_now
from tenants.errors import DomainUnverified, NameTaken
from tenants.models import Domain
from tenants.naming import clean_reason
from tenants.paging import Page, Slice, slice_newest_first
from tenants.roles import Permission
from tenants.services.former_members import end_provider_sessions
from tenants.services.organizations import lock_organization
from tenants.verified_domains import domain_of, verified_domains

MAX_DOMAINS = 50
# Leaves room for the record's own label.
MAX_DOMAIN_LENGTH = 240
DNS_SECONDS = 5


def domains_of(actor: Actor, page: Page) -> Slice[Domain]:
    """Return the organization's domains, newest first. One query."""
    actor.require(Permission.ORGANIZATION_UPDATE)
    return slice_newest_first(Domain.objects.for_organization(actor.organization), page)


def get_domain(actor: Actor, domain_id: UUID) -> Domain:
    """Return a domain. One query. Raises `NotFound`, `NotPermitted`."""
    actor.require(Permission.ORGANIZATION_UPDATE)
    if (row := Domain.objects.for_organization(actor.organization).filter(pk=domain_id).first()) is None:
        raise NotFound("There is no such domain in this organization.")
    return row


@transaction.atomic
def add_domain(*, actor: Actor, name: str) -> Domain:
    """Add an unverified domain, which may be pasted as an address or a link. Raises `Conflict`, `InvalidRequest`."""
    actor.require(Permission.SIGN_IN_WRITE)
    name = domain_of(re.sub(r"(?i)^https?://", "", name.strip()).rstrip("/")).removesuffix(".")
    if not re.search(r"\.[a-z][^.]*$", name) or len(name) > MAX_DOMAIN_LENGTH:
        raise InvalidRequest("Enter one domain such as example.com, without wildcards.", field="name")
    lock_organization(actor.organization)
    names = Domain.objects.for_organization(actor.organization).values_list("name", flat=True)
    if name in names:
        raise NameTaken("The organization already has this domain.", field="name")
    if len(names) >= MAX_DOMAINS:
        raise Conflict(f"An organization can have {MAX_DOMAINS} domains. Delete one first.")
    domain: Domain = Domain.objects.create(organization_id=actor.organization, name=name)
    audit.record(actor, action="domain.added", target=domain, changes={"name": (None, name)})
    return domain


@transaction.atomic
def verify_domain(*, actor: Actor, domain_id: UUID) -> Domain:
    """Verify a domain by its TXT record. Raises `DomainUnverified`, `NotFound`, `NotPermitted`."""
    actor.require(Permission.SIGN_IN_WRITE)
    domain = get_domain(actor, domain_id)
    if domain.verified_at is None and domain.record_value not in _read_records(domain.record_name):
        raise DomainUnverified(
            f"{domain.record_name} has no TXT record “{domain.record_value}”. A new record can take an hour to appear."
        )
    if Domain.objects.filter(pk=domain.pk, verified_at=None).update(verified_at=database_now()):
        audit.record(actor, action="domain.verified", target=domain, changes={"name": (None, domain.name)})
    return get_domain(actor, domain_id)


@transaction.atomic
def set_verified(*, actor: Actor, domain: Domain, is_verified: bool, reason: str) -> None:
    """Verify a domain without DNS, or revoke its verification. For operators."""
    changes = {"name": (None, domain.name), "reason": (None, clean_reason(reason))}
    lock_organization(domain.organization_id)
    Domain.objects.filter(pk=domain.pk).update(verified_at=database_now() if is_verified else None)
    if not is_verified:
        end_provider_sessions(domain.organization_id)
    action = "operator.domain.verified" if is_verified else "operator.domain.revoked"
    audit.record(actor, action=action, target=domain, changes=changes)


@transaction.atomic
def delete_domain(*, actor: Actor, domain_id: UUID) -> None:
    """Delete a domain. Its members stay. Raises `Conflict`, `NotFound`, `NotPermitted`."""
    actor.for_revoking().require(Permission.SIGN_IN_WRITE)
    organization, domain = lock_organization(actor.organization), get_domain(actor, domain_id)
    if organization.requires_provider and verified_domains(organization.pk) == [domain.name]:
        raise Conflict("Members need this domain to sign in. Make the identity provider optional first.")
    if domain.verified_at:
        end_provider_sessions(organization.pk)
    audit.record(actor, action="domain.deleted", target=domain, changes={"name": (domain.name, None)})
    domain.delete()


def _read_records(name: str) -> set[str]:
    from dns import exception, resolver  # noqa: PLC0415 - slow to import, and rarely needed

    pools.enter(pools.OUTSIDE_SERVERS, is_read=True)
    try:
        answer = resolver.resolve(f"{name}.", "TXT", lifetime=DNS_SECONDS)
    except resolver.NXDOMAIN, resolver.NoAnswer:
        return set()
    except exception.DNSException as error:
        raise DomainUnverified(
            f"DNS gave no answer for {name}. Try again, or ask an operator to verify the domain.", internal=str(error)
        ) from error
    # Some DNS consoles keep the quotes that were pasted with the value.
    return {b"".join(record.strings).decode(errors="replace").strip('" ') for record in answer}
