"""Adds and removes the sample shop. A repeat finishes what an interruption has left."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Final, Protocol, TypeAlias

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Router, Since, Spread
from flowplane_engine.view.actions.manual import schemas
from flowplane_engine.view.actions.manual.sample import models
from flowplane_engine.view.actions.manual.sample.models import PROCESS_ID
from flowplane_engine.view.actions.manual.sample.orders import place_orders
from flowplane_engine.view.monitors.definition import MAX_MONITORS, Monitor
from flowplane_engine.view.node_client import commands
from flowplane_engine.view.queries.cell_functions import CellRoute
from flowplane_engine.view.queries.request import FeatureRequest, ReadSide, writing

if TYPE_CHECKING:
    import asyncio

    from flowplane_engine.view.actions.erasure.erasures import Erasures
    from flowplane_engine.view.events.store import EventStore
    from flowplane_engine.view.monitors.comparison.comparisons import Comparisons
    from flowplane_engine.view.monitors.monitors import Monitors

_MAX_DELETED: Final = 1000


class _View(ReadSide, Protocol):
    comparisons: Comparisons
    erasures: Erasures
    events: EventStore
    monitors: Monitors
    changing_sample: asyncio.Lock


_Request: TypeAlias = FeatureRequest[_View]
route = Router[_Request](Since(schemas.FIRST_RUNS.release, "has no sample shop"), spread=Spread.FIRST_CELL)


def _merge_samples(_request: _Request, parts: list[schemas.SampleShop]) -> schemas.SampleShop:
    return {**parts[0], "is_present": any(part["is_present"] for part in parts)}


@route("GET", "sample", merge=_merge_samples)
def get_sample(request: _Request) -> schemas.SampleShop:
    """Read whether the cluster has the sample shop."""
    return _describe(request)


@route("POST", "sample", credential_needs=Scope.WRITE_MODELS)
async def add_sample(request: _Request) -> schemas.SampleShop:
    """Add the sample shop, or what is missing of it.

    It has eight orders, an incident, a stall and, if there is room for one, a monitor.
    """
    view = request.view
    async with view.changing_sample:
        await view.node.catch_up()
        await place_orders(request, await models.deploy(request))
        monitors = view.monitors.definitions
        has_room = len(monitors) < MAX_MONITORS and view.events.has_space
        if PROCESS_ID not in monitors and has_room:
            with writing("monitors"):
                view.monitors.put(_make_monitor(request))
        view.stalls.forget()
        return _describe(request)


@route("DELETE", "sample", credential_needs=Scope.WRITE_MODELS)
async def remove_sample(request: _Request) -> None:
    """Remove the sample shop with its instances.

    Versions that you have changed stay, with their instances and what they need.
    """
    view = request.view
    async with view.changing_sample:
        await view.node.catch_up()
        if models.is_needed(request, PROCESS_ID):
            detail = "One of your processes calls the sample shop. Delete that process first. Nothing was changed."
            raise Refused(detail, HTTPStatus.CONFLICT, "INVALID_STATE")
        if _has_monitor(request):
            with writing("monitors"):
                view.comparisons.put(PROCESS_ID, None)
                view.monitors.delete(PROCESS_ID)
        for keys in (await _list_active.run_in_all(request, None)).values():
            for key in keys:
                await view.node.call(commands.cancel_instance(key))
        await models.delete(request)
        await view.node.catch_up()
        if not all((await _delete_history.run_in_all(request, None)).values()):
            detail = "The sample's models are deleted, but not all of its history. Remove the sample again in a minute."
            raise Refused(detail, HTTPStatus.CONFLICT, "INVALID_STATE")


@CellRoute(route, "/sample-instances")
def _list_active(request: _Request, _: None) -> list[int]:
    return _list_instances(request, "state = 'active'")


@CellRoute(route, "/sample-deletions", changes=True)
def _delete_history(request: _Request, _: None) -> bool:
    """Return whether nothing of it is left."""
    view = request.view
    ended = _list_instances(request, "state != 'active'")
    with writing("deletion"):
        view.erasures.delete(ended[:_MAX_DELETED], view.settings.own_sources)
    view.stalls.forget()
    return not _list_instances(request)


def _list_instances(request: _Request, condition: str = "1") -> list[int]:
    query = f"SELECT key FROM instances WHERE definition = ? AND +caller IS NULL AND {condition}"
    return [key for it in models.find_definitions(request) for (key,) in request.database.execute(query, (it,))]


def _make_monitor(request: _Request) -> Monitor:
    return Monitor(
        id=PROCESS_ID,
        name="Sample shop",
        processes=(PROCESS_ID,),
        variable_key="orderId",
        end_activities=("Order shipped", "Order declined"),
        created_at=request.now,
    )


def _has_monitor(request: _Request) -> bool:
    monitor = request.view.monitors.definitions.get(PROCESS_ID)
    return monitor is not None and monitor.selection == _make_monitor(request).selection


def _describe(request: _Request) -> schemas.SampleShop:
    has_monitor = _has_monitor(request)
    return {
        "is_present": has_monitor or any(models.find_definitions(request).values()) or bool(_list_instances(request)),
        "process_id": PROCESS_ID,
        "monitor_id": PROCESS_ID if has_monitor else None,
    }
