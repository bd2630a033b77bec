"""Publishes messages and broadcasts signals."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Final, NamedTuple, TypedDict

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.routes.declaration import Router, Spread
from flowplane_engine.support.times import SECOND
from flowplane_engine.view.actions.manual import schemas
from flowplane_engine.view.actions.manual.repeats import ManualRequest, once
from flowplane_engine.view.node_client import commands
from flowplane_engine.view.queries.cell_functions import CellRoute
from flowplane_engine.view.queries.interventions import record_intervention
from flowplane_engine.view.stalls.near_misses import list_waiting_keys, pair_keys

_MAX_RECEIVERS: Final = 100
_MAX_SUGGESTED: Final = 100
_CATCH_UP_SECONDS: Final = 3
_POLL_SECONDS: Final = 0.05
_WAS_TAKEN: Final = "SELECT 1 FROM messages WHERE key = ? AND state = 'received'"
_RECEIVERS: Final = f"""
SELECT instance, coalesce(owner, element) FROM correlations
WHERE (correlation_key = ?1 OR correlation_key IS nullif(?1, '')) AND message = ?2 LIMIT {_MAX_RECEIVERS}"""
_SUBSCRIBERS: Final = (
    f"SELECT instance, owner, step FROM waits WHERE kind = 'signal' AND name = ? LIMIT {_MAX_RECEIVERS}"
)
_STARTED: Final = """
SELECT i.key, e.key FROM instances i CROSS JOIN elements e ON e.instance = i.key
WHERE i.definition = ? AND i.state IN ('active', 'completed') AND i.started_at >= ? AND +e.step = ? LIMIT 2"""
_NAMES: Final = f"SELECT DISTINCT name FROM waits WHERE kind = ? LIMIT {_MAX_SUGGESTED}"
_START_NAMES: Final = f"""
SELECT DISTINCT start_message FROM step_details CROSS JOIN steps s USING (id)
    CROSS JOIN definition_details d ON d.key = s.definition
WHERE start_message IS NOT NULL AND deleted_at IS NULL LIMIT {_MAX_SUGGESTED}"""
_LOST_KEYS: Final = (
    "SELECT correlation_key FROM messages WHERE name = ? AND state = ? ORDER BY published_at DESC LIMIT 500"
)

# A repeat must reach the cell that remembers the first attempt.
route = Router[ManualRequest](schemas.FIRST_RUNS, spread=Spread.FIRST_CELL)


class _Awaited(TypedDict):
    """What one cell's instances wait for, and the keys of its messages that have reached nobody."""

    message_names: list[str]
    signal_names: list[str]
    waiting_keys: list[str]
    lost_keys: list[str]


class _Subscribers(NamedTuple):
    """What waits for a signal in one cell at the time `now`: instances with an element, and definitions with a step."""

    waiting: list[tuple[int, int]]
    start_events: list[tuple[int, int]]
    now: int


def _read_awaited(request: ManualRequest, query: schemas.AwaitedQuery) -> _Awaited:
    def read(statement: str, *values: str) -> list[str]:
        return [text for (text,) in request.database.execute(statement, values)]

    return {
        "message_names": [*read(_NAMES, "message"), *read(_START_NAMES)],
        "signal_names": read(_NAMES, "signal"),
        "waiting_keys": list_waiting_keys(request.database, query.name),
        "lost_keys": [key for state in ("unmatched", "buffered") for key in read(_LOST_KEYS, query.name, state)],
    }


def _describe_awaited(_request: ManualRequest, parts: list[_Awaited]) -> schemas.AwaitedEvents:
    waiting = [key for part in parts for key in part["waiting_keys"]]
    pairs = pair_keys([key for part in parts for key in part["lost_keys"]], waiting)
    return {
        "message_names": sorted({name for part in parts for name in part["message_names"]}),
        "signal_names": sorted({name for part in parts for name in part["signal_names"]}),
        "correlation_keys": list(dict.fromkeys(waiting))[:_MAX_SUGGESTED],
        "near_matches": [{"sent": sent, "awaited": key} for sent, key in list(dict.fromkeys(pairs))[:_MAX_SUGGESTED]],
    }


@route("GET", "awaited-events", part=_read_awaited, merge=_describe_awaited, may_scan=True)
def get_awaited_events(request: ManualRequest, query: schemas.AwaitedQuery) -> schemas.AwaitedEvents:
    """Read which messages and signals are awaited, and which keys nearly match those sent."""
    return _describe_awaited(request, [_read_awaited(request, query)])


@route("POST", "messages", audit_name=None)
@once
async def publish_message(request: ManualRequest, body: schemas.MessageToPublish) -> schemas.ReachedInstances:
    """Publish a message."""
    message: commands.Message = {
        "name": body.name,
        "correlationKey": body.correlation_key,
        "variables": body.read_variables(),
        "timeToLive": body.time_to_live_seconds * SECOND,
        "messageId": request.idempotency_key,
        "businessId": body.business_key,
    }
    published = await request.view.node.call(commands.publish_message(message).in_trace(request.traceparent))
    key = int(published["messageKey"])
    receivers = await find_receivers(request, body.correlation_key, key)
    if receivers is None:
        return {"instance_keys": None}
    return await _record(request, "publish_message", receivers)


async def find_receivers(request: ManualRequest, correlation_key: str, key: int) -> list[tuple[int, int]] | None:
    """Return a message's receivers, if the history can tell. Other partitions get it only after its publication."""
    with suppress(TimeoutError, Refused):
        async with asyncio.timeout(_CATCH_UP_SECONDS):
            while True:
                await request.view.node.catch_up()
                parts = (await _read_receivers.run_in_all(request, (correlation_key, key))).values()
                receivers = [receiver for of_cell, _ in parts for receiver in of_cell]
                if receivers or not any(was_taken for _, was_taken in parts):
                    return receivers[:_MAX_RECEIVERS]
                await asyncio.sleep(_POLL_SECONDS)
    return None


@CellRoute(route, "/message-receivers")
def _read_receivers(request: ManualRequest, message: tuple[str, int]) -> tuple[list[tuple[int, int]], bool]:
    """Return the receivers in this cell, and whether the message is this cell's and was taken."""
    execute = request.database.execute
    return execute(_RECEIVERS, message).fetchall(), bool(execute(_WAS_TAKEN, message[1:]).fetchone())


@route("POST", "signals", audit_name=None)
@once
async def broadcast_signal(request: ManualRequest, body: schemas.SignalToBroadcast) -> schemas.ReachedInstances:
    """Broadcast a signal."""
    return await broadcast(request, body.name, body)


async def broadcast(
    request: ManualRequest, name: str, body: schemas.StepResult, *known: tuple[int, int]
) -> schemas.ReachedInstances:
    """Send a signal. The log does not name its receivers, so they are those that have waited just before."""
    subscribers: dict[int, _Subscribers] = {}
    with suppress(TimeoutError, Refused):
        async with asyncio.timeout(_CATCH_UP_SECONDS):
            subscribers = await _read_subscribers.run_in_all(request, name)
    await request.view.node.call(commands.broadcast_signal(name, body.read_variables()))
    waiting = [receiver for of_cell in subscribers.values() for receiver in of_cell.waiting]
    started: list[tuple[int, int]] = []
    is_certain = False
    with suppress(TimeoutError, Refused):
        async with asyncio.timeout(_CATCH_UP_SECONDS):
            await request.view.node.catch_up()
            starting = {cell: of_cell for cell, of_cell in subscribers.items() if of_cell.start_events}
            for of_cell in (await _find_started.run_in_each(request, starting)).values():
                started += of_cell
        is_certain = bool(subscribers) and len(started) == sum(len(it.start_events) for it in starting.values())
    reached = await _record(request, "broadcast_signal", [*known, *waiting[:_MAX_RECEIVERS], *started])
    if is_certain:
        return reached
    return {"instance_keys": None}


@CellRoute(route, "/signal-subscribers")
def _read_subscribers(request: ManualRequest, name: str) -> _Subscribers:
    rows = request.database.execute(_SUBSCRIBERS, (name,)).fetchall()
    waiting = [(instance, owner) for instance, owner, _ in rows if instance]
    start_events = [(owner, step) for instance, owner, step in rows if not instance]
    return _Subscribers(waiting, start_events, request.view.follower.progress.now)


@CellRoute(route, "/signal-starts")
def _find_started(request: ManualRequest, before: _Subscribers) -> list[tuple[int, int]]:
    found = []
    for definition, step in before.start_events:
        started = request.database.execute(_STARTED, (definition, before.now, step)).fetchall()
        # Of two new instances, one is from another sender.
        if len(started) == 1:
            found += started
    return found


async def _record(request: ManualRequest, kind: str, receivers: list[tuple[int, int]]) -> schemas.ReachedInstances:
    for instance, element in dict.fromkeys(receivers):
        record_intervention(request, kind, instance, element)
    instances = dict.fromkeys(instance for instance, _ in receivers)
    await request.view.handover.deliver_interventions(instances)
    return {"instance_keys": list(map(str, instances))}
