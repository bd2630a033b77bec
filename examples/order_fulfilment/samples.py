"""Sample orders that cover every outcome."""

from typing import Any

from examples.order_fulfilment.decisions import FLAKY_CARD, Dispatch, Order

MIN_ORDERS = 3  # one is fulfilled, one is refused, one has its payment retried


def make_orders(count: int, prefix: str) -> list[Order]:
    """Return sample orders: the second is out of stock, the third needs a payment retry, the fourth is late.

    Raises ValueError below MIN_ORDERS.
    """
    if count < MIN_ORDERS:
        raise ValueError(f"{count} orders are too few to show every outcome: at least {MIN_ORDERS}")
    orders = [make_order(f"{prefix}-{number}") for number in range(1, count + 1)]
    orders[1] = make_order(orders[1].id, sku="signed-first-edition", quantity=5)
    orders[2] = make_order(orders[2].id, card=FLAKY_CARD)
    if count > MIN_ORDERS:
        orders[3] = make_order(orders[3].id, remind_after="PT1S", dispatch=Dispatch.WHEN_REMINDED)
    return orders


def make_order(order_id: str, **overrides: Any) -> Order:
    """Return an order that, by default, can be fulfilled immediately."""
    defaults: dict[str, Any] = {
        "customer": "ada@example.com",
        "sku": "notebook",
        "quantity": 2,
        "amount_minor": 2480,
        "currency": "EUR",
        "card": "card-reliable",
        "remind_after": "PT1H",
        "dispatch": Dispatch.IMMEDIATE,
    }
    return Order(id=order_id, **defaults | overrides)
