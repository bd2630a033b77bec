"""Plays the sample's customers, bank and carrier. Each step looks at the history first, so it can be repeated."""

from __future__ import annotations

import asyncio
from functools import partial
from typing import TYPE_CHECKING, Final, Literal, NamedTuple

from flowplane_engine.protocol.manual_actions import SAMPLE_MESSAGE
from flowplane_engine.protocol.routes.declaration import Router
from flowplane_engine.view.node_client import commands
from flowplane_engine.view.queries.cell_functions import CellRoute
from flowplane_engine.view.queries.request import ViewRequest

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable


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
_WAIT: Final = """
SELECT w.key, w.since FROM elements e CROSS JOIN waits w ON w.owner = e.key
WHERE e.instance = ? AND +w.kind = ? AND w.state IS NOT 'blocked'"""
_LOST_AT: Final = """
SELECT coalesce(max(published_at), 0) FROM messages WHERE name = ? AND state = 'unmatched' AND correlation_key = ?"""

route = Router[ViewRequest]()


class _OrderState(NamedTuple):
    """How far an order has come. What it lacks is 0.

    Attributes:
        lost_at: when its misspelt message was last published. That may be in another cell than its instance.
    """

    instance: int
    subscription: int
    subscribed_at: int
    job: int
    lost_at: int


async def place_orders(request: ViewRequest, definition: int) -> None:
    """Bring each order to its outcome. Raises `Refused`."""
    story: list[Callable[..., Awaitable[None]]] = [partial(_start, definition), _pay, _ship, _misspell]
    for step in story:
        parts = await _read_states.run_in_all(request, definition)
        steps = []
        for order, *states in zip(_ORDERS, *parts.values(), strict=True):
            state = next((it for it in states if it.instance), states[0])
            steps.append(step(request, order, state._replace(lost_at=max(it.lost_at for it in states))))
        if error := next(filter(None, await asyncio.gather(*steps, return_exceptions=True)), None):
            raise error
        await request.view.node.catch_up()


@CellRoute(route, "/sample-orders")
def _read_states(request: ViewRequest, definition: int) -> list[_OrderState]:
    execute = request.database.execute
    states = []
    for order in _ORDERS:
        instance = execute(_INSTANCE, (order.id, definition)).fetchone()[0]
        subscription, since = execute(_WAIT, (instance, "message")).fetchone() or (0, 0)
        job, _ = execute(_WAIT, (instance, "job")).fetchone() or (0, 0)
        (lost_at,) = execute(_LOST_AT, (SAMPLE_MESSAGE, order.id.lower())).fetchone()
        states.append(_OrderState(instance or 0, subscription, since, job, lost_at))
    return states


async def _start(definition: int, request: ViewRequest, order: _Order, state: _OrderState) -> None:
    if not state.instance:
        variables = {"orderId": order.id, "customer": order.customer, "amount": order.amount}
        creation: commands.InstanceCreation = {
            "processDefinitionKey": definition,
            "businessId": order.id,
            "variables": variables,
        }
        await request.view.node.call(commands.start_instance(creation))


async def _pay(request: ViewRequest, order: _Order, state: _OrderState) -> None:
    """A published message could also reach a user's copy of the model."""
    if state.subscription and order.outcome in ("shipped", "incident"):
        await request.view.node.call(commands.deliver_message(state.subscription, b'{"paidBy":"card"}'))


async def _ship(request: ViewRequest, order: _Order, state: _OrderState) -> None:
    node = request.view.node
    if state.job and order.outcome == "shipped":
        await node.call(commands.complete_job(state.job, {"parcel": f"P-{order.id}"}))
    elif state.job and order.outcome == "incident":
        await node.call(commands.fail_any_job(state.job, retries=0, message="The carrier does not answer."))


async def _misspell(request: ViewRequest, order: _Order, state: _OrderState) -> None:
    if order.outcome == "misspelt" and state.lost_at < state.subscribed_at:
        message: commands.Message = {"name": SAMPLE_MESSAGE, "correlationKey": order.id.lower()}
        await request.view.node.call(commands.publish_message(message))
