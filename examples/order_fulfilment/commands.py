"""The implementation of each CLI command."""

import asyncio
import time
from collections.abc import AsyncIterator, Collection, Sequence
from contextlib import asynccontextmanager
from pathlib import Path

from pyzeebe.errors import ZeebeError

from examples.order_fulfilment.connection import is_token_rejected
from examples.order_fulfilment.decisions import Dispatch, Order
from examples.order_fulfilment.failures import OrdersTimedOut, UnknownOrder, root_of
from examples.order_fulfilment.ledger import Fact, Ledger, LedgerEntry
from examples.order_fulfilment.orders import place, ship
from examples.order_fulfilment.outcomes import OrderOutcome, outcome_of, summarize
from examples.order_fulfilment.output import Emit, progress_of
from examples.order_fulfilment.shop import Shop, deploy, follow, open_shop, run_with_workers

RECONNECT_SECONDS = 1.0


async def deploy_processes(folder: Path, emit: Emit) -> None:
    """Connect to the engine and deploy both processes."""
    async with open_shop(folder) as shop:
        await _deploy(shop, emit)


async def work_until_stopped(folder: Path, emit: Emit) -> None:
    """Process jobs until cancelled, surviving engine restarts and revoked tokens.

    Each new connection fetches a new token. If the engine rejects it immediately, the command fails. If the engine
    rejects it later, because access has changed, the command reconnects.
    """
    while True:
        async with open_shop(folder) as shop:
            await _work_until_token_rejected(shop, emit)
        await asyncio.sleep(RECONNECT_SECONDS)


async def place_orders(folder: Path, orders: Sequence[Order], emit: Emit) -> None:
    """Place orders without running the workers."""
    async with open_shop(folder) as shop:
        for order in orders:
            await place(shop.client, shop.ledger, order)
            emit("progress", **progress_of(shop.ledger.history(order.id)[0]))


async def run_orders(folder: Path, orders: Sequence[Order], timeout_seconds: float, emit: Emit) -> None:
    """Deploy, place the orders, and run the workers until all orders finish. Raises OrdersTimedOut."""
    started = time.monotonic()
    async with open_shop(folder) as shop:
        await _deploy(shop, emit)
        outcomes = await run_with_workers(shop, _place_and_watch(shop, orders, timeout_seconds, emit))
    _emit_summary(outcomes, started, emit)


async def leave_waiting(folder: Path, order: Order, timeout_seconds: float, emit: Emit) -> None:
    """Deploy, place the order, and return once it is waiting for shipment. Raises OrdersTimedOut."""
    async with open_shop(folder) as shop:
        await _deploy(shop, emit)
        await run_with_workers(shop, _place_and_reserve(shop, order, timeout_seconds, emit))
    emit("waiting", order_id=order.id)


async def ship_orders(folder: Path, order_ids: Sequence[str], timeout_seconds: float, emit: Emit) -> None:
    """Ship the given orders, or all that await manual shipment, and run the workers until they finish.

    Raises UnknownOrder and OrdersTimedOut.
    """
    started = time.monotonic()
    async with open_shop(folder) as shop:
        reservations = _reservations_of(shop.ledger, order_ids)
        outcomes = await run_with_workers(shop, _ship_and_watch(shop, reservations, timeout_seconds, emit))
    _emit_summary(outcomes, started, emit)


async def _deploy(shop: Shop, emit: Emit) -> None:
    for process, version in (await deploy(shop.client)).items():
        emit("deployed", process=process, version=version)


async def _work_until_token_rejected(shop: Shop, emit: Emit) -> None:
    emit("working")
    try:
        await run_with_workers(shop, _print_progress(shop.ledger, emit))
    except ExceptionGroup as group:
        error = root_of(group)
        if not isinstance(error, ZeebeError) or not is_token_rejected(error):
            raise
        emit("reconnecting", message="The engine no longer accepts the token. Fetching a new one.")


async def _print_progress(ledger: Ledger, emit: Emit) -> None:
    async for entry in follow(ledger, ledger.last_number()):
        emit("progress", **progress_of(entry))


async def _place_and_watch(
    shop: Shop, orders: Sequence[Order], timeout_seconds: float, emit: Emit
) -> list[OrderOutcome]:
    for order in orders:
        await place(shop.client, shop.ledger, order)
    # Start at the orders' first facts, so that orders placed by an earlier run are also reported.
    start = min(shop.ledger.history(order.id)[0].number for order in orders) - 1
    return await _watch(shop.ledger, start, {order.id for order in orders}, timeout_seconds, emit)


async def _ship_and_watch(
    shop: Shop, reservations: Sequence[LedgerEntry], timeout_seconds: float, emit: Emit
) -> list[OrderOutcome]:
    for reservation in reservations:
        if not shop.ledger.has(reservation.order_id, Fact.SHIPPED):
            await ship(shop.client, shop.ledger, reservation)
    # Start at the reservation, so that an order shipped by an earlier run is also reported.
    start = min((entry.number for entry in reservations), default=0)
    return await _watch(shop.ledger, start, {entry.order_id for entry in reservations}, timeout_seconds, emit)


async def _place_and_reserve(shop: Shop, order: Order, timeout_seconds: float, emit: Emit) -> None:
    start = shop.ledger.last_number()
    await place(shop.client, shop.ledger, order)
    async with _time_limit(timeout_seconds, "get its goods reserved", {order.id}):
        async for entry in follow(shop.ledger, start):
            if entry.order_id == order.id:
                emit("progress", **progress_of(entry))
                if entry.fact is Fact.STOCK_RESERVED:
                    return


async def _watch(
    ledger: Ledger, start: int, order_ids: Collection[str], timeout_seconds: float, emit: Emit
) -> list[OrderOutcome]:
    """Print the facts of these orders as they arrive, and return the outcomes once all have finished."""
    outcomes: list[OrderOutcome] = []
    still_open = set(order_ids)
    if not still_open:
        return outcomes
    async with _time_limit(timeout_seconds, "finish", still_open):
        async for entry in follow(ledger, start):
            if entry.order_id not in order_ids:
                continue
            emit("progress", **progress_of(entry))
            outcome = outcome_of(
                [earlier for earlier in ledger.history(entry.order_id) if earlier.number <= entry.number]
            )
            if outcome and entry.order_id in still_open:
                still_open.remove(entry.order_id)
                outcomes.append(outcome)
                emit("outcome", **outcome.to_json())
            if not still_open:
                break
    return outcomes


@asynccontextmanager
async def _time_limit(seconds: float, goal: str, still_open: Collection[str]) -> AsyncIterator[None]:
    """Raise OrdersTimedOut after `seconds`, listing the orders that are still open."""
    try:
        async with asyncio.timeout(seconds):
            yield
    except TimeoutError:
        names = ", ".join(sorted(still_open))
        raise OrdersTimedOut(f"Did not {goal} within {seconds:g} s: {names}. Check them in the engine.") from None


def _reservations_of(ledger: Ledger, order_ids: Sequence[str]) -> list[LedgerEntry]:
    if not order_ids:
        return [entry for entry in ledger.waiting() if entry.detail["order"]["dispatch"] == Dispatch.MANUAL]
    return [_reservation_of(ledger, order_id) for order_id in order_ids]


def _reservation_of(ledger: Ledger, order_id: str) -> LedgerEntry:
    for entry in ledger.history(order_id):
        if entry.fact is Fact.STOCK_RESERVED:
            return entry
    raise UnknownOrder(f"The ledger has no order {order_id} with reserved goods. Check that --folder is correct.")


def _emit_summary(outcomes: Sequence[OrderOutcome], started: float, emit: Emit) -> None:
    emit("summary", **summarize(outcomes), seconds=round(time.monotonic() - started, 3))
