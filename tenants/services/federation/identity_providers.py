"""The settings of an organization's identity provider."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django.conf import settings
from django.core.exceptions import ValidationError
from django.core.validators import URLValidator
from django.db import transaction

from common.errors import Conflict, InvalidRequest, NotFound
from tenants import audit, outbound, tokens
from tenants.actor import Actor
from tenants.federation import oidc, saml
from tenants.federation.oidc_client import DISCOVERY_PATH
from tenants.limits import Limits, summarize
from tenants.models import Domain, IdentityProvider, MemberGroup, Membership
from tenants.naming import clean_name
from tenants.roles import Permission
from tenants.scoping import acting_in, scope
from tenants.services.former_addresses import former_addresses
from tenants.services.former_members import end_provider_sessions
from tenants.services.limits import validate_limits
from tenants.services.organizations import grantable_role, lock_organization
from tenants.verified_domains import domain_of, verified_domains

MAX_TEXT_LENGTH = 1024
MAX_ITEMS = {"scopes": 20, "required_claims": 20, "group_mappings": 1000}
MAX_CHOICES = 50
FIELDS_OF_PROTOCOL = {
    "oidc": ("client_id", "client_secret", "scopes", "trusts_addresses"),
    "saml": ("metadata", "sign_in_url", "certificates", "requests_persistent_id"),
}
_AUDITED = (
    *("name", "protocol", "issuer", "client_id", "scopes", "sign_in_url", "trusts_addresses"),
    *("default_role", "groups_claim", "is_required", "requests_persistent_id"),
)


def are_providers_allowed() -> bool:
    """Return False if the operator has made the installation's provider the only way in."""
    return not (settings.SIGN_IN.oidc and settings.SIGN_IN.oidc.is_only)


def blank_provider(organization_id: UUID) -> IdentityProvider:
    """Return an unsaved provider. Its addresses are needed before the real one can be set up."""
    return IdentityProvider(organization_id=organization_id)


def find_provider(organization_id: UUID) -> IdentityProvider | None:
    """Return the provider of the organization in scope, without the mappings of deleted groups. Two queries."""
    provider = IdentityProvider.objects.for_organization(organization_id).select_related("organization").first()
    if provider and provider.group_mappings:
        known = _group_ids(organization_id)
        provider.group_mappings = [it for it in provider.group_mappings if it["group_id"] in known]
    return provider


def get_provider(actor: Actor) -> IdentityProvider:
    """Return the actor's provider. Raises `NotFound`, `NotPermitted`."""
    actor.require(Permission.ORGANIZATION_UPDATE)
    if (provider := find_provider(actor.organization)) is None:
        raise NotFound("This organization has no identity provider.")
    return provider


def presented_provider(organization_id: UUID) -> IdentityProvider | None:
    """Return an organization's provider for a visitor, if it can sign anybody in."""
    with acting_in(organization_id):
        return find_provider(organization_id) if are_providers_allowed() and verified_domains(organization_id) else None


def providers_for(address: str) -> list[IdentityProvider]:
    """Return the providers for a visitor's address. Only its domain counts, so this reveals no account."""
    name = domain_of(address)
    scope(presented=f"@{name}")
    domains = Domain.objects.filter(name=name).exclude(verified_at=None).order_by("verified_at")[:MAX_CHOICES]
    return [provider for domain in domains if (provider := presented_provider(domain.organization_id))]


@transaction.atomic
def create_provider(*, actor: Actor, protocol: str, **fields: Any) -> IdentityProvider:
    """Set up the organization's provider. Raises `Conflict`, `InvalidRequest`, `NotPermitted`."""
    actor.require(Permission.SIGN_IN_WRITE)
    if not are_providers_allowed():
        raise Conflict("This installation allows only its own company sign-in. Ask an operator.")
    provider = IdentityProvider(organization=lock_organization(actor.organization), protocol=protocol)
    if find_provider(actor.organization):
        raise Conflict("This organization already has an identity provider. Change or delete it.")
    provider.scopes = ["profile"] if protocol == "oidc" else []
    provider.requests_persistent_id = protocol == "saml"
    _save(actor, provider, fields)
    changes = {name: (None, value) for name, value in _describe(provider).items() if value}
    audit.record(actor, action="identity_provider.created", target=provider, changes=changes)
    return provider


@transaction.atomic
def update_provider(*, actor: Actor, **fields: Any) -> IdentityProvider:
    """Change the given settings, also during a suspension. Raises `Conflict`, `InvalidRequest`, `NotFound`."""
    actor = actor.for_revoking()
    provider = _lock(actor)
    before = _describe(provider)
    _save(actor, provider, fields)
    changes = {name: (before[name], value) for name, value in _describe(provider).items() if value != before[name]}
    if changes.keys() & {"issuer", "client_id"}:  # some providers give each client other subjects
        _unlink_members(actor.organization)
    elif set(_describe(provider)["required_claims"]) - set(before["required_claims"]):
        end_provider_sessions(actor.organization)
    if fields.get("client_secret"):
        changes["client_secret"] = (None, "replaced")
    if changes:
        audit.record(actor, action="identity_provider.updated", target=provider, changes=changes)
    return provider


@transaction.atomic
def delete_provider(*, actor: Actor) -> None:
    """Delete the provider and end its sessions. Members stay. Raises `NotFound`, `NotPermitted`."""
    provider = _lock(actor.for_revoking())
    _set_required(provider, False)
    _unlink_members(actor.organization)
    audit.record(actor, action="identity_provider.deleted", target=provider, changes={"name": (provider.name, None)})
    provider.delete()


def _lock(actor: Actor) -> IdentityProvider:
    actor.require(Permission.SIGN_IN_WRITE)
    lock_organization(actor.organization)
    return get_provider(actor)


def _save(actor: Actor, provider: IdentityProvider, fields: dict[str, Any]) -> None:
    for protocol, names in FIELDS_OF_PROTOCOL.items():
        if protocol != provider.protocol and (name := next(filter(fields.get, names), None)):
            raise InvalidRequest(f"{name} applies only to the protocol “{protocol}”.", field=name)
    for name, limit in MAX_ITEMS.items():
        if len(fields.get(name, ())) > limit:
            raise InvalidRequest(f"{name} can have {limit:,} entries.", field=name)
    provider.name = clean_name(fields.get("name", provider.name))
    provider.groups_claim = _clean(fields.get("groups_claim", provider.groups_claim), "groups_claim")
    role = fields.get("default_role", provider.default_role)
    provider.default_role = grantable_role(actor, role).value if role else None
    if "default_limits" in fields:
        _set_default_limits(provider, fields["default_limits"])
    claims = fields.get("required_claims", provider.required_claims)
    provider.required_claims = {_clean(it, "required_claims"): _clean(claims[it], "required_claims") for it in claims}
    _set_mappings(provider, fields.get("group_mappings", provider.group_mappings))
    (_set_oidc if provider.protocol == "oidc" else _set_saml)(provider, fields)
    _set_required(provider, fields.get("is_required", provider.is_required))
    provider.save()


def _set_oidc(provider: IdentityProvider, fields: dict[str, Any]) -> None:
    # Providers often show the discovery document's address instead.
    issuer = _clean(fields.get("issuer", provider.issuer), "issuer").removesuffix(DISCOVERY_PATH).rstrip("/")
    is_new = issuer != provider.issuer
    provider.client_id = _clean(fields.get("client_id", provider.client_id), "client_id")
    provider.scopes = [_clean(it, "scopes") for it in fields.get("scopes", provider.scopes)]
    provider.trusts_addresses = fields.get("trusts_addresses", provider.trusts_addresses)
    if fields.get("client_secret"):
        provider.secret_sealed = tokens.encrypt(_clean(fields["client_secret"], "client_secret"))
    elif is_new:  # a stored secret never goes to another server
        raise InvalidRequest("Enter the client secret for this issuer.", field="client_secret")
    if "issuer" in fields:
        try:
            outbound.clean_url(issuer, field="issuer", allows_http=True)
            provider.issuer, provider.endpoints = issuer, oidc.discover(issuer)
        except InvalidRequest:
            if is_new:  # otherwise an outage of the provider would keep the owner from making it optional
                raise


def _set_saml(provider: IdentityProvider, fields: dict[str, Any]) -> None:
    if fields.get("metadata"):
        fields = fields | saml.read_metadata(fields["metadata"])
    provider.issuer = _clean(fields.get("issuer", provider.issuer), "issuer")
    url = _clean(fields.get("sign_in_url", provider.sign_in_url), "sign_in_url")
    try:
        # Only browsers go there, so it may be in a private network.
        URLValidator(["https", settings.PUBLIC_URL.partition(":")[0]])(url)
    except ValidationError:
        raise InvalidRequest("sign_in_url must be an address with https://.", field="sign_in_url") from None
    provider.endpoints = {"authorization": url}
    provider.certificates = saml.clean_certificates(fields.get("certificates", provider.certificates))
    provider.requests_persistent_id = fields.get("requests_persistent_id", provider.requests_persistent_id)


def _set_default_limits(provider: IdentityProvider, limits: Limits | None) -> None:
    if limits is not None:
        validate_limits(provider.organization_id, limits, field="default_limits")
    provider.default_limits = limits.to_json() if limits else None


def _set_mappings(provider: IdentityProvider, mappings: list[dict[str, Any]]) -> None:
    pairs = dict.fromkeys((_clean(it["value"], "group_mappings"), str(it["group_id"])) for it in mappings)
    if unknown := {group_id for _, group_id in pairs} - _group_ids(provider.organization_id):
        raise InvalidRequest(f"There is no group {min(unknown)} in this organization.", field="group_mappings")
    provider.group_mappings = [{"value": value, "group_id": group_id} for value, group_id in pairs]


def _set_required(provider: IdentityProvider, is_required: bool) -> None:
    if is_required and not provider.is_required and not verified_domains(provider.organization_id):
        raise Conflict("Verify a domain first. Until then the provider can sign nobody in.", field="is_required")
    provider.organization.requires_provider = is_required
    provider.organization.save(update_fields=["requires_provider"])


def _unlink_members(organization_id: UUID) -> None:
    end_provider_sessions(organization_id)
    linked = Membership.objects.for_organization(organization_id).exclude(subject_digest="", object_digest="")
    linked.update(subject_digest="", name_digest="", object_digest="", provider_address="")
    former_addresses(organization_id).update(subject_digest="", object_digest="")


def _group_ids(organization_id: UUID) -> set[str]:
    return set(map(str, MemberGroup.objects.for_organization(organization_id).values_list("pk", flat=True)))


def _clean(text: str, field: str) -> str:
    cleaned = text.strip()
    if not (0 < len(cleaned) <= MAX_TEXT_LENGTH and cleaned.isprintable()):
        raise InvalidRequest(f"Give 1 to {MAX_TEXT_LENGTH:,} visible characters for {field}.", field=field)
    return cleaned


def _describe(provider: IdentityProvider) -> dict[str, Any]:
    return {name: getattr(provider, name) for name in _AUDITED} | {
        "default_limits": summarize(Limits.from_json(provider.default_limits)),
        "certificates": saml.describe_certificates(provider.certificates),
        "required_claims": sorted(f"{name} = {value}" for name, value in provider.required_claims.items()),
        "group_mappings": sorted(f"{it['value']} = {it['group_id']}" for it in provider.group_mappings),
    }
