"""What all pages of the view share: asking it, saying how old its answer is, and explaining why there is none."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from http import HTTPStatus
from typing import Any, TypeAlias
from urllib.parse import quote
from uuid import UUID

from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.shortcuts import render
from django.urls import reverse
from django.utils.safestring import SafeString

from common.errors import ControlPlaneError, InvalidRequest, NotFound
from console.previews import FIELD, UNIDENTIFIED, read_shown_id
from console.views.common import organization_page
from console.workflows.fingerprints import fingerprint_of
from console.workflows.gaps import HistoryGaps
from provisioning import selectors, workflows
from provisioning.domain.releases import Feature, is_at_least, supports
from provisioning.errors import NoView
from provisioning.selectors import ClusterDetail
from provisioning.workflows.calls import Asleep, Restarting, ViewTokens
from provisioning.workflows.contract import ROUTES, members_of
from provisioning.workflows.earlier_releases import can_use
from provisioning.workflows.filters import tells_errors_apart
from tenants.actor import Actor
from tenants.roles import Permission

Json: TypeAlias = dict[str, Any]
_View: TypeAlias = Callable[..., HttpResponse]


class Redirect(Exception):
    """Ends a view by leading to another address."""

    def __init__(self, url: str) -> None:
        super().__init__()
        self.url = url


@dataclass
class ViewPage:
    """One request for a page. `freshness` is what the view has said of itself in its first answer."""

    request: HttpRequest
    actor: Actor
    cluster: ClusterDetail
    freshness: Json | None = None
    view_tokens: ViewTokens = field(default_factory=ViewTokens)

    @property
    def is_refresh(self) -> bool:
        """Whether an open page asks for its live parts."""
        return "HX-Request" in self.request.headers

    @property
    def is_in_dialog(self) -> bool:
        """Whether another page shows this one in a dialog."""
        return "In-Dialog" in self.request.headers

    @property
    def is_pane(self) -> bool:
        """Whether another page shows this list beside itself."""
        return "List-Pane" in self.request.headers

    @property
    def _saved_views_url(self) -> str:
        match = self.request.resolver_match
        name = str(match and match.url_name).removeprefix("view_")
        if name in members_of("NewSavedView")["page"]["enum"] and Permission.VARIABLES_READ in self.actor.permissions:
            return self.url("saved_views", page=name)
        return self.url("task_views") if name == "tasks" else ""

    @property
    def _layout(self) -> str:
        if self.is_pane:
            return "console/workflows/panes/layout.html"
        if self.is_in_dialog:
            return "console/workflows/dialog.html"
        return "console/workflows/refresh.html" if self.is_refresh else "console/frame.html"

    @property
    def shown_list(self) -> str:
        """The fingerprint of the list in an open page that asks whether it has changed, or ""."""
        return self.request.headers.get("Shown-List", "")

    @property
    def tells_errors_apart(self) -> bool:
        """Whether the engine groups incidents by their error, and filters by messages and keys."""
        return tells_errors_apart(self.cluster.situation.release)

    @property
    def may_run(self) -> bool:
        """Whether the reader can start instances and continue their steps, and the engine too."""
        is_supported = supports(self.cluster.situation.release, Feature.MANUAL_STEPS)
        return is_supported and Permission.WORKFLOWS_WRITE in self.actor.permissions

    def can_use(self, feature: Feature) -> bool:
        """Return whether every node has a feature."""
        return can_use(self.cluster, feature)

    def query(self, *path: object, **parameters: Any) -> Json:
        """Return the view's answer. Empty parameters are left out."""
        target = "/".join(quote(str(part), safe="") for part in path)
        given = {name: value for name, value in parameters.items() if value}
        answer = workflows.query(self.actor, self.cluster, target, given, self.view_tokens, may_lack_cells=True)
        return self.accept(answer)

    def change(
        self,
        operation: str,
        name: object = "",
        *,
        body: Mapping[str, Any] | None = None,
        if_match: str | None = None,
        needs_preview: bool = True,
    ) -> Json:
        """Run an operation of the view's contract, and return its response.

        An operation that has a dry run is refused with `PreviewNotShown` unless the page has shown one. If the
        cluster identifies its previews, it gets that id to check. Otherwise the caller checks a `ShownPreview`.
        """
        members = members_of(ROUTES[operation].body)
        if needs_preview and "dry_run" in members and not (body or {}).get("dry_run"):
            shown_id = read_shown_id(self.request)
            if FIELD in members and shown_id != UNIDENTIFIED:
                body = {**(body or {}), FIELD: shown_id}
        return workflows.change(self.actor, self.cluster, operation, name, body, if_match=if_match)

    def accept(self, answer: Json) -> Json:
        """Return an answer with its times parsed, and note its age."""
        parsed: Json = _parse_times(answer)
        self.freshness = self.freshness or parsed.get("view")
        if self.freshness and (missing := parsed.get("view", {}).get("missing_cells")):
            # The first answer may have come from one cell alone.
            cells = sorted({*self.freshness.get("missing_cells", ()), *missing})
            self.freshness = self.freshness | {"state": "partial", "missing_cells": cells}
        return parsed

    def query_part(self, *path: object, **parameters: Any) -> Json:
        """Ask for a part that the page can do without. A refusal becomes the answer's `problem`."""
        try:
            return self.query(*path, **parameters)
        except ControlPlaneError as error:
            if self.freshness is None and error.http_status not in _BAD_REQUEST:
                raise
            return {"problem": error.message, "items": []}

    def url(self, name: str, /, *arguments: object, **query: Any) -> str:
        """Return the address of one of this cluster's view pages."""
        given = {key: value for key, value in query.items() if value}
        return reverse(f"console:view_{name}", args=[self.cluster.row.pk, *arguments], query=given)

    def render(self, template: str, context: Mapping[str, Any], status: int = HTTPStatus.OK) -> HttpResponse:
        """Render a page, or for a refresh only its main area."""
        has_resources = supports(self.cluster.situation.release, Feature.RESOURCES)
        shared = {
            "cluster": self.cluster,
            "cluster_id": self.cluster.row.pk,
            "has_limits": supports(self.cluster.situation.release, Feature.LIMITS),
            "links_decisions": Permission.VARIABLES_READ in self.actor.permissions
            and is_at_least(self.cluster.situation.release, ROUTES["get_decision_result"].since),
            "has_erasures": supports(self.cluster.situation.release, Feature.ERASURES),
            "has_performance": self.can_use(Feature.PERFORMANCE),
            "has_change_log": self.can_use(Feature.CHANGE_LOG),
            "has_suspensions": self.can_use(Feature.SUSPENSIONS),
            "freshness": self.freshness,
            "gaps": HistoryGaps(self.freshness),
            "saved_views_url": self._saved_views_url,
            "layout": self._layout,
            "live": SafeString(' hx-swap-oob="true"' if self.is_refresh else ""),
            "tells_errors_apart": self.tells_errors_apart,
            "has_resources": has_resources,
            "may_deploy": has_resources and Permission.MODELS_WRITE in self.actor.permissions,
            "may_erase": Permission.CLUSTERS_DELETE in self.actor.permissions,
            "may_run": self.may_run,
            "may_repair": Permission.WORKFLOWS_WRITE in self.actor.permissions,
            "may_read_variables": Permission.VARIABLES_READ in self.actor.permissions,
        }
        return render(self.request, f"console/workflows/{template}.html", {**shared, **context}, status=status)

    def render_list(self, template: str, context: Mapping[str, Any], *watched: Any) -> HttpResponse:
        """Render a page with lists, or tell an open one whether the `watched` answers have changed."""
        fingerprint = fingerprint_of(watched)
        if self.shown_list:
            template, context = "parts/changes", {"has_changed": fingerprint != self.shown_list}
        return self.render(template, {**context, "fingerprint": fingerprint})


_BAD_REQUEST = (HTTPStatus.BAD_REQUEST, HTTPStatus.FORBIDDEN, HTTPStatus.UNPROCESSABLE_ENTITY)


def view_page(permission: Permission = Permission.WORKFLOWS_READ) -> Callable[[_View], _View]:
    """Decorate a view that takes a `ViewPage`. It shows the view's errors itself, so that none of them is logged."""

    def decorate(view: _View) -> _View:
        @organization_page
        def signed_in(request: HttpRequest, actor: Actor, /, cluster_id: UUID, **arguments: Any) -> HttpResponse:
            page = ViewPage(
                request, actor, selectors.cluster(actor, cluster_id, for_tasks=permission is Permission.TASKS_WORK)
            )
            actor.require(permission)
            try:
                return _keep_in_dialog(page, view(page, **arguments))
            except Redirect as redirect:
                return HttpResponseRedirect(redirect.url)
            except ControlPlaneError as error:
                if page.shown_list:
                    return HttpResponse(status=HTTPStatus.NO_CONTENT)
                # An open page keeps what it shows, and says that it is no longer updated.
                status = HTTPStatus.OK if page.is_refresh else error.http_status
                context = {
                    "problem": error.message,
                    "status": error.http_status,
                    "is_asleep": isinstance(error, Asleep),
                }
                cause = {"is_restarting": isinstance(error, Restarting), "lacks_feature": isinstance(error, NoView)}
                response = page.render("problem", context | cause, status)
                if isinstance(error, Restarting) and request.method == "GET" and not page.is_refresh:
                    # The page promises to show the workflows again once the engine is ready.
                    response["Refresh"] = "5"
                return response

        return signed_in

    return decorate


def _keep_in_dialog(page: ViewPage, response: HttpResponse) -> HttpResponse:
    """A script that followed a redirect would use up the next page's messages."""
    if page.is_in_dialog and isinstance(response, HttpResponseRedirect):
        return HttpResponse(status=HTTPStatus.NO_CONTENT, headers={"Next-Page": response.url})
    return response


def read_key(text: str) -> int:
    """Return a key from a query string. Raises `InvalidRequest`."""
    if not re.fullmatch("[0-9]{1,18}", text):
        raise InvalidRequest("The URL has a key that is not a number. Check the link that led you here.")
    return int(text)


def find_item(items: list[Json], item_id: str, noun: str) -> Json:
    """Return the webhook, export or source with this id. Raises `NotFound`."""
    if item := next((it for it in items if it["id"] == item_id), None):
        return item
    raise NotFound(f"This cluster has no such {noun}.")


def _parse_times(value: Any, name: str = "") -> Any:
    # An outside event's data is the sender's own, whatever its members are called.
    if isinstance(value, dict) and name != "data":
        return {key: _parse_times(member, key) for key, member in value.items()}
    if isinstance(value, list) and name != "data":
        return [_parse_times(item) for item in value]
    is_time = isinstance(value, str) and (name.endswith("_at") or name in ("as_of", "time"))
    return datetime.fromisoformat(value) if is_time else value
