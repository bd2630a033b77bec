"""Reads from a cluster's view."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from urllib.parse import quote, urlencode

from common.errors import NotFound
from provisioning.errors import ViewUnreachable
from provisioning.selectors import ClusterDetail
from provisioning.workflows.calls import ViewTokens, send
from provisioning.workflows.contract import Json, find_read_route
from provisioning.workflows.erasures import add_backups
from provisioning.workflows.filters import check_filter
from provisioning.workflows.task_people import name_authors, without_inherited
from tenants.actor import Actor
from tenants.roles import Permission


def query(
    actor: Actor,
    cluster: ClusterDetail,
    path: str,
    parameters: Mapping[str, str | Sequence[str]] | None = None,
    view_tokens: ViewTokens | None = None,
    *,
    may_lack_cells: bool = False,
) -> Json:
    """Return the view's response. `path` is relative to /view/v1/, with its variable part quoted. One statement.

    Only a caller that shows `view.missing_cells` to its reader may pass `may_lack_cells`.

    Raises:
        NotPermitted: the actor may not read workflows, or the request needs `variables:read`.
        InvalidRequest, NotFound, Conflict: the view refused, and the message is its sentence.
        ViewUnavailable: the cluster has no view, or it cannot be reached now.
    """
    route = find_read_route(path)
    actor.require(Permission.TASKS_WORK if route.is_about_tasks else Permission.WORKFLOWS_READ)
    check_filter(cluster.situation.release, parameters or {}, route.query)
    if route.id == "get_task_document":
        check_not_inherited(actor, cluster, path.split("/")[1])
    encoded = urlencode(parameters or {}, doseq=True, errors="replace")
    response = send(
        actor,
        cluster,
        route,
        quote(path, safe="/%", errors="replace") + (f"?{encoded}" if encoded else ""),
        view_tokens=view_tokens,
    )
    missing = response.get("view", {}).get("missing_cells")
    if missing and not may_lack_cells:
        raise ViewUnreachable(f"The history of cell {missing[0]} does not answer. Try again soon.")
    if route.id == "list_tasks":
        response["items"] = without_inherited(actor, response["items"])
    if route.id in ("get_task", "get_task_form") and not without_inherited(actor, [response.get("task", response)]):
        raise NotFound("You have no such task. An earlier holder of your address has done it.")
    if route.id == "get_task_form":
        name_authors(actor, [it for it in (*response.get("comments", ()), response.get("draft")) if it])
    return add_backups(actor, cluster, response) if route.path.startswith("erasures") else response


def check_not_inherited(actor: Actor, cluster: ClusterDetail, quoted_key: str) -> None:
    """Raise `NotFound` if an earlier holder of the actor's address has done this task. The cluster cannot tell."""
    if Permission.TASKS_MANAGE not in actor.permissions:
        query(actor, cluster, f"tasks/{quoted_key}")
