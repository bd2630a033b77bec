"""Flowplane's own traces, of requests, tasks and reconciliations. Like log lines, they carry ids but no payload.

They neither continue a caller's trace nor pass theirs on, because a caller's trace may be that of an instance. The
tracer is not OpenTelemetry's global one, so no library can add spans with URLs or statements.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from opentelemetry.trace import NoOpTracer, Span, SpanKind, StatusCode, Tracer

from common import __version__

# A process that exits waits this long for a collector that is away.
_TIMEOUT_SECONDS = 3

_tracer: Tracer = NoOpTracer()


def send_to(url: str, *, percent: int) -> None:
    """Send this share of the traces to a collector's OTLP/HTTP address, from a background thread."""
    # These take a tenth of a second to load.
    from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter  # noqa: PLC0415
    from opentelemetry.sdk.resources import Resource  # noqa: PLC0415
    from opentelemetry.sdk.trace import TracerProvider, export, sampling  # noqa: PLC0415

    global _tracer  # noqa: PLW0603
    resource = Resource.create({"service.name": "flowplane", "service.version": __version__})
    provider = TracerProvider(sampling.ParentBasedTraceIdRatio(percent / 100), resource)
    exporter = OTLPSpanExporter(url.removesuffix("/v1/traces") + "/v1/traces", timeout=_TIMEOUT_SECONDS)
    provider.add_span_processor(export.BatchSpanProcessor(exporter))
    _tracer = provider.get_tracer("flowplane")


@contextmanager
def traced(name: str, kind: SpanKind = SpanKind.INTERNAL) -> Iterator[Span]:
    """Record the block as a span. Of an error it keeps the type, because the message may quote workflow state."""
    with _tracer.start_as_current_span(name, kind=kind, record_exception=False, set_status_on_exception=False) as span:
        try:
            yield span
        except Exception as error:
            mark_failed(span, type(error).__name__)
            raise


def mark_failed(span: Span, code: str) -> None:
    """Note an error by a word that Flowplane has chosen."""
    span.set_status(StatusCode.ERROR)
    span.set_attribute("error.type", code)
