"""The finder (Ctrl K): searches the pages, clusters, credentials, members, IDs and workflows of an organization."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from itertools import islice
from typing import Any
from uuid import UUID

from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.urls import reverse
from django.views.decorators.http import require_GET

from common.errors import ControlPlaneError, InvalidRequest, NotFound, NotPermitted
from console.labels import operation_title
from console.manual.pages import INDEX
from console.navigation.links import Navigation, organization_url
from console.navigation.tables import ACCOUNT_TABS, CLUSTER_TABS, ORGANIZATION_TABS
from console.views.common import organization_page
from flowplane_shared.folding import fold
from provisioning import selectors, workflows
from provisioning.errors import NoView
from provisioning.selectors import ClusterDetail
from provisioning.selectors.clusters import cluster_search_texts
from provisioning.workflows.calls import ViewTokens
from tenants import selectors as tenancy
from tenants.actor import Actor
from tenants.paging import MAX_LIMIT, Page
from tenants.roles import Permission
from tenants.tags import (
    format_tags,
)

_MAX_MATCHES = 12
# Each takes a request of its own, and a question to its view.
_MAX_SEARCHED_VIEWS = 10
_INSTANCE_KEY = re.compile("[0-9]{16,18}")
# Camunda 7 has given its instances and tasks numbers or UUIDs.
_FORMER_ID = re.compile("[0-9]{1,15}|[0-9a-f-]{36}")


@dataclass(frozen=True, slots=True)
class FinderEntry:
    """Something that can be found by its title, by its place, by a whole keyword, or by a part of its `identifier`."""

    title: str
    place: str
    url: str
    identifier: str = ""
    keywords: str = ""
    # What the REST API calls a match in a view, and its id there.
    kind: str = ""
    id: str = ""

    def matches(self, words: list[str]) -> bool:
        """Return whether each word occurs. An ID needs eight characters, or it would match short words by chance."""
        text = fold(f"{self.title} {self.place}")
        keywords = fold(self.keywords).split()
        return all(word in text or word in keywords or _is_in_id(word, self.identifier) for word in words)


@require_GET
@organization_page
def find(request: HttpRequest, actor: Actor) -> HttpResponse:
    """List what matches the query."""
    return _respond(request, actor)


@require_GET
@organization_page
def find_in_cluster(request: HttpRequest, actor: Actor, cluster_id: UUID) -> HttpResponse:
    """The same on a cluster's page, where the cluster's own view is asked first."""
    selectors.archive_source(actor, cluster_id)
    return _respond(request, actor, cluster_id)


@require_GET
@organization_page
def find_in_view(request: HttpRequest, actor: Actor, cluster_id: UUID) -> HttpResponse:
    """List what one cluster's view has. The browser asks for each by itself, so that a slow one holds up no other."""
    context = search_view(actor, selectors.cluster(actor, cluster_id), request.GET.get("q", "").strip())
    return render(request, "console/parts/match_items.html", context)


def _respond(request: HttpRequest, actor: Actor, cluster_id: UUID | None = None) -> HttpResponse:
    query = request.GET.get("q", "").strip()
    matches = _match(_entries(request, actor, query), query)
    context: dict[str, object] = {"query": query, "matches": matches}
    if query and Permission.WORKFLOWS_READ in actor.permissions:
        others = sorted(selectors.cluster_names(actor), key=lambda it: it[0] != cluster_id)
        # The way to a page never waits for an engine. Beside such a match, the browser also asks the open cluster.
        if cluster_id and not (matches and "HX-Request" in request.headers):
            found = search_view(actor, selectors.cluster(actor, cluster_id), query)
            context |= found | {"matches": [*matches, *found["matches"]]}
            others = [] if found["matches"] else [it for it in others if it[0] != cluster_id]
        context |= {"others": others[:_MAX_SEARCHED_VIEWS], "has_older": len(others) > _MAX_SEARCHED_VIEWS}
    template = "console/parts/matches.html" if "HX-Request" in request.headers else "console/find.html"
    return render(request, template, context)


def search_view(actor: Actor, detail: ClusterDetail, query: str) -> dict[str, Any]:
    """Return the `matches` in a cluster's view, with a `reason` if it could not be searched."""
    entries: list[FinderEntry] = []
    try:
        entries.extend(_workflows(actor, detail, query))
    except ControlPlaneError as error:
        # The search for values comes last and may give up. A process that was found before still counts.
        if not _match(entries, query):
            return {"matches": [], "unsearched": detail.row.name, "reason": error.message}
    # A part of the cluster's name matches all its processes, which must not crowd out the one that is meant.
    entries.sort(key=lambda entry: fold(query) not in (fold(entry.title), fold(entry.id)))
    return {"matches": _match(entries, query)}


def _match(entries: Iterable[FinderEntry], query: str) -> list[FinderEntry]:
    words = fold(query).split()
    matches = islice((entry for entry in entries if entry.matches(words)), _MAX_MATCHES)
    # The cluster “orders” comes before “orders copy”, although it is older.
    return sorted(matches, key=lambda entry: fold(entry.title) != fold(query))


def _workflows(actor: Actor, detail: ClusterDetail, query: str) -> Iterator[FinderEntry]:
    """Yield a cluster's processes and monitors, and instances with this key or value. Raises as `workflows.query`."""
    cluster_id, name = detail.row.pk, detail.row.name
    ask = partial(workflows.query, actor, detail, view_tokens=ViewTokens(is_passive=True))
    if _INSTANCE_KEY.fullmatch(query):
        with suppress(NotFound):
            ask(f"instances/{query}")
            yield FinderEntry(
                f"Instance {query}", name, _url("view_instance", cluster_id, query), kind="instance", id=query
            )
            return
    if _FORMER_ID.fullmatch(query):
        with suppress(NoView, InvalidRequest):  # its release lacks this filter
            for it in ask("instances", {"former_id": query})["items"]:
                place = f"{it['process_name']} in {name}, Camunda 7 id {query}"
                url = _url("view_instance", cluster_id, it["key"])
                yield FinderEntry(f"Instance {it['key']}", place, url, kind="instance", id=it["key"])
    for process in ask("processes")["items"]:
        url = _url("view_process", cluster_id, process["process_id"])
        yield FinderEntry(
            process["name"],
            f"Process of {name}",
            url,
            process["process_id"],
            keywords=process["process_id"],
            kind="process",
            id=process["process_id"],
        )
    with suppress(NoView):  # its release has no monitors
        for monitor in ask("monitors")["items"]:
            url = _url("view_monitor", cluster_id, monitor["id"])
            yield FinderEntry(
                monitor["name"], f"Monitor of {name}", url, monitor["id"], kind="monitor", id=monitor["id"]
            )
    if query and Permission.VARIABLES_READ in actor.permissions:
        with suppress(NoView):
            for it in ask("value-matches", {"value": query})["items"]:
                found = f", {it['variable']} = {it['value']}" if it["variable"] else ""
                title, url = (
                    it["business_key"] or f"Instance {it['instance_key']}",
                    _url("view_instance", cluster_id, it["instance_key"]),
                )
                yield FinderEntry(
                    title,
                    f"{it['process_name']} in {name}{found}",
                    url,
                    keywords=query,
                    kind="instance",
                    id=it["instance_key"],
                )


def _entries(request: HttpRequest, actor: Actor, query: str) -> Iterator[FinderEntry]:
    """Yield everything that the actor may open, the likeliest first."""
    clusters = _candidates(actor, query, current_id=request.GET.get("cluster", ""))
    for detail in clusters:
        # Only the tags that the query names, so that they explain the match.
        tags = [tag for tag in format_tags(detail.row.tags) if any(it in fold(tag) for it in fold(query).split())]
        yield FinderEntry(
            detail.row.name, ", ".join(["Cluster", *tags]), _url("cluster", detail.row.pk), str(detail.row.pk)
        )
    current = [detail for detail in clusters if str(detail.row.pk) == request.GET.get("cluster")]
    for detail in current:
        yield from _pages(Navigation(CLUSTER_TABS, request, actor, detail), detail.row.name)
    organization = tenancy.organization(actor).name
    yield from _pages(Navigation(ORGANIZATION_TABS, request, actor), organization)
    if Permission.CLUSTERS_WRITE in actor.permissions:
        yield FinderEntry("New cluster", organization, organization_url(actor, "cluster_new"))
    yield from _pages(Navigation(ACCOUNT_TABS, request, actor), "Your account")
    yield FinderEntry("Manual", "Help", _url("manual", INDEX), keywords="doc docs documentation guide support")
    yield FinderEntry("Service status", "Help", "/status", keywords="outage support")
    for detail in clusters:
        if detail not in current:
            yield from _pages(Navigation(CLUSTER_TABS, request, actor, detail), detail.row.name)
    if Permission.MEMBERS_READ in actor.permissions:
        for member in tenancy.members_of(actor, Page(MAX_LIMIT)):
            yield FinderEntry(member.user.email, "Member", organization_url(actor, "members"))
    if Permission.CREDENTIALS_READ in actor.permissions:
        yield from _credentials(actor, current)
    yield from _with_id(actor, query)


def _candidates(actor: Actor, query: str, *, current_id: str) -> Sequence[ClusterDetail]:
    """Return the open cluster and those that can be among the first matches. Reading all in full would be slow.

    Clusters whose names, tags and IDs contain the same words of the query match alike, so the newest are enough.
    """
    words = fold(query).split()
    alike: dict[tuple[tuple[bool, bool, bool], ...], list[UUID]] = {}
    chosen = []
    for cluster_id, name, tags in cluster_search_texts(actor):
        identifier, folded = str(cluster_id), fold(name)
        group = alike.setdefault(
            tuple((word in folded, word in fold(tags), _is_in_id(word, identifier)) for word in words), []
        )
        group.append(cluster_id)
        if len(group) <= _MAX_MATCHES or identifier == current_id:
            chosen.append(cluster_id)
    return selectors.clusters_with_ids(actor, chosen)


def _pages(navigation: Navigation, place: str) -> Iterator[FinderEntry]:
    for tab in navigation.table:
        for page in navigation.offered_pages(tab):
            # The cluster's own entry leads to its overview, and a query only filters a page.
            if page.url_name != "cluster" and not page.query:
                keywords = f"{tab.title} {tab.keywords} {page.keywords}"
                yield FinderEntry(page.finder or page.title, place, navigation.url(page), keywords=keywords)


def _credentials(actor: Actor, clusters: list[ClusterDetail]) -> Iterator[FinderEntry]:
    """Yield the API credentials, and the credentials of these clusters. Each cluster costs two queries."""
    for row in tenancy.credentials_of(actor, page=Page(MAX_LIMIT)):
        yield FinderEntry(row.name, "API credential", _url("api_credential", row.pk), row.client_id)
    for detail in clusters:
        for row in tenancy.credentials_of(actor, detail.row.audience_id, Page(MAX_LIMIT)):
            url = _url("credential", detail.row.pk, row.pk)
            yield FinderEntry(row.name, f"Credential of {detail.row.name}", url, row.client_id)


def _with_id(actor: Actor, query: str) -> Iterator[FinderEntry]:
    """Yield the operation, backup or credential whose ID the query is."""
    try:
        wanted = UUID(query)
    except ValueError:
        return
    with suppress(NotFound):
        operation = selectors.operation(actor, wanted)
        title = operation_title(operation)
        yield FinderEntry(title, f"Operation of {operation.cluster_name}", _url("operation", wanted), query)
    with suppress(NotFound):
        yield FinderEntry("Backup", selectors.backup(actor, wanted).row.cluster.name, _url("backup", wanted), query)
    with suppress(NotFound, NotPermitted):
        row = tenancy.credential(actor, wanted)
        if row.audience_id is None:
            yield FinderEntry(row.name, "API credential", _url("api_credential", wanted), query)
        else:
            owner = selectors.cluster(actor, row.audience_id).row
            yield FinderEntry(row.name, f"Credential of {owner.name}", _url("credential", owner.pk, wanted), query)


def _is_in_id(word: str, identifier: str) -> bool:
    return len(word) >= 8 and word in fold(identifier)


def _url(page: str, *ids: UUID | str) -> str:
    return reverse(f"console:{page}", args=ids)
