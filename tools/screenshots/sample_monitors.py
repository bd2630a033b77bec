"""Two monitors for the screenshots: the sample shop's orders, and a twin whose services only react to events."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from random import Random
from typing import TYPE_CHECKING, Any
from uuid import uuid4

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tools.screenshots.sample_orders import SampleShop

DEFINITIONS: tuple[dict[str, Any], ...] = (
    {
        "name": "Orders, orchestrated",
        "event_types": ["parcel.*"],
        "processes": ["order-fulfilment"],
        "variable_key": "order.id",
        "end_activities": ["Order fulfilled"],
    },
    {
        "name": "Orders, choreographed",
        "event_types": ["order.*", "payment.*", "stock.*", "invoice.*"],
        "end_activities": ["invoice.issued", "payment.refunded"],
    },
)

# The source of each of the twin's events, and what follows it: the type, its weight, and after how many seconds.
_TWIN: dict[str, tuple[str, list[tuple[str, int, int]]]] = {
    "order.placed": ("shop", [("payment.received", 88, 4), ("payment.declined", 12, 6)]),
    "payment.declined": ("payments", [("payment.received", 3, 600), ("payment.declined", 1, 240)]),
    "payment.received": ("payments", [("stock.reserved", 93, 2), ("stock.missing", 7, 3)]),
    "stock.missing": ("warehouse", [("payment.refunded", 1, 40)]),
    "stock.reserved": ("warehouse", [("order.shipped", 1, 1500)]),
    "order.shipped": ("warehouse", [("invoice.issued", 1, 8)]),
    "payment.refunded": ("payments", []),
    "invoice.issued": ("billing", []),
}
_TWIN_ORDERS = 240
_ORDER_INTERVAL = timedelta(minutes=3)
# Of this many orders, billing misses the shipment of one.
_LOST_EVERY = 60


def send_sample_events(shop: SampleShop) -> None:
    """Let a warehouse outside the engine ship orders of a filled shop, and send half a day of the twin's events."""
    orders = [str(number) for number in range(10_468, 10_480)]
    shop.send_events([_event("parcel.packed", "warehouse", order, datetime.now(UTC)) for order in orders])
    for order in orders:
        shop.publish("order-shipped", order, {})
    shop.work("issue-invoice", "billing-1", len(orders))
    now, chance = datetime.now(UTC), Random(1)
    for first in range(0, _TWIN_ORDERS, _LOST_EVERY):
        numbers = range(first, first + _LOST_EVERY)
        shop.send_events([event for number in numbers for event in _play_order(number, now, chance)])


def _play_order(number: int, now: datetime, chance: Random) -> Iterator[dict[str, Any]]:
    kind, time = "order.placed", now - _ORDER_INTERVAL * (_TWIN_ORDERS - number)
    while time < now:
        source, following = _TWIN[kind]
        yield _event(kind, source, str(20_000 + number), time)
        if not following or (kind == "order.shipped" and number % _LOST_EVERY == _LOST_EVERY // 2):
            return
        ((kind, _, seconds),) = chance.choices(following, [weight for _, weight, _ in following])
        time += timedelta(seconds=seconds * chance.uniform(0.5, 1.5))


def _event(kind: str, source: str, order: str, time: datetime) -> dict[str, Any]:
    attributes = {"id": uuid4().hex, "source": source, "type": kind, "subject": order, "time": time.isoformat()}
    return {"specversion": "1.0", **attributes, "data": {"order": {"id": order, "sku": "notebook"}}}
