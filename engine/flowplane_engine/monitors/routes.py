"""Lists, creates, changes and deletes monitors, and shows their graphs."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.contract.requests import Input, Refused
from flowplane_engine.monitors.definition import MAX_MONITORS, Definition, Monitor
from flowplane_engine.monitors.graph import read_graph, read_totals
from flowplane_engine.queries.request import not_found, writing
from flowplane_engine.support.times import to_datetime

if TYPE_CHECKING:
    from flowplane_engine.contract.requests import Json
    from flowplane_engine.monitors.tracker import Tracker
    from flowplane_engine.queries.request import Routes, ViewRequest


class _Body(Definition, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A stored definition may have members of a later release, and a request may not."""


def find_tracker(request: ViewRequest, monitor_id: str = "") -> Tracker:
    """Return the tracker of a monitor, by default of the one in the path. Raises `Refused`."""
    if (tracker := request.view.monitors.find(monitor_id or request.name)) is None:
        raise not_found(f"The view has no monitor {request.name[:100]!r}.")
    tracker.refresh()
    return tracker


def describe_progress(tracker: Tracker) -> Json:
    """Return the member that says whether an answer is complete."""
    return {"progress": {"is_caught_up": tracker.is_caught_up, "pending_count": tracker.pending_count}}


def _describe(request: ViewRequest, monitor_id: str = "") -> Json:
    tracker = find_tracker(request, monitor_id)
    return {
        **msgspec.structs.asdict(tracker.monitor),
        "created_at": to_datetime(tracker.monitor.created_at),
        **read_totals(tracker, request.now),
        **describe_progress(tracker),
    }


def _list_monitors(request: ViewRequest) -> Json:
    request.read_query(Input)
    items = [_describe(request, monitor_id) for monitor_id in request.view.monitors.definitions]
    return {"items": items, "total": len(items)}


def _get_monitor(request: ViewRequest) -> Json:
    request.read_query(Input)
    return _describe(request)


def _create_monitor(request: ViewRequest) -> Json:
    monitor, monitors = _read_monitor(request, "", request.view.follower.progress.now), request.view.monitors
    if monitor.id in monitors.definitions:
        detail = f"A monitor with the id {monitor.id!r} exists. Choose another name or id."
        raise Refused(detail, HTTPStatus.CONFLICT, "ALREADY_EXISTS")
    if len(monitors.definitions) >= MAX_MONITORS:
        detail = f"A cluster has at most {MAX_MONITORS} monitors. Delete one first."
        raise Refused(detail, HTTPStatus.CONFLICT, "INVALID_STATE")
    return _store(request, monitor)


def _replace_monitor(request: ViewRequest) -> Json:
    earlier = find_tracker(request).monitor
    monitor = _read_monitor(request, earlier.id, earlier.created_at)
    if monitor.id != earlier.id:
        raise Refused("A monitor's id cannot change. Leave it out, or create another monitor.")
    return _store(request, monitor)


def _read_monitor(request: ViewRequest, default_id: str, created_at: int) -> Monitor:
    body = request.read_body(_Body)
    members = msgspec.structs.asdict(body) | {"id": body.id.strip() or default_id}
    try:
        return Monitor(**members, created_at=created_at).clean()
    except ValueError as error:
        raise Refused(str(error)) from None


def _store(request: ViewRequest, monitor: Monitor) -> Json:
    if not request.view.events.has_room:
        detail = "The cluster's disk is too full for a monitor. Nothing was changed. Enlarge the disk."
        raise Refused(detail, HTTPStatus.INSUFFICIENT_STORAGE, "NO_SPACE")
    with writing("monitors"):
        request.view.monitors.put(monitor)
    return _describe(request, monitor.id)


def _delete_monitor(request: ViewRequest) -> Json:
    request.read_body(Input)
    monitor = find_tracker(request).monitor
    with writing("monitors"):
        request.view.comparisons.put(monitor.id, None)
        request.view.monitors.delete(monitor.id)
    return {}


def _get_graph(request: ViewRequest) -> Json:
    request.read_query(Input)
    tracker = find_tracker(request)
    return {**read_graph(tracker, request.now), **describe_progress(tracker)}


ROUTES: Final[Routes] = {
    "GET monitors": _list_monitors,
    "POST monitors": _create_monitor,
    "GET monitors/{}": _get_monitor,
    "PUT monitors/{}": _replace_monitor,
    "DELETE monitors/{}": _delete_monitor,
    "GET monitors/{}/graph": _get_graph,
}
