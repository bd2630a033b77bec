"""Sends spans to a collector, and treats its responses as OTLP/HTTP prescribes."""

from __future__ import annotations

import time
from asyncio import sleep
from contextlib import suppress
from email.utils import parsedate_to_datetime
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

from flowplane_engine.connectors.base.destination import Destination, ExportFailed
from flowplane_engine.connectors.traces import otlp, zipkin
from flowplane_engine.connectors.traces.spans import Span
from flowplane_engine.outbound.addresses import parse_url
from flowplane_engine.outbound.sender import HttpsClient, NoResponse

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.connectors.traces.settings import TracesDestination

_FORMATS: Final = {"otlp": otlp, "zipkin": zipkin}
_TIMEOUT_SECONDS: Final = 30.0
_MAX_RESPONSE_BYTES: Final = 64 * 1024
_MAX_PAUSE_SECONDS: Final = 600.0
_RETRIED: Final = frozenset(
    {HTTPStatus.TOO_MANY_REQUESTS, HTTPStatus.BAD_GATEWAY, HTTPStatus.SERVICE_UNAVAILABLE, HTTPStatus.GATEWAY_TIMEOUT}
)


class Collector(Destination[Span]):
    """No sentence quotes a response, which may quote a span."""

    def __init__(self, settings: TracesDestination, networks: Sequence[str]) -> None:
        self._format = _FORMATS[settings.format]
        self._service_name = settings.service_name
        self._target = parse_url(settings.url, allows_http=True)
        self._headers = {**settings.headers, "content-type": self._format.CONTENT_TYPE}
        self._client = HttpsClient(networks, "collector", _TIMEOUT_SECONDS, authority=settings.ca_certificate)
        self._paused_until = 0.0

    async def send(self, records: Sequence[Span]) -> int:
        """Wait first as long as the last response has asked for."""
        await sleep(self._paused_until - time.monotonic())
        body = self._format.encode(records, self._service_name)
        try:
            response = await self._client.exchange("POST", self._target, self._headers, body, _MAX_RESPONSE_BYTES)
        except NoResponse as error:
            raise ExportFailed(str(error)) from None
        answered = f"The collector answered with status {response.status}"
        if response.status < HTTPStatus.MULTIPLE_CHOICES:
            self.rejection = "The collector rejected some spans. They were left out, and its own log may say why."
            return min(max(int(self._format.count_rejected(response.body)), 0), len(records))
        if response.status < HTTPStatus.BAD_REQUEST:
            raise ExportFailed(f"{answered}, a redirect. Create the export with the address that it leads to.")
        if response.status in _RETRIED:
            self._paused_until = time.monotonic() + _read_pause(response.headers.get(b"retry-after", b""))
            raise ExportFailed(f"{answered}. The spans will be sent again.")
        self.rejection = f"{answered}, so these spans were left out. Check the export’s URL, format and headers."
        return len(records)


def _read_pause(retry_after: bytes) -> float:
    """Return the seconds that a header Retry-After asks for, by a number or a date."""
    seconds = 0.0
    with suppress(ValueError, OverflowError):
        text = retry_after.decode()
        seconds = float(text) if text.isdigit() else parsedate_to_datetime(text).timestamp() - time.time()
    return min(max(seconds, 0), _MAX_PAUSE_SECONDS)
