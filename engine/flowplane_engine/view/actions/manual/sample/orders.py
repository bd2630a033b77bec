"""Plays the sample's customers, bank and carrier. Each step looks at the history first, so it can be repeated."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Final, Literal, NamedTuple

from flowplane_engine.protocol.manual_actions import SAMPLE_MESSAGE
from flowplane_engine.view.node_client import commands

if TYPE_CHECKING:
    from flowplane_engine.view.queries.request import ViewRequest


class _Order(NamedTuple):
    id: str
    customer: str
    amount: float
    outcome: Literal["shipped", "incident", "misspelt", "review"]


_ORDERS: Final = (
    _Order("A-1001", "Mara Lindqvist", 48.5, "shipped"),
    _Order("A-1002", "Tomás Ferreira", 320, "shipped"),
    _Order("A-1003", "Yuki Tanaka", 89.9, "incident"),
    # It takes three lost messages to make a stall.
    _Order("A-1004", "Amina Diallo", 15, "misspelt"),
    _Order("A-1005", "Jonas Weber", 640, "misspelt"),
    _Order("A-1006", "Priya Nair", 72, "misspelt"),
    _Order("A-1007", "Elena Rossi", 1850, "review"),
    _Order("A-1008", "Noah Clarke", 2400, "review"),
)
_INSTANCE: Final = """
SELECT min(i.key) FROM business_ids b CROSS JOIN instances i ON i.key = b.instance
WHERE b.id = ? AND i.definition = ?"""
_WAIT: Final = f"""
SELECT w.key, w.since FROM elements e CROSS JOIN waits w ON w.owner = e.key
WHERE e.instance = ({_INSTANCE}) AND +w.kind = ? AND w.state IS NOT 'blocked'"""
_WAS_LOST: Final = """
SELECT 1 FROM messages WHERE name = ? AND state = 'unmatched' AND published_at >= ? AND correlation_key = ?"""


async def place_orders(request: ViewRequest, definition: int) -> None:
    """Bring each order to its outcome. Raises `Refused`."""
    for step in (_start, _pay, _ship, _misspell):
        results = await asyncio.gather(*(step(request, definition, it) for it in _ORDERS), return_exceptions=True)
        if error := next(filter(None, results), None):
            raise error
        await request.view.node.catch_up()


async def _start(request: ViewRequest, definition: int, order: _Order) -> None:
    if request.database.execute(_INSTANCE, (order.id, definition)).fetchone()[0] is None:
        variables = {"orderId": order.id, "customer": order.customer, "amount": order.amount}
        creation: commands.InstanceCreation = {
            "processDefinitionKey": definition,
            "businessId": order.id,
            "variables": variables,
        }
        await request.view.node.call(commands.start_instance(creation))


async def _pay(request: ViewRequest, definition: int, order: _Order) -> None:
    """A published message could also reach a user's copy of the model."""
    wait = request.database.execute(_WAIT, (order.id, definition, "message")).fetchone()
    if wait and order.outcome in ("shipped", "incident"):
        await request.view.node.call(commands.deliver_message(wait[0], b'{"paidBy":"card"}'))


async def _ship(request: ViewRequest, definition: int, order: _Order) -> None:
    job = request.database.execute(_WAIT, (order.id, definition, "job")).fetchone()
    if job and order.outcome == "shipped":
        await request.view.node.call(commands.complete_job(job[0], {"parcel": f"P-{order.id}"}))
    elif job and order.outcome == "incident":
        await request.view.node.call(commands.fail_any_job(job[0], retries=0, message="The carrier does not answer."))


async def _misspell(request: ViewRequest, definition: int, order: _Order) -> None:
    execute = request.database.execute
    key = order.id.lower()
    wait = execute(_WAIT, (order.id, definition, "message")).fetchone()
    if wait and order.outcome == "misspelt" and not execute(_WAS_LOST, (SAMPLE_MESSAGE, wait[1], key)).fetchone():
        await request.view.node.call(commands.publish_message({"name": SAMPLE_MESSAGE, "correlationKey": key}))
