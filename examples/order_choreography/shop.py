"""Runs the services on a Kafka topic, each with a consumer group of its own."""

import asyncio
import logging
from collections import defaultdict
from collections.abc import Collection, Sequence
from datetime import UTC, datetime

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, ConsumerRecord
from aiokafka.errors import KafkaError
from cloudevents.core.bindings.kafka import KafkaMessage, from_kafka_event, to_binary_event
from cloudevents.core.exceptions import BaseCloudEventException

from examples.order_choreography.events import SOURCE_PREFIX, TOPIC, Event, make_event
from examples.order_choreography.services import SERVICES, Reaction, find_late_orders, place, remind_warehouse
from examples.order_fulfilment.decisions import Order
from examples.order_fulfilment.failures import ShopError, root_of
from examples.order_fulfilment.ledger import Ledger

POLL_MS = 200
LOST_EVENT = Event.ORDER_SHIPPED
# Nothing follows once an order has one of these sets of events.
LAST_EVENTS = (
    {Event.INVOICE_ISSUED, Event.CUSTOMER_NOTIFIED, Event.PARCEL_DELIVERED},
    {Event.PAYMENT_REFUNDED, Event.CUSTOMER_NOTIFIED},
)

logger = logging.getLogger(__name__)
# It warns of what is normal while a topic or a group is new. What it cannot overcome, it raises.
logging.getLogger("aiokafka").setLevel(logging.CRITICAL)


class KafkaCallFailed(ShopError):
    """Kafka cannot be reached, or has refused a request."""

    def __init__(self, address: str, error: BaseException) -> None:
        super().__init__(f"Kafka at {address} has failed: {error}. Start it with `make kafka`, or use --kafka.")


class Shop:
    """All services in one process, for convenience. They talk to each other only through Kafka."""

    def __init__(self, address: str, ledger: Ledger, losing: Collection[str] = ()) -> None:
        """The orders with the ids in `losing` lose their LOST_EVENT. Needs a running event loop."""
        self._address, self._ledger, self._losing = address, ledger, losing
        self._producer = AIOKafkaProducer(bootstrap_servers=address, acks="all")
        self._events: dict[str, set[Event]] = defaultdict(set)
        self._is_open = True

    async def run(self, orders: Sequence[Order]) -> None:
        """Place the orders, and run the services until nothing more happens to them. Raises KafkaCallFailed."""
        try:
            await self._producer.start()
            for order in orders:
                await self._act("shop", place, order)
            async with asyncio.TaskGroup() as group:
                for service in SERVICES:
                    group.create_task(self._serve(service))
                while not all(self.has_come_to_rest(order) for order in orders):
                    for late in find_late_orders(self._ledger, datetime.now(UTC)):
                        await self._act("warehouse", remind_warehouse, late)
                    await asyncio.sleep(POLL_MS / 1000)
                self._is_open = False
        except (ExceptionGroup, KafkaError) as error:
            if isinstance(root_of(error), KafkaError):
                raise KafkaCallFailed(self._address, root_of(error)) from error
            raise
        finally:
            await self._producer.stop()

    def has_come_to_rest(self, order: Order) -> bool:
        """Return whether the order has had its last event in this run."""
        endings = [{LOST_EVENT}] if order.id in self._losing else LAST_EVENTS
        return any(ending <= self._events[order.id] for ending in endings)

    async def _serve(self, service: str) -> None:
        async with AIOKafkaConsumer(
            TOPIC,
            bootstrap_servers=self._address,
            group_id=SOURCE_PREFIX + service,
            auto_offset_reset="earliest",
            enable_auto_commit=False,
        ) as consumer:
            while self._is_open:
                batches = await consumer.getmany(timeout_ms=POLL_MS)
                for records in batches.values():
                    for record in records:
                        await self._react(service, record)
                # Only now: after a crash before this line, the service gets the same events again.
                if batches:
                    await consumer.commit()

    async def _react(self, service: str, record: ConsumerRecord[bytes, bytes]) -> None:
        try:
            event = from_kafka_event(KafkaMessage(dict(record.headers), record.key, record.value or b""))
            reaction, data = SERVICES[service].get(event.get_type()), event.get_data()
            if reaction is None or not isinstance(data, dict):
                return
            order = Order.from_variables(data["order"])
        except BaseCloudEventException, AttributeError, KeyError, TypeError, ValueError:
            logger.warning("%s skips the message at offset %d: it is not an order's event.", service, record.offset)
        else:
            await self._act(service, reaction, order)

    async def _act(self, service: str, reaction: Reaction, order: Order) -> None:
        if (event := reaction(self._ledger, order)) is None:
            return
        # This is how events get lost: a service stores its fact, and then fails to publish without noticing.
        if event is not LOST_EVENT or order.id not in self._losing:
            message = to_binary_event(make_event(SOURCE_PREFIX + service, event, order))
            # One key for each order, because Kafka keeps the sequence only within a partition.
            await self._producer.send_and_wait(
                TOPIC, message.value, key=order.id.encode(), headers=list(message.headers.items())
            )
        self._events[order.id].add(event)
