"""Asks for topics with their ids, which tell one that was created again. aiokafka lacks this version of the request."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from aiokafka.protocol.api import RequestStruct, Response
from aiokafka.protocol.metadata import MetadataRequest
from aiokafka.protocol.types import Boolean, CompactArray, CompactString, Int16, Int32, Int64, Schema

if TYPE_CHECKING:
    from collections.abc import Iterator

# Kafka has it from 2.8 on.
_VERSION: Final = 10
_TEXT: Final = CompactString("utf-8")
_NODES: Final = CompactArray(Int32)


def _schema(**fields: object) -> Any:
    return Schema(*fields.items(), tagged_fields=())


def _list_of(**fields: object) -> Any:
    return CompactArray(_schema(**fields))


class _Response(Response):  # type: ignore[misc]
    API_KEY = MetadataRequest.API_KEY
    API_VERSION = _VERSION
    SCHEMA = _schema(
        throttle_time_ms=Int32,
        brokers=_list_of(node=Int32, host=_TEXT, port=Int32, rack=_TEXT),
        cluster_id=_TEXT,
        controller_id=Int32,
        topics=_list_of(
            code=Int16,
            name=_TEXT,
            id_high=Int64,
            id_low=Int64,
            is_internal=Boolean,
            partitions=_list_of(
                code=Int16, number=Int32, leader=Int32, epoch=Int32, replicas=_NODES, in_sync=_NODES, offline=_NODES
            ),
            operations=Int32,
        ),
        operations=Int32,
    )


class _Request(RequestStruct):  # type: ignore[misc]
    API_KEY = MetadataRequest.API_KEY
    API_VERSION = _VERSION
    RESPONSE_TYPE = _Response
    SCHEMA = _schema(
        topics=_list_of(id_high=Int64, id_low=Int64, name=_TEXT),
        may_create=Boolean,
        with_cluster_operations=Boolean,
        with_topic_operations=Boolean,
    )


class TopicsRequest:
    """Stands in for aiokafka's request, and falls back to it for a broker without ids."""

    def __init__(self, topics: list[str], *, may_create: bool) -> None:
        self._topics = topics
        self._may_create = may_create

    def prepare(self, versions: dict[int, tuple[int, int]]) -> Any:
        """Return the request for a broker that speaks these versions."""
        lowest, highest = versions.get(MetadataRequest.API_KEY, (0, 0))
        if lowest <= _VERSION <= highest:
            return _Request([(0, 0, topic) for topic in self._topics], self._may_create, False, False)
        return MetadataRequest(self._topics, self._may_create).prepare(versions)


def read_topics(response: Any) -> Iterator[tuple[int, str, str, list[Any]]]:
    """Yield each topic's error code, its name, its id or "", and its partitions."""
    for code, name, *others in response.topics:
        if isinstance(response, _Response):
            high, low, _, partitions, *_ = others
            yield code, name, f"{high}:{low}" if high or low else "", partitions
        else:
            yield code, name, "", others[-1]
