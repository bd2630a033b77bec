"""The links of the tabs and menus. The finder searches the same lists."""

from __future__ import annotations

from dataclasses import dataclass

from django.conf import settings
from django.http import HttpRequest
from django.urls import reverse

from tenants.actor import Actor
from tenants.roles import Permission


@dataclass(frozen=True, slots=True)
class Link:
    """A link in the tabs or in a menu."""

    title: str
    url: str
    is_current: bool = False


# Title, URL name, required permission, and the URL name prefixes that mark the tab as current.
_ORGANIZATION_PAGES = (
    ("Clusters", "clusters", Permission.CLUSTERS_READ, ("cluster",)),
    ("Backups", "backups", Permission.CLUSTERS_READ, ("backup", "point_in_time")),
    ("Operations", "operations", Permission.CLUSTERS_READ, ("operation",)),
    ("Usage and invoices", "usage", Permission.BILLING_READ, ("usage", "invoice", "billing_", "budget")),
    ("Members", "members", Permission.MEMBERS_READ, ("member", "ownership", "invitation_")),
    ("API credentials", "api_credentials", Permission.CREDENTIALS_READ, ("api_",)),
    ("Audit", "audit", Permission.AUDIT_READ, ("audit",)),
    ("Settings", "organization", Permission.ORGANIZATION_READ, ("organization",)),
)


def organization_url(actor: Actor, page: str) -> str:
    """Return the address of an organization's page. It names the organization, so that it can be shared."""
    return reverse(f"console:{page}", query={"organization": actor.organization_id})


def organization_links(actor: Actor, current_page: str = "") -> list[Link]:
    """Return the organization's pages that the actor's role can access."""
    return [
        Link(title, organization_url(actor, page), current_page.startswith(prefixes))
        for title, page, permission, prefixes in _ORGANIZATION_PAGES
        if permission in actor.permissions
    ]


def account_links(request: HttpRequest) -> list[Link]:
    """Return the pages of the user's own account."""
    oidc = settings.SIGN_IN.oidc
    has_password = getattr(request.user, "is_staff", False) or oidc is None or not oidc.is_only
    pages = (
        ("Change password", "account_change_password", has_password),
        ("E-mail addresses", "account_email", True),
        ("Sessions", "usersessions_list", True),
        ("Second factor", "mfa_index", bool(settings.MFA_SUPPORTED_TYPES)),
    )
    urls = ((title, reverse(page)) for title, page, is_offered in pages if is_offered)
    return [Link(title, url, request.path.startswith(url)) for title, url in urls]
