"""Template context shared by all pages: the current user, their organization and the navigation."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from datetime import tzinfo
from functools import partial
from typing import Any

from django.conf import settings
from django.db import transaction
from django.http import HttpRequest
from django.urls import reverse
from django.utils import timezone
from django.utils.functional import SimpleLazyObject

from billing.pricing.status import AccountStatus
from billing.selectors.service import find_rules, find_support
from billing.selectors.status import get_status
from console.manual.topics import ACCOUNT_PAGE, WITHOUT_LOGIN_PAGE, help_url, manual_url
from console.navigation.links import Link, Navigation
from console.navigation.tables import ACCOUNT_TABS
from console.times import zone_named
from provisioning import selectors as fleet
from provisioning.selectors.service_notices import NoticeDetail, current_notices, public_notices
from tenants import selectors
from tenants.actor import Actor
from tenants.auth import actor_of, chosen_organization_id, known_memberships, sign_up
from tenants.paging import Page
from tenants.roles import Permission

# While a console view runs, `request.META` holds its actor, whose row-level security scope is set.
VIEW_ACTOR_KEY = "flowplane.view_actor"
_CLUSTERS_IN_MENU = 12


class PageFrame:
    """Data for the page layout. Created lazily, so fragments and the operator site run no queries for it."""

    def __init__(self, request: HttpRequest) -> None:
        self._request = request
        # allauth renders its pages after the request's transaction, and so its row-level security scope, has ended.
        with transaction.atomic(savepoint=False):
            self.actor: Actor = request.META.get(VIEW_ACTOR_KEY) or actor_of(request)
            self.organizations = _disambiguate_names(selectors.organizations_of(self.actor, known_memberships(request)))
            may_know = Permission.ORGANIZATION_READ in self.actor.permissions and self.actor.organization_id
            self.status = get_status(self.actor) if may_know else AccountStatus()
            # A view keeps its scope, so there the notices are read only by a page that shows them.
            self._notices = None if VIEW_ACTOR_KEY in request.META else self._load_notices()

    @property
    def organization(self) -> Any:
        """The current organization, or None."""
        return next((row for row in self.organizations if row.id == self.actor.organization_id), None)

    @property
    def organization_name(self) -> str:
        """The name of the current organization, or of the one whose requirement the session has yet to meet."""
        shown_id = self.actor.organization_id or chosen_organization_id(self._request)
        return next((row.name for row in self.organizations if row.id == shown_id), "No organization")

    @property
    def notices(self) -> Sequence[NoticeDetail]:
        """The service notices that concern the organization."""
        return self._load_notices() if self._notices is None else self._notices

    def _load_notices(self) -> Sequence[NoticeDetail]:
        return () if self.actor.sees_only_tasks else current_notices(self.actor)

    @property
    def help_url(self) -> str:
        """The page of the manual that explains this one."""
        match = self._request.resolver_match
        return help_url(match.url_name or "" if match else "")

    @property
    def account_links(self) -> Sequence[Link]:
        """The tabs of the user's own account."""
        return Navigation(ACCOUNT_TABS, self._request, self.actor).tabs()

    @property
    def clusters(self) -> Sequence[fleet.ClusterDetail]:
        """The newest clusters, for the menu in the path."""
        return fleet.clusters_of(self.actor, Page(limit=_CLUSTERS_IN_MENU)).items


def _disambiguate_names(organizations: list[selectors.OrganizationEntry]) -> list[selectors.OrganizationEntry]:
    """Add the user's role and the start of the id to names that occur twice."""
    counts = Counter(row.name.casefold() for row in organizations)
    return [
        replace(row, name=f"{row.name} ({row.role}, {row.id.hex[:6]})") if counts[row.name.casefold()] > 1 else row
        for row in organizations
    ]


def _company_sign_in() -> dict[str, Any] | None:
    oidc = settings.SIGN_IN.oidc
    if oidc is None:
        return None
    # The provider returns to the public address, so the session must begin there too.
    return {"name": oidc.name, "is_only": oidc.is_only, "url": f"{settings.PUBLIC_URL}{reverse('oidc_login')}"}


def reader_zone(request: HttpRequest) -> tzinfo:
    """Return the time zone that the browser has reported through theme.js, or UTC."""
    return zone_named(request.COOKIES.get("time_zone", ""))


def frame(request: HttpRequest) -> dict[str, Any]:
    """Return the page frame for signed-in users, the current time, and the installation's options."""
    user = getattr(request, "user", None)
    return {
        "frame": SimpleLazyObject(lambda: PageFrame(request)) if user and user.is_authenticated else None,
        "reader_zone": reader_zone(request),
        "moment": timezone.now(),
        "company": _company_sign_in(),
        "account_help_url": partial(manual_url, ACCOUNT_PAGE),
        "without_login_url": partial(manual_url, WITHOUT_LOGIN_PAGE),
        "sign_up_domains": settings.SIGN_IN.sign_up_domains,
        "sign_up_refusal": partial(sign_up.form_refusal, request),
        "service_rules": find_rules,
        "support_contact": find_support,
        "public_notices": public_notices,
        "has_mailbox": settings.MAILBOX_DIR is not None,
    }
