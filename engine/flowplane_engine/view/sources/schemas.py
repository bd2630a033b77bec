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
from flowplane_engine.view.sources import source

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
    message: Annotated[source.MessageRule | None, about("Only for messages.")] = None


SourceChange = make_change("SourceChange", NewSource, is_paused=bool)


class MessageRule(source.MessageRule, frozen=True, omit_defaults=False):
    """How a record becomes a message."""


class SourceRewind(Input, kw_only=True):
    """Where a source goes back to. Give one of `to_time` and `to_backup`."""

    to_time: Annotated[datetime | None, about("Read all records with this timestamp or a later one again.")] = None
    to_backup: Annotated[bool, about("Read only the records again whose messages a restore has taken back.")] = False
    preview_id: Annotated[str, msgspec.Meta(max_length=100), about("From a dry run, which must come first.")] = ""
    dry_run: Annotated[bool, about("Only show what would be read again.", in_query=True)] = False


class RepeatedName(TypedDict):
    """The name of messages, or the type of events."""

    name: str
    count: int


class RewoundRecords(TypedDict):
    """What a source reads again. Only a dry run checks records, and the names and further counts are of those."""

    record_count: Annotated[int, about("Offsets. A compacted or transactional topic has fewer records.")]
    checked_count: int
    is_complete: Annotated[bool, about("All records were checked.")]
    names: Annotated[list[RepeatedName], about("The 20 most frequent ones.")]
    filtered_count: int
    skipped_count: int
    erased_count: Annotated[int, about("The records whose correlation key or subject was erased.")]
    warnings: list[str]
    preview_id: str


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
    filtered_count: NotRequired[Annotated[int, about("The records that have not met the condition.")]]
    rewound_count: NotRequired[Annotated[int, about("The offsets that are left to read again.")]]
    has_missed_records: NotRequired[Annotated[bool, about("A restore has taken messages back. See `rewind_source`.")]]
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
