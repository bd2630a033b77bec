"""The shop's services. Each knows which events it reacts to, and none knows the whole process.

Kafka delivers an event at least once, so each reaction is idempotent: the ledger records its fact only once, and it
returns the same event again. The services share the ledger's file, but each reads only the facts that it has written.
"""

import re
from collections.abc import Callable, Mapping
from dataclasses import asdict
from datetime import datetime, timedelta
from functools import partial

from examples.order_choreography.events import Event
from examples.order_fulfilment.decisions import (
    Order,
    PaymentUnavailable,
    decide_payment,
    is_due_for_dispatch,
    is_in_stock,
)
from examples.order_fulfilment.ledger import Fact, Ledger

# Does a service's work for an order, and returns the event to publish.
Reaction = Callable[[Ledger, Order], Event | None]


def place(ledger: Ledger, order: Order) -> Event:
    """Take an order."""
    ledger.record(order.id, Fact.PLACED, order=order.to_variables())
    return Event.ORDER_PLACED


def retrieve_payment(ledger: Ledger, order: Order, *, is_retry: bool = False) -> Event:
    """Charge the customer. No engine retries this, so a failure is an event that someone has to react to."""
    try:
        charge = decide_payment(order, failed_before=is_retry)
    except PaymentUnavailable as failure:
        ledger.record(order.id, Fact.PAYMENT_FAILED, reason=str(failure))
        return Event.PAYMENT_FAILED
    ledger.record(order.id, Fact.PAYMENT_RETRIEVED, **asdict(charge))
    return Event.PAYMENT_RETRIEVED


def refund_payment(ledger: Ledger, order: Order) -> Event:
    """Refund the payment. For this, payments must know that there is a warehouse, and that it comes second."""
    ledger.record(order.id, Fact.PAYMENT_REFUNDED, refund_id=f"refund-{order.id}")
    return Event.PAYMENT_REFUNDED


def reserve_stock(ledger: Ledger, order: Order) -> Event:
    """Reserve the goods, if there are enough."""
    if not is_in_stock(order):
        ledger.record(order.id, Fact.STOCK_REFUSED, sku=order.sku, quantity=order.quantity)
        return Event.OUT_OF_STOCK
    ledger.record(order.id, Fact.STOCK_RESERVED, order=order.to_variables())
    return Event.STOCK_RESERVED


def ship(ledger: Ledger, order: Order) -> Event | None:
    """Ship the parcel if it is due."""
    if not is_due_for_dispatch(order, is_reminded=ledger.has(order.id, Fact.WAREHOUSE_REMINDED)):
        return None
    ledger.record(order.id, Fact.SHIPPED)
    return Event.ORDER_SHIPPED


def find_late_orders(ledger: Ledger, now: datetime) -> list[Order]:
    """Return the orders that the warehouse must be reminded of. No engine has a timer for this, so it polls."""
    waiting = {Order.from_variables(entry.detail["order"]): now - entry.happened_at for entry in ledger.waiting()}
    return [
        order
        for order, wait in waiting.items()
        if wait >= _read_duration(order.remind_after) and not ledger.has(order.id, Fact.WAREHOUSE_REMINDED)
    ]


def remind_warehouse(ledger: Ledger, order: Order) -> Event:
    """Remind the warehouse that a parcel is late."""
    ledger.record(order.id, Fact.WAREHOUSE_REMINDED, after=order.remind_after)
    return Event.WAREHOUSE_REMINDED


def issue_invoice(ledger: Ledger, order: Order) -> Event:
    """Issue the invoice for the shipped goods."""
    ledger.record(order.id, Fact.INVOICE_ISSUED, amount_minor=order.amount_minor, currency=order.currency)
    return Event.INVOICE_ISSUED


def notify_customer(ledger: Ledger, order: Order, *, news: str) -> Event:
    """Notify the customer of the order's outcome."""
    ledger.record(order.id, Fact.CUSTOMER_NOTIFIED, to=order.customer, news=news)
    return Event.CUSTOMER_NOTIFIED


def _answer_with(event: Event) -> Reaction:
    return lambda _ledger, _order: event


def _read_duration(text: str) -> timedelta:
    units = {"H": 3600, "M": 60, "S": 1}
    return timedelta(seconds=sum(int(count) * units[unit] for count, unit in re.findall(r"(\d+)([HMS])", text)))


SERVICES: Mapping[str, Mapping[str, Reaction]] = {
    "shop": {Event.PAYMENT_FAILED: _answer_with(Event.RETRY_REQUESTED)},
    "payments": {
        Event.ORDER_PLACED: retrieve_payment,
        Event.RETRY_REQUESTED: partial(retrieve_payment, is_retry=True),
        Event.OUT_OF_STOCK: refund_payment,
    },
    "warehouse": {Event.PAYMENT_RETRIEVED: reserve_stock, Event.STOCK_RESERVED: ship, Event.WAREHOUSE_REMINDED: ship},
    "invoicing": {Event.ORDER_SHIPPED: issue_invoice},
    "notifications": {
        Event.ORDER_SHIPPED: partial(notify_customer, news="shipped"),
        Event.PAYMENT_REFUNDED: partial(notify_customer, news="refused: out of stock"),
    },
    "carrier": {
        Event.ORDER_SHIPPED: _answer_with(Event.PARCEL_PICKED_UP),
        Event.PARCEL_PICKED_UP: _answer_with(Event.PARCEL_DELIVERED),
    },
}
