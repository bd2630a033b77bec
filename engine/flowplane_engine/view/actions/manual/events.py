"""Publishes messages and broadcasts signals."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Final

from flowplane_engine.protocol.routes.declaration import Router, Spread
from flowplane_engine.support.times import SECOND
from flowplane_engine.view.actions.manual import schemas
from flowplane_engine.view.actions.manual.repeats import ManualRequest, once
from flowplane_engine.view.node_client import commands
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

route = Router[ManualRequest](schemas.FIRST_RUNS, spread=Spread.REFUSED)


@route("GET", "awaited-events")
def get_awaited_events(request: ManualRequest, query: schemas.AwaitedQuery) -> schemas.AwaitedEvents:
    """Read which messages and signals are awaited, and which keys nearly match those sent."""

    def read(statement: str, *values: str) -> list[str]:
        return [text for (text,) in request.database.execute(statement, values)]

    waiting = list_waiting_keys(request.database, query.name)
    lost = [key for state in ("unmatched", "buffered") for key in read(_LOST_KEYS, query.name, state)]
    pairs = pair_keys(lost, waiting)
    return {
        "message_names": sorted({*read(_NAMES, "message"), *read(_START_NAMES)}),
        "signal_names": read(_NAMES, "signal"),
        "correlation_keys": list(dict.fromkeys(waiting))[:_MAX_SUGGESTED],
        "near_matches": [{"sent": sent, "awaited": key} for sent, key in list(dict.fromkeys(pairs))[:_MAX_SUGGESTED]],
    }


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
    }
    published = await request.view.node.call(commands.publish_message(message))
    key = int(published["messageKey"])
    receivers = await find_receivers(request, body.correlation_key, key)
    if receivers is None:
        return {"instance_keys": None}
    return _record(request, "publish_message", receivers)


async def find_receivers(request: ManualRequest, correlation_key: str, key: int) -> list[tuple[int, int]] | None:
    """Return a message's receivers, if the history can tell. Other partitions get it only after its publication."""
    with suppress(TimeoutError):
        async with asyncio.timeout(_CATCH_UP_SECONDS):
            while True:
                await request.view.node.catch_up()
                receivers = request.database.execute(_RECEIVERS, (correlation_key, key)).fetchall()
                if receivers or not request.database.execute(_WAS_TAKEN, (key,)).fetchone():
                    return receivers
                await asyncio.sleep(_POLL_SECONDS)
    return None


@route("POST", "signals", audit_name=None)
@once
async def broadcast_signal(request: ManualRequest, body: schemas.SignalToBroadcast) -> schemas.ReachedInstances:
    """Broadcast a signal."""
    return await broadcast(request, body.name, body)


async def broadcast(
    request: ManualRequest, name: str, body: schemas.StepResult, *known: tuple[int, int]
) -> schemas.ReachedInstances:
    """Send a signal. The log does not name its receivers, so they are those that have waited just before."""
    waiting = request.database.execute(_SUBSCRIBERS, (name,)).fetchall()
    sent_at = request.view.follower.progress.now
    await request.view.node.call(commands.broadcast_signal(name, body.read_variables()))
    receivers = [*known, *((instance, owner) for instance, owner, _ in waiting if instance)]
    is_certain = await _catch_up(request)
    for definition, step in (row[1:] for row in waiting if not row[0]):
        # Of two new instances, one is from another sender.
        if len(started := request.database.execute(_STARTED, (definition, sent_at, step)).fetchall()) == 1:
            receivers += started
        else:
            is_certain = False
    reached = _record(request, "broadcast_signal", receivers)
    if is_certain:
        return reached
    return {"instance_keys": None}


async def _catch_up(request: ManualRequest) -> bool:
    with suppress(TimeoutError):
        await asyncio.wait_for(request.view.node.catch_up(), _CATCH_UP_SECONDS)
        return True
    return False


def _record(request: ManualRequest, kind: str, receivers: list[tuple[int, int]]) -> schemas.ReachedInstances:
    for instance, element in dict.fromkeys(receivers):
        record_intervention(request, kind, instance, element)
    return {"instance_keys": list(dict.fromkeys(str(instance) for instance, _ in receivers))}
