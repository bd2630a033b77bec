"""Lists, creates and deletes sources."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Final, Literal

from flowplane_engine.connectors.kafka.settings import KafkaSettings, clean_topic
from flowplane_engine.contract.requests import Input, Refused, Scope
from flowplane_engine.queries.request import not_found, writing
from flowplane_engine.sources.source import MessageRule, Source
from flowplane_engine.sources.sources import MAX_SOURCES
from flowplane_engine.support.times import to_datetime

if TYPE_CHECKING:
    from flowplane_engine.contract.requests import Json
    from flowplane_engine.queries.request import Routes, ViewRequest
    from flowplane_engine.sources.reader import Reader
    from flowplane_engine.view.app import View

_MAX_TOPICS: Final = 20


class _NewSource(Input, kw_only=True):
    kind: Literal["events", "messages"]
    kafka: KafkaSettings
    topics: list[str] | str
    start: Literal["earliest", "latest"] | None = None
    message: MessageRule | None = None


def _describe(reader: Reader) -> Json:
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
    if not 0 < len(topics) <= _MAX_TOPICS:
        raise ValueError(f"Give 1 to {_MAX_TOPICS} topics.")
    return topics


def _make_source(body: _NewSource, view: View) -> Source:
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


def _list_sources(request: ViewRequest) -> Json:
    request.read_query(Input)
    items = [_describe(reader) for reader in request.view.sources.readers.values()]
    return {"items": items, "total": len(items)}


def _create_source(request: ViewRequest) -> Json:
    body, view = request.read_body(_NewSource), request.view
    request.require(Scope.READ)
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


def _delete_source(request: ViewRequest) -> Json:
    request.read_body(Input)
    if request.name not in request.view.sources.readers:
        raise not_found(f"The view has no source {request.name[:100]!r}.")
    with writing("sources"):
        request.view.sources.delete(request.name)
    return {}


ROUTES: Final[Routes] = {
    "GET sources": _list_sources,
    "POST sources": _create_source,
    "DELETE sources/{}": _delete_source,
}
