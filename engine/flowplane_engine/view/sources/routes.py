"""Lists, creates, changes and deletes sources."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Protocol, TypeAlias

from msgspec.structs import replace

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.changes import (
    FIRST_CHANGES,
    merge,
    refuse_changes,
)
from flowplane_engine.protocol.routes.declaration import Router, Spread
from flowplane_engine.protocol.types import Json
from flowplane_engine.support.times import to_datetime
from flowplane_engine.view.destinations.kafka.settings import clean_topic
from flowplane_engine.view.events.schemas import FIRST_EVENTS
from flowplane_engine.view.outbound.probes import Inconclusive, Probed
from flowplane_engine.view.queries.request import FeatureRequest, ReadSide, not_found, refusing_invalid, writing
from flowplane_engine.view.sources import schemas
from flowplane_engine.view.sources.source import MessageRule, Source
from flowplane_engine.view.sources.sources import MAX_SOURCES

if TYPE_CHECKING:
    from flowplane_engine.view.events.store import EventStore
    from flowplane_engine.view.sources.reader import Reader
    from flowplane_engine.view.sources.sources import Sources


class _View(ReadSide, Protocol):
    events: EventStore
    sources: Sources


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
        "message": source.message,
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
