"""The Kafka source, and one monitor for each shop. Both are compared with the same model."""

import asyncio
from pathlib import Path
from typing import Any

from aiokafka.admin import AIOKafkaAdminClient, NewTopic
from aiokafka.errors import KafkaError

from examples.monitoring import carrier
from examples.monitoring.view import View
from examples.order_choreography.events import SOURCE_PREFIX, TOPIC, Event
from examples.order_choreography.shop import KafkaCallFailed

MODEL = Path(__file__).with_name("order.bpmn")
# An event has the order's id as its subject, which is where a monitor looks by default.
MONITORS: list[dict[str, Any]] = [
    {
        "id": "orchestrated-orders",
        "name": "Orchestrated orders",
        "processes": ["order-fulfilment", "customer-notification"],
        "variable_key": "order.id",
        "event_sources": [carrier.SOURCE],
        "end_activities": [Event.PARCEL_DELIVERED, "order-fulfilment/order-refused"],
    },
    {
        "id": "choreographed-orders",
        "name": "Choreographed orders",
        "event_sources": [f"{SOURCE_PREFIX}*"],
        "end_activities": [Event.PARCEL_DELIVERED, Event.PAYMENT_REFUNDED],
    },
]


def set_up_source(view: View, kafka: str) -> None:
    """Make the cluster read the choreography's topic, unless it does."""
    asyncio.run(_create_topic(kafka))
    sources = view.call("GET", "sources")["items"]
    if not any(it["kafka"]["bootstrap_servers"] == kafka and it["topics"] == [TOPIC] for it in sources):
        settings = {"bootstrap_servers": kafka, "tls": False}
        view.call("POST", "sources", json={"kind": "events", "kafka": settings, "topics": [TOPIC]})


async def _create_topic(kafka: str) -> None:
    """The cluster only reads, so it would report a missing topic until the first order."""
    admin = AIOKafkaAdminClient(bootstrap_servers=kafka)
    try:
        await admin.start()
        if TOPIC not in await admin.list_topics():
            await admin.create_topics([NewTopic(TOPIC, num_partitions=3, replication_factor=1)])
    except KafkaError as error:
        raise KafkaCallFailed(kafka, error) from error
    finally:
        await admin.close()


def set_up_monitors(view: View) -> None:
    """Create the monitors with their model, or bring them up to date."""
    existing = {monitor["id"] for monitor in view.call("GET", "monitors")["items"]}
    for monitor in MONITORS:
        path = f"monitors/{monitor['id']}"
        if monitor["id"] in existing:
            view.call("PUT", path, json=monitor)
        else:
            view.call("POST", "monitors", json=monitor)
        view.call("PUT", f"{path}/model", data=MODEL.read_bytes())
