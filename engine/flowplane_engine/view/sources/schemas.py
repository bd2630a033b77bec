"""The requests and responses about sources."""

from collections.abc import Sequence
from datetime import datetime
from typing import Annotated, Final, Literal, NotRequired, TypedDict

import msgspec

from flowplane_engine.protocol.routes.changes import (
    make_change,
)
from flowplane_engine.protocol.types import Input, Pausable, about
from flowplane_engine.view.destinations.kafka.settings import Kafka, KafkaConnection
from flowplane_engine.view.outbound.probes import Probed
from flowplane_engine.view.sources.source import MessageRule

MAX_TOPICS: Final = 20


class NewSource(Input, kw_only=True):
    """Kafka topics that a cluster reads."""

    kind: Annotated[
        Literal["events", "messages"], about("`events` stores CloudEvents, `messages` publishes messages.", enum=None)
    ]
    kafka: KafkaConnection
    topics: Annotated[list[Annotated[str, about(maxLength=5000)]], about(maxItems=MAX_TOPICS)] | str
    start: Annotated[
        Literal["earliest", "latest"] | None,
        about("`earliest`, the default for events, or `latest`, that for messages.", enum=None),
    ] = None
    message: Annotated[MessageRule | None, about("Only for messages.")] = None


SourceChange = make_change("SourceChange", NewSource, is_paused=bool)


class Skip(msgspec.Struct, frozen=True):
    """A record that could not be used."""

    topic: str
    partition: int
    offset: int
    reason: str


class SourceProgress(TypedDict):
    """How far a source has read."""

    state: str
    lag_ms: int
    pending_count: int
    taken_count: int
    repeated_count: int
    skipped_count: int
    lost_count: int
    error: str | None
    error_at: datetime | None
    skips: Sequence[Skip]
    warnings: NotRequired[list[str]]


class Source(SourceProgress, Pausable):
    """A source, without its credentials."""

    id: str
    kind: str
    start: str
    created_at: datetime
    kafka: Kafka
    topics: Sequence[str]
    message: MessageRule | None


class SavedSource(Source, Probed):
    """A source after its creation or a change."""


class Sources(TypedDict):
    """All sources of the cluster."""

    items: list[Source]
    total: int
