"""The one check between a session and a membership: how the organization wants its members to sign in."""

from __future__ import annotations

from typing import TypedDict

from django.http import HttpRequest
from rest_framework.request import Request

from tenants.auth import required_factor
from tenants.errors import CompanyAddressRequired, ProviderRequired, RequirementUnmet, SignInNeeded
from tenants.models import Membership, User
from tenants.recovery import list_unconfirmed_memberships
from tenants.roles import Role
from tenants.services.federation.company_addresses import ask_for_proof
from tenants.services.federation.identity_providers import are_providers_allowed as are_providers_allowed
from tenants.services.federation.identity_providers import blank_provider

PROVIDER_SESSION_KEY = "identity_provider"
_PROVEN_ADDRESSES_KEY = "proven_company_addresses"


class ProviderSession(TypedDict):
    """The only membership that a session from an organization's identity provider opens."""

    membership_id: str
    subject_digest: str


def provider_session(request: HttpRequest | Request) -> ProviderSession | None:
    """Return what the session is confined to, or None if it is the account's own."""
    confined: ProviderSession | None = getattr(request, "session", {}).get(PROVIDER_SESSION_KEY)
    return confined


def visible_memberships(request: HttpRequest | Request, memberships: list[Membership]) -> list[Membership]:
    """Return those that the session may know of. A provider's session ends with its own: raises `SignInNeeded`."""
    if (confined := provider_session(request)) is None:
        return memberships
    for row in memberships:
        if (str(row.pk), row.subject_digest) == (confined["membership_id"], confined["subject_digest"]):
            return [row]
    request.session.flush()
    raise SignInNeeded("Your session in this organization has ended. Sign in again.")


def unmet_requirement(request: HttpRequest | Request, membership: Membership) -> RequirementUnmet | None:
    """Return why this session may not use one of its `visible_memberships`, or None."""
    if provider_session(request):
        return None
    return _unmet_provider(membership) or _unmet_address(request, membership) or required_factor.unmet(membership)


def unmet_account_requirement(request: HttpRequest) -> CompanyAddressRequired | None:
    """Return why this session may not see or change its account, or None. Each mark needs its own proof."""
    marked = list_unconfirmed_memberships(request.user) if isinstance(request.user, User) else []
    for membership in marked:
        if not has_proven_address(request, membership):
            return ask_for_proof(membership, "let you see or change the account")
    return None


def record_proven_address(request: HttpRequest, membership: Membership) -> None:
    """Let this session open a membership whose account is unconfirmed."""
    proven = request.session.get(_PROVEN_ADDRESSES_KEY, [])
    request.session[_PROVEN_ADDRESSES_KEY] = sorted({*proven, str(membership.pk)})


def has_proven_address(request: HttpRequest | Request, membership: Membership) -> bool:
    """Return whether this session has opened the link that was mailed for the membership."""
    return str(membership.pk) in getattr(request, "session", {}).get(_PROVEN_ADDRESSES_KEY, [])


def _unmet_provider(membership: Membership) -> ProviderRequired | None:
    organization = membership.organization
    # The owner must be able to repair a broken provider.
    if not organization.requires_provider or membership.role == Role.OWNER or not are_providers_allowed():
        return None
    return ProviderRequired(
        f"“{organization.name}” requires its members to use company sign-in.",
        url=blank_provider(organization.pk).start_url,
        action="Use company sign-in",
    )


def _unmet_address(request: HttpRequest | Request, membership: Membership) -> CompanyAddressRequired | None:
    if not membership.is_account_unconfirmed or has_proven_address(request, membership):
        return None
    return ask_for_proof(membership, "open that organization")
