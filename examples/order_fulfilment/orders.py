"""The storefront and the warehouse. Both publish events without knowing the subscribers."""

import asyncio
import logging
import time
from functools import partial
from typing import Any

from pyzeebe import ZeebeClient
from pyzeebe.errors import MessageAlreadyExistsError, ZeebeError

from examples.order_fulfilment.decisions import Order, is_due_for_dispatch
from examples.order_fulfilment.ledger import Fact, Ledger, LedgerEntry
from examples.order_fulfilment.retries import call_with_retries, is_retryable

ORDER_PLACED = "order-placed"
ORDER_SHIPPED = "order-shipped"

# How long the engine buffers a message for a later subscriber and rejects duplicates of its id.
MESSAGE_TTL_MS = 60 * 60 * 1000

COMMAND_TIMEOUT_SECONDS = 60
DISPATCH_INTERVAL_SECONDS = 0.25

logger = logging.getLogger(__name__)


async def place(client: ZeebeClient, ledger: Ledger, order: Order) -> None:
    """Publish the message that starts the order's process. Idempotent: its id is derived from the order id."""
    variables = order.to_variables()
    ledger.record(order.id, Fact.PLACED, order=variables)
    await publish(client, ORDER_PLACED, order.id, {"order": variables})


async def ship(client: ZeebeClient, ledger: Ledger, reservation: LedgerEntry) -> None:
    """Publish that the order was shipped. Idempotent.

    The event is published before it is recorded. After a crash in between, it is published again and the engine rejects
    the duplicate.
    """
    variables = {"order": reservation.detail["order"], "news": "shipped"}
    await publish(client, ORDER_SHIPPED, reservation.order_id, variables)
    ledger.record(reservation.order_id, Fact.SHIPPED)


async def publish(client: ZeebeClient, name: str, order_id: str, variables: dict[str, Any]) -> None:
    """Publish an event of one order exactly once within MESSAGE_TTL_MS, however often it is called."""
    send = partial(
        client.publish_message,
        name,
        correlation_key=order_id,
        variables=variables,
        time_to_live_in_milliseconds=MESSAGE_TTL_MS,
        message_id=f"{name}/{order_id}",
    )
    try:
        await call_with_retries(send, give_up_at=time.time() + COMMAND_TIMEOUT_SECONDS)
    except MessageAlreadyExistsError:
        return  # an earlier attempt succeeded


async def run_warehouse(client: ZeebeClient, ledger: Ledger) -> None:
    """Ship each reserved order when it is due, until cancelled.

    Keeps retrying while the engine is unavailable. Raises ZeebeError for a permanent error.
    """
    while True:
        try:
            for reservation in ledger.waiting():
                order = Order.from_variables(reservation.detail["order"])
                if is_due_for_dispatch(order, is_reminded=ledger.has(order.id, Fact.WAREHOUSE_REMINDED)):
                    await ship(client, ledger, reservation)
        except ZeebeError as error:
            if not is_retryable(error):
                raise
            logger.warning("Shipping is delayed: the engine returned %s.", error.grpc_error.code().name)
        await asyncio.sleep(DISPATCH_INTERVAL_SECONDS)
