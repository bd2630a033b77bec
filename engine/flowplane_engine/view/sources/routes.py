"""Lists, creates, changes, rewinds and deletes sources."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Final, Protocol, TypeAlias

import msgspec
from msgspec.structs import asdict, replace

from flowplane_engine.protocol.erasures import Erasure
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.changes import (
    FIRST_CHANGES,
    merge,
    refuse_changes,
)
from flowplane_engine.protocol.routes.declaration import Router, Since, Spread
from flowplane_engine.protocol.types import Json
from flowplane_engine.support.times import DAY, to_datetime
from flowplane_engine.view.destinations.kafka.settings import clean_topic
from flowplane_engine.view.events.schemas import FIRST_EVENTS
from flowplane_engine.view.history.message_ids import look_up_message
from flowplane_engine.view.outbound.errors import RemoteFailed
from flowplane_engine.view.outbound.probes import Inconclusive, Probed
from flowplane_engine.view.queries.cell_functions import BETWEEN_CELLS
from flowplane_engine.view.queries.request import FeatureRequest, ReadSide, not_found, refusing_invalid, writing
from flowplane_engine.view.sources import schemas
from flowplane_engine.view.sources.source import MessageRule, Source
from flowplane_engine.view.sources.sources import MAX_SOURCES

if TYPE_CHECKING:
    from flowplane_engine.view.events.store import EventStore
    from flowplane_engine.view.settings.retention import Retention
    from flowplane_engine.view.sources.reader import Reader
    from flowplane_engine.view.sources.sources import Sources


_FIRST_REWINDS: Final = Since("1.9.0", "cannot let a Kafka source go back")


class _Erasures(Protocol):
    def list_with_restored(self) -> list[Erasure]: ...


class _View(ReadSide, Protocol):
    events: EventStore
    retention: Retention
    sources: Sources

    @property
    def erasures(self) -> _Erasures: ...


_Request: TypeAlias = FeatureRequest[_View]
route = Router[_Request](FIRST_EVENTS, spread=Spread.FIRST_CELL)


def _describe(reader: Reader) -> schemas.SavedSource:
    source = reader.source
    return {
        "id": source.id,
        "kind": source.kind,
        "kafka": source.kafka.describe(),
        "topics": source.topics,
        "start": source.start,
        "message": schemas.MessageRule(**asdict(source.message)) if source.message else None,
        "created_at": to_datetime(source.created_at),
        "is_paused": source.is_paused,
        "etag": source.etag,
        "changed_by": source.changed_by,
        **reader.describe(),
        **Probed(),
    }


def _clean_topics(given: list[str] | str) -> tuple[str, ...]:
    names = (given if isinstance(given, str) else " ".join(given)).replace(",", " ").split()
    topics = tuple(dict.fromkeys(map(clean_topic, names)))
    if not 0 < len(topics) <= schemas.MAX_TOPICS:
        raise ValueError(f"Give 1 to {schemas.MAX_TOPICS} topics.")
    return topics


def _make_source(body: schemas.NewSource, view: ReadSide) -> Source:
    publishes = body.kind == "messages"
    if body.message and not publishes:
        raise ValueError("Only a source of the kind messages takes a message.")
    return Source(
        kafka=body.kafka.clean(view.settings.networks),
        topics=_clean_topics(body.topics),
        # Old events are history that monitors want, but old messages would start instances.
        start=body.start or ("latest" if publishes else "earliest"),
        message=(body.message or MessageRule()).clean() if publishes else None,
        created_at=view.follower.progress.now,
    )


async def _probe(view: _View, source_id: str) -> str:
    from flowplane_engine.view.destinations.kafka.probe import KafkaProbe  # noqa: PLC0415

    if (reader := view.sources.readers.get(source_id)) is None:
        raise Inconclusive("Somebody has removed the source meanwhile.")
    probe = KafkaProbe(reader.source.kafka, view.settings.networks, reader.source.topics)
    return await probe.try_reading(reader.position.tally.topic_ids if reader.source.has_moved else {})


@route("GET", "sources")
def list_sources(request: _Request) -> schemas.Sources:
    """List sources with their state and lag."""
    readers = sorted(request.view.sources.readers.values(), key=lambda it: it.source.created_at)
    items: list[schemas.Source] = [_describe(reader) for reader in readers]
    return {"items": items, "total": len(items)}


@route("POST", "sources", needs=Scope.READ, proxy_status=HTTPStatus.CREATED, probe=_probe)
def create_source(request: _Request, body: schemas.NewSource) -> schemas.SavedSource:
    """Read events or messages from Kafka topics.

    No response has the credentials.
    """
    view = request.view
    with refusing_invalid():
        source = _make_source(body, view)
    if len(view.sources.readers) >= MAX_SOURCES:
        detail = f"A cluster has at most {MAX_SOURCES} sources. Remove one, or give one source several topics."
        raise Refused(detail, HTTPStatus.CONFLICT, "INVALID_STATE")
    _refuse_repeat(request, source)
    if not view.events.has_space:
        raise Refused("The cluster's disk is nearly full. Free some space first.", HTTPStatus.CONFLICT, "INVALID_STATE")
    with writing("sources"):
        return _describe(view.sources.add(source.revise(changed_by=request.actor_id)))


@route("GET", "sources/{source_id}", since=FIRST_CHANGES)
def get_source(request: _Request) -> schemas.Source:
    """Read a source."""
    return _describe(_find_reader(request))


@route(
    "PATCH",
    "sources/{source_id}",
    since=FIRST_CHANGES,
    needs=Scope.READ,
    own_body=schemas.SourceChange,
    checks_etag=True,
    probe=_probe,
)
def change_source(request: _Request) -> schemas.SavedSource:
    """Change, pause or resume a source.

    It keeps its offsets, so new servers must belong to the same Kafka. They need the credentials again.
    """
    reader = _find_reader(request)
    request.check_etag(reader.source.etag)
    source = reader.source
    given = request.read_change(schemas.SourceChange)
    is_paused = given.pop("is_paused", source.is_paused)
    with refusing_invalid():
        refuse_changes(given, "source", kind=source.kind, start=source.start)
        if given:
            source = _merge_source(source, given, request.view)
            _check_offsets(reader, source)
            _refuse_repeat(request, source)
    if given or is_paused != source.is_paused:
        with writing("sources"):
            request.view.sources.change(source.revise(is_paused=is_paused, changed_by=request.actor_id))
    return _describe(reader)


@route("DELETE", "sources/{source_id}", checks_etag=True)
def delete_source(request: _Request) -> None:
    """Remove a source.

    Its events and messages stay.
    """
    request.check_etag(_find_reader(request).source.etag)
    with writing("sources"):
        request.view.sources.delete(request.name)


@route("POST", "sources/{source_id}/rewind", since=_FIRST_REWINDS, needs=Scope.READ, has_dry_run=True)
async def rewind_source(request: _Request, body: schemas.SourceRewind) -> schemas.RewoundRecords:
    """Let a source read records again.

    It goes back to a time, or to the offsets of a restored backup. A paused source reads them when it is resumed.
    """
    from flowplane_engine.view.sources.rewinds import Rewind  # noqa: PLC0415

    view = request.view
    reader = _find_reader(request)
    etag = reader.source.etag
    now = view.follower.progress.now
    time = _read_target(body, reader, now)
    rewind = Rewind(reader, time, view.erasures.list_with_restored(), now)
    try:
        await rewind.ask_kafka(view.settings.networks, checks_records=body.dry_run)
    except RemoteFailed as failure:
        raise _conflict(str(failure)) from None
    result = rewind.describe()
    if body.dry_run:
        return result
    source = _find_reader(request).source
    if body.preview_id != rewind.preview_id or source.etag != etag:
        raise _conflict("The source has changed or gone back since this preview, or data was erased. Preview it again.")
    if not view.events.has_space:
        raise _conflict("The cluster's disk is nearly full.")
    target = "backup" if time is None else to_datetime(time).isoformat()
    source = source.revise(rewind_count=source.rewind_count + 1, rewound_to=target, changed_by=request.actor_id)
    with writing("sources"):
        view.sources.rewind(source, rewind.list_ranges())
    if body.to_backup:
        # Kafka no longer has the rest.
        dismiss_missed_records(request)
    return result


@route("DELETE", "sources/{source_id}/rewind", since=_FIRST_REWINDS)
def cancel_source_rewind(request: _Request) -> None:
    """Stop reading records again.

    The source continues where it was before it went back. What it has repeated so far stays.
    """
    reader = _find_reader(request)
    if reader.position.list_ahead(reader.position.tally.rewound):
        source = reader.source.revise(rewound_to="cancelled", changed_by=request.actor_id)
        with writing("sources"):
            request.view.sources.cancel_rewinds(source)


@route("DELETE", "sources/{source_id}/missed-records", since=_FIRST_REWINDS)
def dismiss_missed_records(request: _Request) -> None:
    """Do without the records whose messages a restore has taken back."""
    with _find_reader(request).position.advancing({}) as tally:
        tally.missed = []


@route("POST", "/published-messages", **BETWEEN_CELLS)
def _find_published(request: _Request) -> str:
    digest, since = msgspec.json.decode(request.body, type=tuple[bytes, int])
    view = request.view
    retained_since = view.follower.progress.now - view.retention.periods.message_days * DAY
    return look_up_message(request.database, digest, since, retained_since)


def _read_target(body: schemas.SourceRewind, reader: Reader, now: int) -> int | None:
    """Return the time to go back to, or None for the backup's offsets. Raises `Refused`."""
    if (body.to_time is None) != body.to_backup:
        raise Refused("Give either `to_time` or `to_backup`.")
    if not body.dry_run and not body.preview_id:
        raise Refused("Records that are read again can repeat work. Make a dry run first, and send its `preview_id`.")
    if not reader.position.tally.has_begun:
        raise _conflict("The source has not reached its topics yet.")
    if body.to_time is None:
        if not reader.position.tally.missed:
            raise _conflict("This source has no records left that a restore has taken back.")
        return None
    if body.to_time.tzinfo is None:
        raise Refused("The time needs a zone, as in 2027-01-02T09:00:00Z.")
    if body.to_time > to_datetime(now):
        raise Refused("This time is in the future. A source can only go back.")
    return max(round(body.to_time.timestamp() * 1000), 0)


def _conflict(reason: str) -> Refused:
    return Refused(f"{reason} Nothing was changed.", HTTPStatus.CONFLICT, "INVALID_STATE")


def _find_reader(request: _Request) -> Reader:
    if (reader := request.view.sources.readers.get(request.name)) is None:
        raise not_found(f"This cluster has no source {request.name[:100]!r}.")
    return reader


def _refuse_repeat(request: _Request, source: Source) -> None:
    if any(source.repeats(it.source) for key, it in request.view.sources.readers.items() if key != source.id):
        detail = "This cluster has the same source already. To read its topics again, remove it first."
        raise Refused(detail, HTTPStatus.CONFLICT, "ALREADY_EXISTS")


def _merge_source(earlier: Source, given: Json, view: ReadSide) -> Source:
    source = merge(earlier, given | {"topics": _clean_topics(given.get("topics", earlier.topics))})
    kafka = earlier.kafka.change(given.get("kafka", {})).clean(view.settings.networks)
    has_moved = earlier.has_moved or {*kafka.servers} != {*earlier.kafka.servers}
    return replace(source, kafka=kafka, message=source.message.clean() if source.message else None, has_moved=has_moved)


def _check_offsets(reader: Reader, source: Source) -> None:
    """Raise `ValueError` if the reader would not know where to continue."""
    earlier = reader.source
    position = reader.position
    if source.start == "latest" and position.tally.has_begun and not {*source.topics} <= {*earlier.topics}:
        raise ValueError("This source would read a new topic's old records too. Create another source for that topic.")
    if position.offsets and not position.tally.topic_ids and {*source.kafka.servers}.isdisjoint(earlier.kafka.servers):
        raise ValueError(
            "The source knows no ids of its topics, so it cannot tell whether its offsets fit other servers. "
            "Keep one of the servers in the list, or create another source."
        )
