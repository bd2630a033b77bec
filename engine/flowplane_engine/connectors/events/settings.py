"""Where events go."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated, TypedDict

import msgspec

from flowplane_engine.connectors.base.export import Origin
from flowplane_engine.connectors.kafka.settings import Kafka, KafkaConnection, clean_topic
from flowplane_engine.contract.changes import (
    merge,
)
from flowplane_engine.contract.types import Json, about
from flowplane_engine.outbound.addresses import check_url, parse_url
from flowplane_engine.outbound.certificates import Certificate, clean_certificate

if TYPE_CHECKING:
    from collections.abc import Sequence

_Text = Annotated[str, msgspec.Meta(max_length=2000)]


class ShownDestination(TypedDict, total=False):
    """What responses have of the destination."""

    origin: Origin
    kafka: Annotated[Kafka, about("Only for events to Kafka.")]
    topic: Annotated[str, about("Only for events to Kafka.")]


class EventsDestination(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Give either a webhook's `url`, perhaps with a `ca_certificate`, or `kafka` and `topic`."""

    url: Annotated[
        _Text,
        about("HTTPS with a public address, or HTTP within the networks that an operator has allowed.", blank=True),
    ] = ""
    ca_certificate: Certificate = ""
    kafka: KafkaConnection | None = None
    topic: Annotated[_Text, about("Of that Kafka.", blank=True)] = ""

    def __repr__(self) -> str:
        return "EventsDestination()"

    def describe(self) -> ShownDestination:
        """Return what may be shown."""
        if self.kafka:
            return {"kafka": self.kafka.describe(), "topic": self.topic}
        return {"origin": parse_url(self.url, allows_http=True).origin}

    def change(self, given: Json) -> EventsDestination:
        """Return the settings with these members, not yet cleaned. Raises `ValueError`."""
        if self.kafka and given.get("url"):
            raise ValueError("An export to Kafka cannot become one to a webhook. Create another export.")
        kafka = self.kafka.change(given.get("kafka", {})) if self.kafka else None
        return msgspec.structs.replace(merge(self, given), kafka=kafka)

    def clean(self, networks: Sequence[str]) -> EventsDestination:
        """Return the settings without what people add in typing and pasting. Raises `ValueError`."""
        url, certificate = self.url.strip(), clean_certificate(self.ca_certificate)
        if self.kafka and not (url or certificate):
            return EventsDestination(kafka=self.kafka.clean(networks), topic=clean_topic(self.topic))
        if self.kafka or self.topic.strip() or not url:
            raise ValueError("Give either a webhook's url, or kafka and a topic. Kafka's certificate belongs in kafka.")
        check_url(url, networks, allows_http=True)
        return EventsDestination(url=url, ca_certificate=certificate)
