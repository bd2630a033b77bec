"""The one check between a session and a membership: how the organization wants its members to sign in."""

from __future__ import annotations

from typing import TypedDict
from uuid import UUID

from django.db import transaction
from django.http import HttpRequest
from rest_framework.request import Request

from tenants.auth import required_factor
from tenants.errors import ProviderRequired, RequirementUnmet, SignInNeeded
from tenants.models import IdentityProvider, Membership
from tenants.roles import Role
from tenants.scoping import acting_in
from tenants.services.federation.domains import verified_domains
from tenants.services.federation.identity_providers import are_providers_allowed as are_providers_allowed
from tenants.services.federation.identity_providers import blank_provider

PROVIDER_SESSION_KEY = "identity_provider"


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
    if reason := _explain_need_for_provider(membership):
        return ProviderRequired(
            reason, url=blank_provider(membership.organization_id).start_url, action="Use company sign-in"
        )
    return required_factor.unmet(membership)


def _explain_need_for_provider(membership: Membership) -> str:
    """Return why only the organization's provider opens this membership, or ""."""
    # The owner must be able to repair a broken provider.
    if membership.role == Role.OWNER or not are_providers_allowed():
        return ""
    organization = membership.organization
    if organization.requires_provider:
        return f"“{organization.name}” requires its members to use company sign-in."
    # Without a provider, the rightful member would have no way in either.
    if membership.is_account_unconfirmed and _has_provider(organization.pk):
        return (
            f"“{organization.name}” requires you to use company sign-in until its owner has confirmed your account, "
            "because somebody else may have had that account before."
        )
    return ""


@transaction.atomic
def _has_provider(organization_id: UUID) -> bool:
    with acting_in(organization_id):
        has_provider = IdentityProvider.objects.for_organization(organization_id).exists()
        # A provider signs in only the addresses of verified domains.
        return has_provider and bool(verified_domains(organization_id))
