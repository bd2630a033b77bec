"""Sends spans to a collector, and treats its responses as OTLP/HTTP prescribes."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Final

from flowplane_engine.view.destinations.base.destination import Destination
from flowplane_engine.view.destinations.traces import otlp, zipkin
from flowplane_engine.view.destinations.traces.spans import Span
from flowplane_engine.view.outbound.errors import RemoteFailed
from flowplane_engine.view.outbound.http_client import HttpClient, Response
from flowplane_engine.view.outbound.probes import Inconclusive
from flowplane_engine.view.outbound.rules import HttpRules, Outcome

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.view.destinations.traces.settings import TracesDestination

_FORMATS: Final = {"otlp": otlp, "zipkin": zipkin}
# OTLP drops spans on these too, but a corrected key or URL would deliver them.
_CORRECTABLE: Final = (401, 403, 404)
_RULES: Final = HttpRules("collector", max_response_bytes=64 * 1024, deferring=(*_CORRECTABLE, 429, 502, 503, 504))


class Collector(Destination[Span]):
    """No sentence quotes a response, which may quote a span."""

    def __init__(self, settings: TracesDestination, networks: Sequence[str]) -> None:
        self._format = _FORMATS[settings.format]
        self._service_name = settings.service_name
        self._targets = settings.list_targets()
        self._headers = {**settings.headers, "content-type": self._format.CONTENT_TYPE}
        self._http_client = HttpClient(_RULES, networks, settings.ca_certificate)

    def is_failure(self, rejected: int, count: int) -> bool:
        """Any span that is left out breaks a trace."""
        return rejected > 0

    async def probe(self) -> str:
        """Send a request without spans."""
        response = await self._post([])
        if response.status == HTTPStatus.BAD_REQUEST:
            raise Inconclusive("The collector responded with 400 to a request without spans. Check the format.")
        if refusal := _RULES.describe_refusal(response.status):
            is_rejected = _RULES.classify(response.status) is Outcome.REJECTED
            raise RemoteFailed(refusal + " Spans are lost until you correct the URL, format or headers." * is_rejected)
        return "The collector accepted a request without spans."

    async def send(self, records: Sequence[Span]) -> int:
        """Send the spans, and return how many were rejected."""
        response = await self._post(records)
        outcome = _RULES.classify(response.status)
        answered = f"The collector answered with status {response.status}"
        if outcome is Outcome.ACCEPTED:
            self.rejection = "The collector rejected some spans. They were left out, and its own log may say why."
            return min(max(int(self._format.count_rejected(response.body)), 0), len(records))
        if outcome is Outcome.REDIRECTED:
            raise RemoteFailed(f"{answered}, a redirect. Give the export the address that it leads to.")
        if outcome is Outcome.DEFERRED:
            advice = " Check the export’s URL and headers." * (response.status in _CORRECTABLE)
            raise RemoteFailed(
                f"{answered}. The spans will be sent again.{advice}", retry_after_seconds=response.retry_after_seconds
            )
        self.rejection = f"{answered}, so these spans were left out. Check the export’s URL, format and headers."
        return len(records)

    async def _post(self, spans: Sequence[Span]) -> Response:
        body = self._format.encode(spans, self._service_name)
        for target in self._targets:
            response = await self._http_client.send(target, self._headers, body)
            if response.status not in (HTTPStatus.NOT_FOUND, HTTPStatus.METHOD_NOT_ALLOWED):
                break
        if _RULES.classify(response.status) is Outcome.ACCEPTED:
            # A backend's user interface may respond with its page to any request.
            if response.body.lstrip().lower().startswith((b"<!doctype html", b"<html")):
                raise RemoteFailed("The URL leads to a web page, not to a collector. Check its port and path.")
            self._targets.sort(key=lambda it: it != target)
        return response
