"""A source: which topics it reads, and what becomes of their records."""

from __future__ import annotations

import secrets
from typing import Annotated, Final, Literal

import msgspec

from flowplane_engine.languages.feel import Expression
from flowplane_engine.protocol.routes.changes import (
    OutboundSetting,
)
from flowplane_engine.protocol.types import about
from flowplane_engine.support.key_paths import clean_path
from flowplane_engine.view.destinations.kafka.settings import KafkaConnection

_Text = Annotated[str, msgspec.Meta(max_length=256)]
HEADER_PREFIX: Final = "header."
_WEEK_SECONDS: Final = 7 * 24 * 3600


class MessageRule(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, omit_defaults=True):
    """How a record becomes a message."""

    name: Annotated[_Text, about("The event's type by default.", blank=True)] = ""
    correlation_key: Annotated[
        _Text,
        about(
            "`subject`, `key` for the record's, `header.NAME`, or a path such as `data.order.id`. None by default.",
            blank=True,
        ),
    ] = ""
    time_to_live_seconds: Annotated[
        int, msgspec.Meta(ge=1, le=_WEEK_SECONDS), about("600 by default, and at most a week.")
    ] = 600
    # Defaults are not stored, because after a rollback, release 1.8.0 would not run a source with these members.
    name_from: Annotated[
        _Text, about("Instead of `name`: where a record has it, as for the correlation key.", blank=True, since="1.9.0")
    ] = ""
    condition: Annotated[
        str,
        msgspec.Meta(max_length=2000),
        about(
            "FEEL on `data`, `header`, `key`, `topic`, `type` and `subject`. It selects the records.",
            blank=True,
            since="1.9.0",
        ),
    ] = ""

    def compile_condition(self) -> Expression:
        """Return the condition, whose leading equals sign is optional."""
        return Expression("=" + self.condition.removeprefix("="))

    def clean(self) -> MessageRule:
        """Return the rule without what people add in typing. Raises `ValueError`."""
        rule = msgspec.structs.replace(
            self,
            name=self.name.strip(),
            name_from=_clean_place(self.name_from, "The place of the name"),
            correlation_key=_clean_place(self.correlation_key, "The correlation key"),
            condition=self.condition.strip(),
        )
        if rule.name and rule.name_from:
            raise ValueError("Give either a fixed message name or the place of the name, and leave the other empty.")
        if rule.condition and (error := rule.compile_condition().error):
            raise ValueError(f"The condition is not valid FEEL: {error}.")
        return rule


def _clean_place(text: str, noun: str) -> str:
    place = text.strip().lower()
    if place in ("", "subject", "key") or (place.startswith(HEADER_PREFIX) and place != HEADER_PREFIX):
        return place
    if not (path := clean_path(text.strip())).startswith(("data.", "data[")):
        raise ValueError(f"{noun} must be subject, key, header.NAME, or a path in the data such as data.order.id.")
    return path


class Source(OutboundSetting, frozen=True, kw_only=True):
    """With a `message` it publishes messages, and otherwise it stores events.

    Attributes:
        has_moved: its servers have changed, and have yet to show that they have the topics of its offsets.
        rewind_count, rewound_to: how often it has gone back, and where to the last time, for the change log.
    """

    id: str = msgspec.field(default_factory=lambda: f"so_{secrets.token_hex(8)}")
    kafka: KafkaConnection
    topics: tuple[str, ...]
    start: Literal["earliest", "latest"]
    message: MessageRule | None
    created_at: int
    has_moved: bool = False
    rewind_count: int = 0
    rewound_to: str = ""

    @property
    def kind(self) -> str:
        """What it makes of records."""
        return "messages" if self.message else "events"

    def repeats(self, other: Source) -> bool:
        """Return whether the other one does the same with the same topics."""
        return (self.kafka, {*self.topics}, self.message) == (other.kafka, {*other.topics}, other.message)
