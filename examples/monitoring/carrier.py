"""The carrier of the orchestrated shop. It knows nothing of the engine, and reports each parcel by HTTP."""

from cloudevents.core.bindings.http import to_structured_event

from examples.monitoring.view import View
from examples.order_choreography.events import Event, make_event
from examples.order_fulfilment.decisions import Order
from examples.order_fulfilment.ledger import Fact, Ledger

SOURCE = "orchestration/carrier"


def deliver_parcels(view: View, ledger: Ledger) -> int:
    """Report every shipped order as delivered, and return their number. The cluster drops the events that it has."""
    reservations = (entry for entry in ledger.after(0) if entry.fact is Fact.STOCK_RESERVED)
    orders = [Order.from_variables(it.detail["order"]) for it in reservations if ledger.has(it.order_id, Fact.SHIPPED)]
    for event in (Event.PARCEL_PICKED_UP, Event.PARCEL_DELIVERED):
        for order in orders:
            message = to_structured_event(make_event(SOURCE, event, order))
            view.call("POST", "events", message.headers, data=message.body)
    return len(orders)
