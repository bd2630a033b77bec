"""The events, which are all that the services know of each other."""

from enum import StrEnum

from cloudevents.core.v1.event import CloudEvent

from examples.order_fulfilment.decisions import Order

TOPIC = "orders"
SOURCE_PREFIX = "choreography/"


class Event(StrEnum):
    """The type of an event."""

    ORDER_PLACED = "com.example.order-placed"
    PAYMENT_FAILED = "com.example.payment-failed"
    RETRY_REQUESTED = "com.example.retry-requested"
    PAYMENT_RETRIEVED = "com.example.payment-retrieved"
    PAYMENT_REFUNDED = "com.example.payment-refunded"
    STOCK_RESERVED = "com.example.stock-reserved"
    OUT_OF_STOCK = "com.example.out-of-stock"
    WAREHOUSE_REMINDED = "com.example.warehouse-reminded"
    ORDER_SHIPPED = "com.example.order-shipped"
    INVOICE_ISSUED = "com.example.invoice-issued"
    CUSTOMER_NOTIFIED = "com.example.customer-notified"
    PARCEL_PICKED_UP = "com.example.parcel-picked-up"
    PARCEL_DELIVERED = "com.example.parcel-delivered"


def make_event(source: str, event: Event, order: Order) -> CloudEvent:
    """Return a CloudEvent of now. Its id is derived from the order, so whoever gets it twice can tell."""
    attributes = {
        "id": f"{event}/{order.id}",
        "source": source,
        "type": str(event),
        "subject": order.id,
        "datacontenttype": "application/json",
    }
    return CloudEvent(attributes, {"order": order.to_variables()})
