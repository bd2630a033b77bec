"""The links of the tabs and menus. The finder searches the same lists."""

from __future__ import annotations

from dataclasses import dataclass

from django.conf import settings
from django.http import HttpRequest
from django.urls import reverse

from console import buttons
from provisioning.policy import Change
from provisioning.selectors import ClusterDetail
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


@dataclass(frozen=True, slots=True)
class ClusterPage:
    """A page of a cluster, with its title as a tab, in the finder, or both.

    A page marks a tab as current by setting `tab` in its context to that title in lower case.
    """

    url_name: str
    needs: Permission | Change | None = None
    tab: str = ""
    finder: str = ""

    def is_offered(self, cluster: ClusterDetail, actor: Actor) -> bool:
        """Return whether the actor gets a link to this page."""
        if isinstance(self.needs, Change):
            return buttons.may_request(cluster, actor, self.needs)
        return self.needs is None or self.needs in actor.permissions

    def url(self, cluster: ClusterDetail) -> str:
        """Return the page's address."""
        return reverse(f"console:{self.url_name}", args=[cluster.row.pk])


CLUSTER_PAGES = (
    ClusterPage("cluster", tab="Overview"),
    ClusterPage("view_processes", Permission.WORKFLOWS_READ, tab="Processes", finder="Processes"),
    ClusterPage("view_instances", Permission.WORKFLOWS_READ, tab="Instances", finder="Instances"),
    ClusterPage("view_monitors", Permission.WORKFLOWS_READ, tab="Monitors", finder="Monitors"),
    ClusterPage("view_attention", Permission.WORKFLOWS_READ, tab="Attention", finder="Attention: stalls and incidents"),
    ClusterPage("view_jobs", Permission.WORKFLOWS_READ, tab="Jobs", finder="Jobs and workers"),
    ClusterPage("view_subscriptions", Permission.WORKFLOWS_READ, tab="Events"),
    ClusterPage("view_messages", Permission.WORKFLOWS_READ, finder="Messages"),
    ClusterPage("view_timers", Permission.WORKFLOWS_READ, finder="Timers"),
    ClusterPage("view_received_events", Permission.WORKFLOWS_READ, finder="Received events"),
    ClusterPage("view_sources", Permission.WORKFLOWS_READ, finder="Kafka sources"),
    ClusterPage("view_connectors", Permission.WORKFLOWS_READ, finder="Connectors and secrets"),
    ClusterPage("view_repairs", Permission.WORKFLOWS_READ, finder="Repairs"),
    ClusterPage("view_alerts", Permission.WORKFLOWS_READ, tab="Alerts", finder="Alerts and webhooks"),
    ClusterPage("view_exports", Permission.WORKFLOWS_READ, tab="Exports", finder="Exports: search, events, traces"),
    ClusterPage("cluster_connect", tab="Connect", finder="Connect"),
    ClusterPage("credentials", Permission.CREDENTIALS_READ, tab="Credentials", finder="Credentials"),
    ClusterPage("cluster_backups", tab="Backups", finder="Backups"),
    ClusterPage("cluster_settings", Change.UPDATE, tab="Settings", finder="Settings"),
)


def cluster_tabs(cluster: ClusterDetail, actor: Actor, current_tab: str) -> list[Link]:
    """Return the cluster's tabs that the actor can open."""
    return [
        Link(page.tab, page.url(cluster), page.tab.lower() == current_tab)
        for page in CLUSTER_PAGES
        if page.tab and page.is_offered(cluster, actor)
    ]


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
        ("Export or close", "console:account_close", True),
    )
    urls = ((title, reverse(page)) for title, page, is_offered in pages if is_offered)
    return [Link(title, url, request.path.startswith(url)) for title, url in urls]
