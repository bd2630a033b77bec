"""The requests and responses about sources."""

from collections.abc import Sequence
from datetime import datetime
from typing import Annotated, Final, Literal, NotRequired, TypedDict

import msgspec

from flowplane_engine.protocol.routes.changes import Paused, make_change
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
    kafka: Annotated[KafkaConnection, about("How to reach the Kafka that has the topics.")]
    topics: (
        Annotated[
            list[Annotated[str, about(maxLength=5000)]],
            about(
                "The names of the topics to read. The source waits for one that does not exist yet.",
                maxItems=MAX_TOPICS,
            ),
        ]
        | str
    )
    start: Annotated[
        Literal["earliest", "latest"] | None,
        about("`earliest`, the default for events, or `latest`, that for messages.", enum=None),
    ] = None
    message: Annotated[source.MessageRule | None, about("Only for messages.")] = None


SourceChange = make_change("SourceChange", NewSource, is_paused=Paused)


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

    name: Annotated[str, about("What the messages are published as, or the events' type.")]
    count: Annotated[int, about("How many of the checked records have it.")]


class RewoundRecords(TypedDict):
    """What a source reads again. Only a dry run checks records, and the names and further counts are of those."""

    record_count: Annotated[int, about("Offsets. A compacted or transactional topic has fewer records.")]
    checked_count: Annotated[int, about("How many records the dry run has read.")]
    is_complete: Annotated[bool, about("All records were checked.")]
    names: Annotated[list[RepeatedName], about("The 20 most frequent ones.")]
    filtered_count: Annotated[int, about("The checked records that do not meet the source's condition.")]
    skipped_count: Annotated[int, about("The checked records that cannot be used.")]
    erased_count: Annotated[int, about("The records whose correlation key or subject was erased.")]
    warnings: Annotated[list[str], about("What to know before you go on, for people.")]
    preview_id: Annotated[str, about("Send it with the real request, which needs a dry run first.")]


class Skip(msgspec.Struct, frozen=True):
    """A record that could not be used."""

    topic: Annotated[str, about("Where in Kafka the record is.")]
    partition: Annotated[int, about("The topic's partition that has the record.")]
    offset: Annotated[int, about("The record's place in that partition.")]
    reason: Annotated[str, about("Why it could not be used, for people.")]


class SourceProgress(TypedDict):
    """How far a source has read."""

    state: Annotated[str, about("Whether the source has read everything, or why not, such as `paused`.")]
    lag_ms: Annotated[int, about("How long ago it last had every record. 0 if it still has.")]
    pending_count: Annotated[int, about("The offsets that it has yet to read.")]
    taken_count: Annotated[int, about("The records that have become events or messages.")]
    repeated_count: Annotated[int, about("The records that the cluster had already.")]
    skipped_count: Annotated[int, about("The records that could not be used.")]
    lost_count: Annotated[int, about("The records that Kafka no longer had when the source came to read them.")]
    filtered_count: NotRequired[Annotated[int, about("The records that have not met the condition.")]]
    rewound_count: NotRequired[Annotated[int, about("The offsets that are left to read again.")]]
    has_missed_records: NotRequired[Annotated[bool, about("A restore has taken messages back. See `rewind_source`.")]]
    error: Annotated[str | None, about("The last error, for people. Null if there is none.")]
    error_at: Annotated[datetime | None, about("When that error occurred. Null if there is none.")]
    skips: Annotated[Sequence[Skip], about("The latest records that could not be used, the newest first.")]
    warnings: NotRequired[Annotated[list[str], about("What the source has lost, for people.")]]


class Source(SourceProgress, Pausable):
    """A source, without its credentials."""

    id: Annotated[str, about("Identifies the source in routes.")]
    kind: Annotated[str, about("`events` stores CloudEvents, `messages` publishes messages.")]
    start: Annotated[str, about("Where it began to read: `earliest` or `latest`.")]
    created_at: Annotated[datetime, about("When the source was added.")]
    kafka: Annotated[Kafka, about("How the Kafka is reached, without credentials.")]
    topics: Annotated[Sequence[str], about("The names of the topics that it reads.")]
    message: Annotated[MessageRule | None, about("How a record becomes a message. Null for a source of events.")]


class SavedSource(Source, Probed):
    """A source after its creation or a change."""


class Sources(TypedDict):
    """All sources of the cluster."""

    items: Annotated[list[Source], about("The sources, each with its progress.")]
    total: Annotated[int, about("How many there are in all.")]
