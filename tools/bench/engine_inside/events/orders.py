"""The events of a shop whose services react to each other."""

from __future__ import annotations

import heapq
import random
import uuid
from itertools import count, islice
from typing import TYPE_CHECKING, Any, Final

import msgspec
from flowplane_engine.support.times import MINUTE, SECOND, to_datetime

if TYPE_CHECKING:
    from collections.abc import Iterator

MONITOR: Final = {"name": "Orders", "event_types": ["shop.*"], "event_key": "data.order.id"}
_PAUSE_BETWEEN_ORDERS_MS: Final = 200
_LATE_SHARE: Final = 0.02


def make_bodies(event_count: int, batch_size: int, now: int, seed: int) -> list[bytes]:
    """Return requests with this many events in all, in the order of their arrival, which ends before `now`."""
    start = now - event_count * _PAUSE_BETWEEN_ORDERS_MS
    events = islice(_interleave(random.Random(seed), start), event_count)
    return [msgspec.json.encode(batch) for batch in iter(lambda: list(islice(events, batch_size)), [])]


def _interleave(chance: random.Random, start: int) -> Iterator[dict[str, Any]]:
    """Thousands of orders are open at a time, so a batch hardly ever has two events of one."""
    waiting: list[tuple[int, str, dict[str, Any]]] = []
    for placed_at in count(start, _PAUSE_BETWEEN_ORDERS_MS):
        while waiting and waiting[0][0] <= placed_at:
            yield heapq.heappop(waiting)[2]
        order, time = {"id": f"o-{chance.getrandbits(64):x}", "amount": 99.5, "country": "SE"}, placed_at
        for source, name in _choose_path(chance):
            event_id = str(uuid.UUID(int=chance.getrandbits(128)))
            event = {"specversion": "1.0", "id": event_id, "source": f"/services/{source}", "type": f"shop.{name}"}
            members = {"subject": order["id"], "time": to_datetime(time), "data": {"order": order}}
            delay = 5 * MINUTE if chance.random() < _LATE_SHARE else 0
            heapq.heappush(waiting, (time + delay, event_id, event | members))
            time += SECOND + int(chance.expovariate(1 / MINUTE))


def _choose_path(chance: random.Random) -> Iterator[tuple[str, str]]:
    yield "checkout", "order.placed"
    yield "payment", "payment.requested"
    while chance.random() < 0.15:
        yield "bank", "payment.declined"
        if chance.random() < 0.3:
            yield "checkout", "order.canceled"
            return
        yield "payment", "payment.requested"
    yield from chance.sample([("bank", "payment.received"), ("stock", "goods.reserved")], 2)
    yield "stock", "goods.fetched"
    yield "shipping", "goods.shipped"
    yield "checkout", "order.completed"
