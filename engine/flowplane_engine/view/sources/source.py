"""A source: which topics it reads, and what becomes of their records."""

from __future__ import annotations

import secrets
from typing import Annotated, Final, Literal

import msgspec

from flowplane_engine.protocol.routes.changes import (
    OutboundSetting,
)
from flowplane_engine.protocol.types import about
from flowplane_engine.support.key_paths import clean_path
from flowplane_engine.view.destinations.kafka.settings import KafkaConnection

_Text = Annotated[str, msgspec.Meta(max_length=256)]
_WEEK_SECONDS: Final = 7 * 24 * 3600


class MessageRule(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """How a record becomes a message."""

    name: Annotated[_Text, about("The event's type by default.", blank=True)] = ""
    correlation_key: Annotated[
        _Text,
        about("`subject`, `key` for the record's, or a path such as `data.order.id`. None by default.", blank=True),
    ] = ""
    time_to_live_seconds: Annotated[
        int, msgspec.Meta(ge=1, le=_WEEK_SECONDS), about("600 by default, and at most a week.")
    ] = 600

    def clean(self) -> MessageRule:
        """Return the rule without what people add in typing. Raises `ValueError`."""
        key = self.correlation_key.strip()
        if key.lower() in ("", "subject", "key"):
            key = key.lower()
        elif not (key := clean_path(key)).startswith(("data.", "data[")):
            raise ValueError("The correlation key must be subject, key, or a path in the data such as data.order.id.")
        return msgspec.structs.replace(self, name=self.name.strip(), correlation_key=key)


class Source(OutboundSetting, frozen=True, kw_only=True):
    """With a `message` it publishes messages, and otherwise it stores events.

    Attributes:
        has_moved: its servers have changed, and have yet to show that they have the topics of its offsets.
    """

    id: str = msgspec.field(default_factory=lambda: f"so_{secrets.token_hex(8)}")
    kafka: KafkaConnection
    topics: tuple[str, ...]
    start: Literal["earliest", "latest"]
    message: MessageRule | None
    created_at: int
    has_moved: bool = False

    @property
    def kind(self) -> str:
        """What it makes of records."""
        return "messages" if self.message else "events"

    def repeats(self, other: Source) -> bool:
        """Return whether the other one does the same with the same topics."""
        return (self.kafka, {*self.topics}, self.message) == (other.kafka, {*other.topics}, other.message)
