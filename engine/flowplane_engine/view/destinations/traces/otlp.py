"""Spans in OTLP's protocol buffers."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from google.protobuf.message import DecodeError
from opentelemetry.proto.collector.trace.v1 import trace_service_pb2 as service
from opentelemetry.proto.common.v1.common_pb2 import AnyValue, InstrumentationScope, KeyValue
from opentelemetry.proto.resource.v1.resource_pb2 import Resource
from opentelemetry.proto.trace.v1 import trace_pb2 as trace

from flowplane_engine import __version__

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.view.destinations.traces.spans import Attributes, Span

CONTENT_TYPE: Final = "application/x-protobuf"
_NANOSECONDS: Final = 1_000_000


def encode(spans: Sequence[Span], service_name: str) -> bytes:
    """Return a request's body."""
    scope = InstrumentationScope(name="flowplane-engine", version=__version__)
    resource_spans = trace.ResourceSpans(
        resource=Resource(attributes=_list_attributes({"service.name": service_name})),
        scope_spans=[trace.ScopeSpans(scope=scope, spans=map(_describe, spans))],
    )
    return service.ExportTraceServiceRequest(resource_spans=[resource_spans]).SerializeToString()


def count_rejected(response: bytes) -> int:
    """Return how many spans a successful response reports as rejected."""
    try:
        return service.ExportTraceServiceResponse.FromString(response).partial_success.rejected_spans
    except DecodeError:
        return 0


def _describe(span: Span) -> trace.Span:
    return trace.Span(
        trace_id=bytes.fromhex(span.trace_id),
        span_id=bytes.fromhex(span.id),
        parent_span_id=bytes.fromhex(span.parent_id),
        name=span.name,
        kind=trace.Span.SPAN_KIND_INTERNAL,
        start_time_unix_nano=span.started_at * _NANOSECONDS,
        end_time_unix_nano=span.ended_at * _NANOSECONDS,
        attributes=_list_attributes(span.attributes),
        events=[
            trace.Span.Event(time_unix_nano=time * _NANOSECONDS, name=name, attributes=_list_attributes(attributes))
            for time, name, attributes in span.events
        ],
        status=trace.Status(code=trace.Status.STATUS_CODE_ERROR, message=span.error) if span.error else None,
    )


def _list_attributes(attributes: Attributes) -> list[KeyValue]:
    return [
        KeyValue(key=key, value=AnyValue(string_value=value) if isinstance(value, str) else AnyValue(int_value=value))
        for key, value in attributes.items()
    ]
