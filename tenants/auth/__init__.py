"""Authentication: turns user sessions and API tokens into an `Actor`, and sets the row-level security scope."""

from __future__ import annotations

import math
import re
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any
from uuid import UUID

from django.contrib.auth import get_user
from django.contrib.auth.models import AnonymousUser
from django.http import HttpRequest
from rest_framework.authentication import BaseAuthentication, SessionAuthentication
from rest_framework.exceptions import AuthenticationFailed
from rest_framework.permissions import BasePermission
from rest_framework.request import Request

from common import pools
from common.errors import NotFound
from tenants.actor import Actor, PrincipalKind
from tenants.auth import gate, logins, required_factor, support_session
from tenants.errors import InvalidToken, RequirementUnmet, SignInNeeded
from tenants.models import Membership, User
from tenants.roles import KEPT_WHILE_CLOSING, KEPT_WHILE_SUSPENDED, OWNER_ONLY, Role, permissions_of
from tenants.scoping import scope
from tenants.tokens.logins import LOGIN_CLIENT_ID, load_login
from tenants.tokens.verifying import load_credential_actor, verified_claims

if TYPE_CHECKING:
    # REST framework's views import this module by name, through the settings.
    from rest_framework.views import APIView

ORGANIZATION_KEY = "organization_id"
ORGANIZATION_HEADER = "X-Organization"
REQUEST_ORGANIZATION_KEY = "flowplane.organization_id"
_MEMBERSHIPS_KEY = "flowplane.memberships"
_UNMET_KEY = "flowplane.unmet_requirement"
_CHOSEN_KEY = "flowplane.chosen_organization_id"
# No organization's rules keep a user from these.
_ACCOUNT_ROUTES = re.compile("/api/v1/(me(/.*)?|organizations|invitations/accept)")
REQUEST_ID_KEY = "flowplane.request_id"


# --- Requests ---------------------------------------------------------------------------------------------------------


def actor_of(request: HttpRequest | Request) -> Actor:
    """Return the request's actor and set its database scope.

    For a REST request this is the authenticated actor, otherwise the session's user. A user acts in the organization
    selected in the session, or else in the first one they joined, if any. Needs a transaction. At most three
    statements.

    Raises:
        SignInNeeded: no user is signed in.
    """
    authenticated = getattr(request, "auth", None)
    if isinstance(authenticated, Actor):
        return authenticated
    return _user_actor(request, request.META.get(REQUEST_ORGANIZATION_KEY) or request.session.get(ORGANIZATION_KEY, ""))


def take_slot(actor: Actor) -> None:
    """Count the request against its organization's share of the web process. Raises `NoSlot`."""
    pools.admit(actor.organization_id or actor.principal_id)


def act_in(request: HttpRequest, organization: UUID | str) -> Actor:
    """Switch only this request to another of the user's organizations. Raises `NotFound`, `SignInNeeded`."""
    actor = _user_actor(request, str(organization), is_strict=True)
    request.META[REQUEST_ORGANIZATION_KEY] = str(organization)
    return actor


def switch_organization(request: HttpRequest, organization_id: UUID) -> None:
    """Switch the session to another of the user's organizations. Raises `NotFound`, `SignInNeeded`."""
    with suppress(RequirementUnmet):  # the next page explains it
        _user_actor(request, str(organization_id), is_strict=True)
    request.session[ORGANIZATION_KEY] = str(organization_id)


def raise_unmet_requirement(request: HttpRequest) -> None:
    """Raise `RequirementUnmet` if that is why the request's actor has no organization."""
    if unmet := request.META.get(_UNMET_KEY):
        raise unmet


def chosen_organization_id(request: HttpRequest) -> UUID | None:
    """Return the organization that `actor_of` has tried, even if the session does not meet its requirements."""
    return request.META.get(_CHOSEN_KEY)


def known_memberships(request: HttpRequest) -> list[Membership] | None:
    """Return the user's memberships as `actor_of` read them, unless this request may have changed them since."""
    return request.META.get(_MEMBERSHIPS_KEY) if request.method == "GET" else None


def source_address_of(request: HttpRequest | Request) -> str:
    """Return the client's IP address."""
    return str(request.META.get("REMOTE_ADDR", ""))


def request_id_of(request: HttpRequest | Request) -> str:
    """Return the id that correlates this request's audit events and log lines. The middleware sets it."""
    return str(request.META.get(REQUEST_ID_KEY, ""))


def _user_actor(request: HttpRequest | Request, organization: str, *, is_strict: bool = False) -> Actor:
    user = request.user
    if not isinstance(user, User) or not user.is_active:
        raise SignInNeeded("Sign in first.")
    scope(user_id=user.pk)
    memberships = request.META[_MEMBERSHIPS_KEY] = gate.visible_memberships(request, _load_memberships(request, user))
    membership = _membership(memberships, organization)
    unmet = gate.unmet_requirement(request, membership) if membership else None
    request.META.setdefault(_UNMET_KEY, unmet)  # later calls only search the user's other organizations
    request.META.setdefault(_CHOSEN_KEY, membership.organization_id if membership else None)
    actor = actor_for(request, user, None if unmet else membership)
    if actor.organization_id is None and (granted := support_session.permissions_in(request, user, organization)):
        actor = replace(actor, kind=PrincipalKind.OPERATOR, organization_id=UUID(organization), permissions=granted)
    if actor.organization_id is None and is_strict:
        raise unmet or NotFound("You are not a member of this organization, or it does not exist.")
    if organization and membership is None and actor.organization_id is None and not user.closes_at:
        actor = replace(actor, has_lost_organization=True)
    scope(organization_id=actor.organization_id)
    return replace(actor, reload=partial(_reload_user_actor, request, str(actor.organization_id or "")))


def _reload_user_actor(request: HttpRequest | Request, organization: str) -> Actor:
    """Read the session and its user again. The request itself remembers both."""
    fresh = HttpRequest()
    fresh.session = type(request.session)(request.session.session_key)
    fresh.user = get_user(fresh)
    if gate.provider_session(fresh) and not gate.are_providers_allowed():
        raise SignInNeeded("Sign in first.")
    return _user_actor(fresh, organization)


def _load_memberships(request: HttpRequest | Request, user: User) -> list[Membership]:
    own = Membership.objects.filter(user_id=user.pk).select_related("organization", "user")
    rows = required_factor.with_shown_factor(request, own)
    if user.closes_at:
        # An owner who closes both still has the last invoice to fetch and to pay.
        rows = rows.filter(organization__closes_at__isnull=False, role=Role.OWNER)
    return list(rows.order_by("organization__name", "organization_id"))


def _membership(memberships: list[Membership], organization: str) -> Membership | None:
    """Return the user's membership in the requested organization, or their oldest one if none was requested.

    A user who was removed from the session's organization has none until they choose one. A change meant for one
    organization must never be written to another.
    """
    for membership in memberships:
        if str(membership.organization_id) == organization.lower():
            return membership
    return min(memberships, key=lambda row: (row.created_at, row.pk)) if memberships and not organization else None


def actor_for(request: HttpRequest | Request, user: User, membership: Membership | None = None) -> Actor:
    """Return the actor of a user who need not be signed in yet. This sets no database scope."""
    permissions = permissions_of(Role(membership.role)) if membership else frozenset()
    if is_confined := gate.provider_session(request) is not None:
        permissions -= OWNER_ONLY
    suspension = membership.organization.suspension_reason if membership else ""
    withheld = permissions - KEPT_WHILE_SUSPENDED if suspension else frozenset()
    if is_closing := bool(membership and membership.organization.closes_at):
        withheld = permissions - KEPT_WHILE_CLOSING
    return Actor(
        kind=PrincipalKind.PERSON,
        principal_id=str(user.pk),
        label=user.email,
        organization_id=membership.organization_id if membership else None,
        permissions=permissions - withheld,
        withheld=withheld,
        limits=membership.effective_limits if membership else None,
        is_closing=is_closing,
        is_confined=is_confined,
        suspension_reason=suspension,
        source_address=source_address_of(request),
        request_id=request_id_of(request),
    )


# --- REST API ---------------------------------------------------------------------------------------------------------


def _token_actor(request: Request, token: str) -> Actor:
    claims, kid = verified_claims(token)
    # A download may take longer than its token lasts. Only a revocation ends it.
    reload = partial(_load_token_actor, request, claims | {"exp": math.inf}, kid)
    return replace(_load_token_actor(request, claims, kid), reload=reload)


def _load_token_actor(request: Request, claims: dict[str, Any], kid: str) -> Actor:
    if claims["client_id"] != LOGIN_CLIENT_ID:
        return load_credential_actor(
            claims, kid, source_address=source_address_of(request), request_id=request_id_of(request)
        )
    login = load_login(claims, kid)
    logins.require_usable(request, login)
    member = actor_for(request, login.membership.user, login.membership)
    return logins.narrow(member, login, claims.get("scope", "").split())


class BearerAuthentication(BaseAuthentication):
    """Authenticates the access token of an API credential or a login, and sets `request.auth` to its actor."""

    def authenticate(self, request: Request) -> tuple[AnonymousUser, Actor] | None:
        """Return the credential's actor, or None if no token was sent."""
        scheme, _, token = request.headers.get("Authorization", "").partition(" ")
        if scheme.lower() != "bearer":
            return None
        try:
            actor = _token_actor(request, token.strip())
        except InvalidToken as error:
            raise AuthenticationFailed(error.message, code=error.code) from error
        take_slot(actor)
        return AnonymousUser(), actor

    def authenticate_header(self, request: Request) -> str:
        """Return the WWW-Authenticate header for a 401 response."""
        return 'Bearer realm="Flowplane"'


class ConsoleSessionAuthentication(SessionAuthentication):
    """Authenticates a console session with its CSRF token and sets `request.auth` to the user's actor."""

    def authenticate(self, request: Request) -> tuple[User, Actor] | None:
        """Return the user's actor in the organization from the header or session, or None without a session."""
        user = getattr(request._request, "user", None)
        if not isinstance(user, User) or not user.is_active:
            return None
        self.enforce_csrf(request)
        requested = request.headers.get(ORGANIZATION_HEADER, "")
        chosen = requested or request._request.session.get(ORGANIZATION_KEY, "")
        actor = _user_actor(request._request, chosen, is_strict=bool(requested))
        if not _ACCOUNT_ROUTES.fullmatch(request.path):
            raise_unmet_requirement(request._request)
        take_slot(actor)
        return user, actor


class IsAuthenticatedActor(BasePermission):
    """Requires an authenticated actor. Services and selectors check its permissions."""

    def has_permission(self, request: Request, view: APIView) -> bool:
        """Return whether the request has an actor."""
        return isinstance(request.auth, Actor)
