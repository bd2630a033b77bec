"""Where events go."""

from __future__ import annotations

import re
import sys
from typing import TYPE_CHECKING, Annotated, TypedDict

import msgspec

from flowplane_engine.protocol.routes.changes import (
    merge,
)
from flowplane_engine.protocol.types import Json, about
from flowplane_engine.view.destinations.base.export import Format, Origin
from flowplane_engine.view.destinations.kafka.settings import Kafka, KafkaConnection, clean_topic
from flowplane_engine.view.outbound.certificates import Certificate, clean_certificate
from flowplane_engine.view.outbound.headers import HeaderNames, SecretHeaders, change_headers
from flowplane_shared.access import clean_access
from flowplane_shared.addresses import check_url, parse_url

if TYPE_CHECKING:
    from collections.abc import Sequence

_Text = Annotated[str, msgspec.Meta(max_length=2000)]


class ShownDestination(TypedDict, total=False):
    """What responses have of the destination."""

    origin: Origin
    format: Format
    header_names: HeaderNames
    handshake_origin: Annotated[str, about("Only for events to a webhook.")]
    kafka: Annotated[Kafka, about("Only for events to Kafka.")]
    topic: Annotated[str, about("Only for events to Kafka.")]


# Release 1.6.0 refuses unknown fields, and reads the stored exports again after a failed upgrade.
class EventsDestination(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, omit_defaults=True):
    """Give either a webhook's `url` with its options, or only `kafka` and `topic`."""

    url: Annotated[
        _Text,
        about("HTTPS with a public address, or HTTP within the networks that an operator has allowed.", blank=True),
    ] = ""
    format: Annotated[
        _Text,
        about("`single` events, which any CloudEvents receiver takes, or by default a faster `batch`.", since="1.7.0"),
    ] = "batch"
    headers: Annotated[SecretHeaders, about(since="1.7.0")] = {}
    handshake_origin: Annotated[
        str,
        msgspec.Meta(max_length=253),
        about(
            "A DNS name, sent as `WebHook-Request-Origin`. Events then wait until the receiver allows it in "
            "CloudEvents' handshake, and keep to its `WebHook-Allowed-Rate`.",
            blank=True,
            since="1.7.0",
        ),
    ] = ""
    ca_certificate: Certificate = ""
    kafka: Annotated[KafkaConnection | None, about("How to reach the Kafka that has `topic`. Give this or `url`.")] = (
        None
    )
    topic: Annotated[_Text, about("Of that Kafka.", blank=True)] = ""

    def __repr__(self) -> str:
        return "EventsDestination()"

    def describe(self) -> ShownDestination:
        """Return what may be shown."""
        if self.kafka:
            return {"kafka": self.kafka.describe(), "topic": self.topic}
        return {
            "origin": parse_url(self.url, allows_http=True).origin,
            "format": self.format,
            "header_names": sorted(self.headers),
            "handshake_origin": self.handshake_origin,
        }

    def change(self, given: Json) -> EventsDestination:
        """Return the settings with these members, not yet cleaned. Raises `ValueError`."""
        if self.kafka and given.get("url"):
            raise ValueError("An export to Kafka cannot become one to a webhook. Create another export.")
        if self.url:
            given = given | {"headers": change_headers(given, self.url, self.headers)}
        if self.kafka:
            kafka = self.kafka.change(given.get("kafka", {}))
        else:
            kafka = None
        return msgspec.structs.replace(merge(self, given), kafka=kafka)

    def clean(self, networks: Sequence[str]) -> EventsDestination:
        """Return the settings without what people add in typing and pasting. Raises `ValueError`."""
        url, headers = clean_access(self.url, self.headers)
        certificate = clean_certificate(self.ca_certificate)
        event_format = self.format.strip().lower()
        origin = re.sub("^https?://|/$", "", self.handshake_origin.strip().lower())
        if self.kafka and (headers or origin or event_format != "batch"):
            raise ValueError("Only a webhook has a format, headers and a handshake. Leave them out for Kafka.")
        if self.kafka and not (url or certificate):
            return EventsDestination(kafka=self.kafka.clean(networks), topic=clean_topic(self.topic))
        if self.kafka or self.topic.strip() or not url:
            raise ValueError("Give either a webhook's url, or kafka and a topic. Kafka's certificate belongs in kafka.")
        check_url(url, networks, allows_http=True)
        if event_format not in ("single", "batch"):
            raise ValueError("The format must be single or batch.")
        if not re.fullmatch("[a-z0-9.-]*", origin):
            raise ValueError("The handshake origin must be a DNS name, such as workflows.example.com.")
        # msgspec omits a default only if it is the very same object.
        return EventsDestination(
            url=url,
            format=sys.intern(event_format),
            headers=headers,
            handshake_origin=origin,
            ca_certificate=certificate,
        )
