"""Lists, creates and deletes sources."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Protocol, TypeAlias

from flowplane_engine.connectors.kafka.settings import clean_topic
from flowplane_engine.contract.requests import Refused, Scope
from flowplane_engine.contract.routes import Router
from flowplane_engine.events.schemas import FIRST_EVENTS
from flowplane_engine.queries.request import FeatureRequest, ReadSide, not_found, writing
from flowplane_engine.sources import schemas
from flowplane_engine.sources.source import MessageRule, Source
from flowplane_engine.sources.sources import MAX_SOURCES
from flowplane_engine.support.times import to_datetime

if TYPE_CHECKING:
    from flowplane_engine.events.store import EventStore
    from flowplane_engine.sources.reader import Reader
    from flowplane_engine.sources.sources import Sources


class _View(ReadSide, Protocol):
    events: EventStore
    sources: Sources


_Request: TypeAlias = FeatureRequest[_View]
route = Router[_Request](FIRST_EVENTS)


def _describe(reader: Reader) -> schemas.Source:
    source = reader.source
    return {
        "id": source.id,
        "kind": "messages" if source.message else "events",
        "kafka": source.kafka.describe(),
        "topics": source.topics,
        "start": source.start,
        "message": source.message,
        "created_at": to_datetime(source.created_at),
        **reader.describe(),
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


@route("GET", "sources")
def list_sources(request: _Request) -> schemas.Sources:
    """List sources with their state and lag."""
    items = [_describe(reader) for reader in request.view.sources.readers.values()]
    return {"items": items, "total": len(items)}


@route("POST", "sources", needs=Scope.READ, proxy_status=HTTPStatus.CREATED)
def create_source(request: _Request, body: schemas.NewSource) -> schemas.Source:
    """Read events or messages from Kafka topics.

    No response has the credentials.
    """
    view = request.view
    try:
        source = _make_source(body, view)
    except ValueError as error:
        raise Refused(str(error)) from None
    if len(view.sources.readers) >= MAX_SOURCES:
        detail = f"A cluster has at most {MAX_SOURCES} sources. Remove one, or give one source several topics."
        raise Refused(detail, HTTPStatus.CONFLICT, "INVALID_STATE")
    if any(source.repeats(reader.source) for reader in view.sources.readers.values()):
        detail = "This cluster has the same source already. To read its topics again, remove it first."
        raise Refused(detail, HTTPStatus.CONFLICT, "ALREADY_EXISTS")
    if not view.events.has_room:
        raise Refused("The cluster's disk is nearly full. Free some space first.", HTTPStatus.CONFLICT, "INVALID_STATE")
    with writing("sources"):
        return _describe(view.sources.add(source))


@route("DELETE", "sources/{source_id}")
def delete_source(request: _Request) -> None:
    """Remove a source.

    Its events and messages stay.
    """
    if request.name not in request.view.sources.readers:
        raise not_found(f"The view has no source {request.name[:100]!r}.")
    with writing("sources"):
        request.view.sources.delete(request.name)
