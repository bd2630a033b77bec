"""Sends spans to a collector, and treats its responses as OTLP/HTTP prescribes."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.connectors.base.destination import Destination
from flowplane_engine.connectors.traces import otlp, zipkin
from flowplane_engine.connectors.traces.spans import Span
from flowplane_engine.outbound.addresses import parse_url
from flowplane_engine.outbound.errors import RemoteFailed
from flowplane_engine.outbound.rules import HttpRules, Outcome
from flowplane_engine.outbound.sender import Sender

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.connectors.traces.settings import TracesDestination

_FORMATS: Final = {"otlp": otlp, "zipkin": zipkin}
_RULES: Final = HttpRules("collector", max_response_bytes=64 * 1024, deferring=(429, 502, 503, 504))


class Collector(Destination[Span]):
    """No sentence quotes a response, which may quote a span."""

    def __init__(self, settings: TracesDestination, networks: Sequence[str]) -> None:
        self._format = _FORMATS[settings.format]
        self._service_name = settings.service_name
        self._target = parse_url(settings.url, allows_http=True)
        self._headers = {**settings.headers, "content-type": self._format.CONTENT_TYPE}
        self._sender = Sender(_RULES, networks, settings.ca_certificate)

    async def send(self, records: Sequence[Span]) -> int:
        """Send the spans, and return how many were rejected."""
        body = self._format.encode(records, self._service_name)
        response = await self._sender.send(self._target, self._headers, body)
        outcome = _RULES.classify(response.status)
        answered = f"The collector answered with status {response.status}"
        if outcome is Outcome.ACCEPTED:
            self.rejection = "The collector rejected some spans. They were left out, and its own log may say why."
            return min(max(int(self._format.count_rejected(response.body)), 0), len(records))
        if outcome is Outcome.REDIRECTED:
            raise RemoteFailed(f"{answered}, a redirect. Create the export with the address that it leads to.")
        if outcome is Outcome.DEFERRED:
            raise RemoteFailed(
                f"{answered}. The spans will be sent again.", retry_after_seconds=response.retry_after_seconds
            )
        self.rejection = f"{answered}, so these spans were left out. Check the export’s URL, format and headers."
        return len(records)
