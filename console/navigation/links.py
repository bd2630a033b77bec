"""Turns the tables of tabs into the links that one reader gets."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from django.http import HttpRequest
from django.urls import reverse

from console import buttons
from console.navigation.tables import ACCOUNT_TABS, CLUSTER_TABS, ORGANIZATION_TABS, NavPage, NavTab
from provisioning.policy import Change
from provisioning.selectors import ClusterDetail
from tenants.actor import Actor
from tenants.roles import Permission


@dataclass(frozen=True, slots=True)
class Link:
    """A link in the tabs or in a menu.

    A link with several `pages` is shown as a menu of these. Under the name `memory`, the browser may keep a process's
    address, which the link then opens instead.
    """

    title: str
    url: str
    is_current: bool = False
    count_url: str = ""
    memory: str = ""
    pages: tuple[Link, ...] = ()


@dataclass(frozen=True, slots=True)
class Navigation:
    """One table of tabs, as a request's actor sees it."""

    table: Sequence[NavTab]
    request: HttpRequest
    actor: Actor
    cluster: ClusterDetail | None = None

    def offered_pages(self, tab: NavTab) -> list[NavPage]:
        """Return the tab's pages that the actor can open."""
        return [page for page in tab.pages if self._is_offered(page)]

    def url(self, page: NavPage) -> str:
        """Return a page's address."""
        if self.table is ORGANIZATION_TABS:
            return organization_url(self.actor, page.url_name)
        return reverse(
            page.url_name if page.is_allauth else f"console:{page.url_name}",
            args=[self.cluster.row.pk] if self.cluster else [],
            query=dict([page.query]) if page.query else None,
        )

    def find_current(self) -> NavPage | None:
        """Return the page that the request belongs to."""
        match = self.request.resolver_match
        name = match.url_name or "" if match else ""
        ranked = [
            ((len(start), bool(page.query)), page)
            for tab in self.table
            for page in tab.pages
            for start in (page.url_name, *page.also)
            if name.startswith(start) and (not page.query or self.request.GET.get(page.query[0]) == page.query[1])
        ]
        return max(ranked, key=lambda it: it[0])[1] if ranked else None

    def tabs(self) -> list[Link]:
        """Return the first row."""
        current = self.find_current()
        return [
            Link(
                tab.title,
                self.url(pages[0]),
                current in tab.pages,
                count_url=self._count_url(tab),
                memory=self._memory(tab),
            )
            for tab in self.table
            if (pages := self.offered_pages(tab))
        ]

    def second_row(self) -> list[Link]:
        """Return the current tab's sections, each with its pages."""
        if (current := self.find_current()) is None:
            return []
        sections: dict[str, list[NavPage]] = {}
        for page in self.offered_pages(next(tab for tab in self.table if current in tab.pages)):
            sections.setdefault(page.section or page.title, []).append(page)
        row = []
        for title, pages in sections.items():
            links = tuple(Link(page.title, self.url(page), page is current) for page in pages)
            row.append(Link(title, links[0].url, current in pages, pages=links))
        return row

    def _is_offered(self, page: NavPage) -> bool:
        if isinstance(page.needs, Change):
            return self.cluster is not None and buttons.may_request(self.cluster, self.actor, page.needs)
        if callable(page.needs):
            return page.needs(self.request)
        return page.needs is None or page.needs in self.actor.permissions

    def _memory(self, tab: NavTab) -> str:
        # Only the overview says why a cluster does not answer.
        if not (tab.opens_last_process and self.cluster and self.cluster.is_answering):
            return ""
        if Permission.WORKFLOWS_READ not in self.actor.permissions:
            return ""
        return f"process:{self.request.user.pk}:{self.cluster.row.pk}"

    def _count_url(self, tab: NavTab) -> str:
        if not (tab.count and self.cluster and self.cluster.is_answering):
            return ""
        return reverse(f"console:view_count_{tab.count}", args=[self.cluster.row.pk])


def page_tabs(request: HttpRequest, actor: Actor, cluster: ClusterDetail | None) -> dict[str, object]:
    """Return the context of parts/tabs.html: the rows of the cluster, of the account or of the organization."""
    shown, owner = Navigation(ACCOUNT_TABS, request, actor), "your account"
    if cluster:
        shown, owner = Navigation(CLUSTER_TABS, request, actor, cluster), "the cluster"
    elif shown.find_current() is None:
        shown, owner = Navigation(ORGANIZATION_TABS, request, actor), "the organization"
    return {"label": f"Pages of {owner}", "tabs": shown.tabs(), "tab_pages": shown.second_row()}


def organization_url(actor: Actor, page: str) -> str:
    """Return the address of an organization's page. It names the organization, so that it can be shared."""
    return reverse(f"console:{page}", query={"organization": actor.organization_id})
