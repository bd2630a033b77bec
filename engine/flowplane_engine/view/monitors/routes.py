"""Lists, creates, changes and deletes monitors, and shows their graphs."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final, Protocol, TypeAlias

import msgspec

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.changes import (
    make_etag,
)
from flowplane_engine.protocol.routes.declaration import Router, Spread
from flowplane_engine.support.times import to_datetime
from flowplane_engine.view.events.schemas import FIRST_EVENTS
from flowplane_engine.view.monitors import schemas
from flowplane_engine.view.monitors.definition import MAX_MONITORS, Definition, Monitor
from flowplane_engine.view.monitors.graph import read_graph, read_totals
from flowplane_engine.view.queries.request import FeatureRequest, ReadSide, not_found, refusing_invalid, writing

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.view.events.store import EventStore
    from flowplane_engine.view.monitors.comparison.comparisons import Comparisons
    from flowplane_engine.view.monitors.monitors import Monitors
    from flowplane_engine.view.monitors.tracker import Tracker


class _View(ReadSide, Protocol):
    events: EventStore
    monitors: Monitors
    comparisons: Comparisons


MonitorRequest: TypeAlias = FeatureRequest[_View]
route = Router[MonitorRequest](FIRST_EVENTS, spread=Spread.FIRST_CELL)


def _catch_up(request: MonitorRequest) -> Iterator[None]:
    monitors = request.view.monitors
    for monitor_id in [request.name] if request.name else list(monitors.definitions):
        if tracker := monitors.find(monitor_id):
            tracker.refresh()
            yield


async def _refresh_stalls(request: MonitorRequest) -> None:
    await request.view.monitors.poll_cells(request.now)
    await request.view.monitors.refresh_stalls(request.view.scans, request.now, request.name)


# The options of a route that reads a monitor's cases.
READS_CASES: Final[dict[str, Any]] = {"prepare": _catch_up, "refresh": _refresh_stalls, "may_scan": True}


def find_tracker(request: MonitorRequest, monitor_id: str = "") -> Tracker:
    """Return the tracker of a monitor, by default of the one in the path. Raises `Refused`."""
    if (tracker := request.view.monitors.find(monitor_id or request.name)) is None:
        raise not_found(f"This cluster has no monitor {request.name[:100]!r}.")
    return tracker


def _describe(request: MonitorRequest, monitor_id: str = "") -> schemas.Monitor:
    tracker = find_tracker(request, monitor_id)
    definition: schemas.Monitor = msgspec.to_builtins(tracker.monitor)
    return {
        **definition,
        "created_at": to_datetime(tracker.monitor.created_at),
        "etag": make_etag(tracker.monitor),
        **read_totals(tracker, request.now),
    }


@route("GET", "monitors", **READS_CASES)
def list_monitors(request: MonitorRequest) -> schemas.Monitors:
    """List monitors."""
    items = [_describe(request, monitor_id) for monitor_id in list(request.view.monitors.definitions)]
    return {"items": items, "total": len(items)}


@route("GET", "monitors/{monitor_id}", **READS_CASES)
def get_monitor(request: MonitorRequest) -> schemas.Monitor:
    """Read a monitor."""
    return _describe(request)


@route("POST", "monitors", proxy_status=HTTPStatus.CREATED, credential_needs=Scope.READ)
def create_monitor(request: MonitorRequest, body: schemas.MonitorDefinition) -> schemas.Monitor:
    """Create a monitor.

    The monitor begins with the history that the cluster has.
    """
    monitor = _read_monitor(body, "", request.view.follower.progress.now)
    monitors = request.view.monitors
    if monitor.id in monitors.definitions:
        detail = f"A monitor with the id {monitor.id!r} exists. Choose another name or id."
        raise Refused(detail, HTTPStatus.CONFLICT, "ALREADY_EXISTS")
    if len(monitors.definitions) >= MAX_MONITORS:
        detail = f"A cluster has at most {MAX_MONITORS} monitors. Delete one first."
        raise Refused(detail, HTTPStatus.CONFLICT, "INVALID_STATE")
    return _store(request, monitor)


@route("PUT", "monitors/{monitor_id}", checks_etag=True, credential_needs=Scope.READ)
def change_monitor(request: MonitorRequest, body: schemas.MonitorDefinition) -> schemas.Monitor:
    """Replace a monitor's definition.

    Unless only `name` or `end_activities` change, the monitor reads the history again.
    """
    earlier = find_tracker(request).monitor
    request.check_etag(make_etag(earlier))
    monitor = _read_monitor(body, earlier.id, earlier.created_at)
    if monitor.id != earlier.id:
        raise Refused("A monitor's id cannot change. Leave it out, or create another monitor.")
    return _store(request, monitor)


def _read_monitor(body: Definition, default_id: str, created_at: int) -> Monitor:
    members = msgspec.structs.asdict(body) | {"id": body.id.strip() or default_id}
    with refusing_invalid():
        return Monitor(**members, created_at=created_at).clean()


def _store(request: MonitorRequest, monitor: Monitor) -> schemas.Monitor:
    if not request.view.events.has_space:
        detail = "The cluster's disk is too full for a monitor. Nothing was changed. Enlarge the disk."
        raise Refused(detail, HTTPStatus.INSUFFICIENT_STORAGE, "NO_SPACE")
    with writing("monitors"):
        request.view.monitors.put(msgspec.structs.replace(monitor, changed_by=request.actor_id))
    find_tracker(request, monitor.id).refresh()
    return _describe(request, monitor.id)


@route("DELETE", "monitors/{monitor_id}", checks_etag=True, credential_needs=Scope.READ)
def delete_monitor(request: MonitorRequest) -> None:
    """Delete a monitor.

    The events and instances stay.
    """
    monitor = find_tracker(request).monitor
    request.check_etag(make_etag(monitor))
    with writing("monitors"):
        request.view.comparisons.put(monitor.id, None)
        request.view.monitors.delete(monitor.id)


@route("GET", "monitors/{monitor_id}/graph", **READS_CASES)
def get_monitor_graph(request: MonitorRequest) -> schemas.Graph:
    """Read a monitor's process."""
    return read_graph(find_tracker(request), request.now)
