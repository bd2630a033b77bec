"""Who an operator is, and which roles the pages of the operator site need."""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import partial
from typing import cast

from django.contrib.auth import get_user
from django.http import HttpRequest
from rest_framework.authentication import BaseAuthentication
from rest_framework.exceptions import AuthenticationFailed
from rest_framework.request import Request

from common.errors import NotPermitted
from tenants.actor import Actor, PrincipalKind
from tenants.auth import actor_for
from tenants.federation.claims import MAX_ADDRESS_LENGTH
from tenants.models import User
from tenants.roles import OperatorRole
from tenants.scoping import as_system
from tenants.services.operator.operator_tokens import use_token


@dataclass(frozen=True, slots=True)
class SiteArea:
    """Some pages of the operator site. Every operator may read them.

    Attributes:
        subject: what an operator changes there. It is the area's line in docs/reference/roles.md.
        writers: any one of these roles may change something there. Without a role, it takes a superuser.
    """

    subject: str
    writers: tuple[OperatorRole, ...]


# The keys say how the names of the areas' URLs begin. The longest beginning wins.
SITE_AREAS = {
    "logout": SiteArea("signing out", (OperatorRole.VIEWER,)),
    "password_change": SiteArea("the operator's own password", (OperatorRole.VIEWER,)),
    "tenants_operatortoken_": SiteArea("tokens for the operator API", (OperatorRole.VIEWER,)),
    "tenants_": SiteArea("users, organizations, and support access to a cluster's history", (OperatorRole.SUPPORT,)),
    "provisioning_": SiteArea("regions, orphans, fleet upgrades and the catalogue", (OperatorRole.FLEET,)),
    "provisioning_announcement_": SiteArea("service notices", (OperatorRole.SUPPORT, OperatorRole.FLEET)),
    "provisioning_cluster_logs": SiteArea("requesting a cluster's logs", (OperatorRole.SUPPORT, OperatorRole.FLEET)),
    "provisioning_cluster_reconcile": SiteArea("reconciling a cluster now", (OperatorRole.SUPPORT, OperatorRole.FLEET)),
    "provisioning_operation_": SiteArea("operations", (OperatorRole.SUPPORT, OperatorRole.FLEET)),
    "billing_": SiteArea("plans, prices, invoices and payments", (OperatorRole.BILLING,)),
    "billing_limitexception_": SiteArea(
        "exceptions from a plan's limits", (OperatorRole.SUPPORT, OperatorRole.BILLING)
    ),
    "action_": SiteArea(
        "actions, of which each narrows these roles", (OperatorRole.SUPPORT, OperatorRole.FLEET, OperatorRole.BILLING)
    ),
    "tenants_domain_": SiteArea("organizations' domains", ()),
    "tenants_organization_hand_over": SiteArea("the ownership of an organization", ()),
    "": SiteArea("anything else", ()),
}


def operator_of(request: HttpRequest, user: User | None = None) -> Actor:
    """Return the actor of an operator, by default the one who is signed in. It is in no organization."""
    user = user or cast(User, request.user)
    return replace(actor_for(request, user), kind=PrincipalKind.OPERATOR, operator_roles=user.roles_in_force)


def downloading_operator_of(request: HttpRequest) -> Actor:
    """Like `operator_of`, for a download that must end with the operator's session or roles."""

    def reload() -> Actor:
        fresh = HttpRequest()
        fresh.session = type(request.session)(request.session.session_key)
        user = get_user(fresh)
        if not isinstance(user, User):
            raise NotPermitted("The operator's session has ended.")
        return operator_of(request, user)

    return replace(operator_of(request), reload=reload)


def may_write(request: HttpRequest, url_name: str) -> bool:
    """Return whether the operator may change something on this page of the site."""
    user = cast(User, request.user)
    return user.is_superuser or not user.roles_in_force.isdisjoint(_writers_of(url_name))


def require_writer(request: HttpRequest) -> None:
    """Raise `NotPermitted` unless the operator may change something on the requested page."""
    if roles := _writers_of((request.resolver_match and request.resolver_match.url_name) or ""):
        operator_of(request).require_role(*roles)
    elif not request.user.is_superuser:
        raise NotPermitted("Only a superuser can do this.")


def _writers_of(url_name: str) -> tuple[OperatorRole, ...]:
    return SITE_AREAS[max(filter(url_name.startswith, SITE_AREAS), key=len)].writers


class OperatorTokenAuthentication(BaseAuthentication):
    """Authenticates an operator token, and gives its request access to all organizations."""

    def authenticate(self, request: Request) -> tuple[User, Actor]:
        """Return the token's actor. Any other request ends here, so that it never runs as the system role."""
        scheme, _, text = request.headers.get("Authorization", "").partition(" ")
        as_system()
        token = use_token(text.strip()) if scheme.lower() == "bearer" else None
        if token is None:
            raise AuthenticationFailed("This needs a valid operator token. Create one on the operator site.")
        owner = operator_of(request, token.owner)
        label = f"{owner.label} (token “{token.name}”)"[:MAX_ADDRESS_LENGTH]
        return token.owner, replace(
            owner,
            label=label,
            operator_roles=owner.operator_roles.intersection(token.roles),
            reload=partial(self._reload, request),
        )

    def _reload(self, request: Request) -> Actor:
        try:
            return self.authenticate(request)[1]
        except AuthenticationFailed:
            raise NotPermitted("The operator token is no longer valid.") from None

    def authenticate_header(self, request: Request) -> str:
        """Return the WWW-Authenticate header for a 401 response."""
        return 'Bearer realm="Flowplane operators"'
