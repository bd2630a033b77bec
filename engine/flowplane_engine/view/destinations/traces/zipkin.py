"""Spans in Zipkin's JSON, version 2."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

import msgspec

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.view.destinations.traces.spans import Span, SpanEvent

CONTENT_TYPE: Final = "application/json"
_MICROSECONDS: Final = 1000


def encode(spans: Sequence[Span], service_name: str) -> bytes:
    """Return a request's body."""
    return msgspec.json.encode([_describe(span, service_name) for span in spans])


def count_rejected(_response: bytes) -> int:
    """Return 0, because Zipkin takes all spans of a request or none."""
    return 0


def _describe(span: Span, service_name: str) -> dict[str, Any]:
    tags = {name: str(value) for name, value in span.attributes.items()}
    return {
        "traceId": span.trace_id,
        "id": span.id,
        **({"parentId": span.parent_id} if span.parent_id else {}),
        "name": span.name,
        "timestamp": span.started_at * _MICROSECONDS,
        # With 0, the span would count as unfinished.
        "duration": max((span.ended_at - span.started_at) * _MICROSECONDS, 1),
        "localEndpoint": {"serviceName": service_name},
        "tags": {**tags, "error": span.error} if span.error else tags,
        "annotations": [{"timestamp": it.time * _MICROSECONDS, "value": _annotate(it)} for it in span.events],
    }


def _annotate(event: SpanEvent) -> str:
    return " ".join([event.name, *(f"{name}={value}" for name, value in event.attributes.items())])
