"""Posts events singly or in batches, signed as alerts are."""

from __future__ import annotations

import hashlib
import time
from asyncio import sleep
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

from flowplane_engine.support.clock import read_wall_ms
from flowplane_engine.support.times import SECOND
from flowplane_engine.view.destinations.base.event_batches import BATCH_BYTES, EventBatches
from flowplane_engine.view.destinations.events.handshake import ORIGIN_HEADER, read_consent
from flowplane_engine.view.outbound.errors import RemoteFailed, TooLarge
from flowplane_engine.view.outbound.http_client import Response
from flowplane_engine.view.outbound.keep_alive import KeepAliveClient
from flowplane_engine.view.outbound.probes import Inconclusive
from flowplane_engine.view.outbound.rules import HttpRules, Outcome
from flowplane_shared.addresses import parse_url
from flowplane_shared.signatures import sign

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.view.destinations.base.cloud_events import Encoded
    from flowplane_engine.view.destinations.events.settings import EventsDestination

_RULES: Final = HttpRules()
_SINGLE: Final = {"content-type": "application/cloudevents+json; charset=utf-8"}
_BATCH: Final = {"content-type": "application/cloudevents-batch+json; charset=utf-8"}
_WITHOUT_OPTIONS: Final = (HTTPStatus.METHOD_NOT_ALLOWED, HTTPStatus.NOT_IMPLEMENTED)
# A gateway or a handler that knows only POST responds so too.
_UNCLEAR: Final = (400, 403, 404, 415, 422, 500)


class Receiver(EventBatches):
    """Any status from 200 to 299 confirms a request."""

    def __init__(self, source: str, settings: EventsDestination, secret: str, networks: Sequence[str]) -> None:
        self._is_single = settings.format == "single"
        super().__init__(source, 0 if self._is_single else BATCH_BYTES)
        self._target = parse_url(settings.url, allows_http=True)
        self._origin = settings.handshake_origin
        self._headers = settings.headers | ({ORIGIN_HEADER: self._origin} if self._origin else {})
        self._secret = secret
        self._http_client = KeepAliveClient(_RULES, networks, settings.ca_certificate)
        self._interval_seconds = self._next_at = 0.0

    async def probe(self) -> str:
        """Ask with OPTIONS, because a receiver would act on an invented event."""
        if self._origin:
            await self.prepare()
            return "The receiver allowed this origin in the handshake."
        status = (await self._ask()).status
        if _RULES.classify(status) is Outcome.ACCEPTED or status in _WITHOUT_OPTIONS:
            return "The receiver responds. The first event will show whether it accepts the format and the headers."
        if status in _UNCLEAR:
            raise Inconclusive(
                f"The receiver responded with {status} to OPTIONS, but may still take events. "
                "Check the URL’s path and the headers, and whether it needs a handshake."
            )
        raise RemoteFailed(self._explain(status))

    async def prepare(self) -> bool:
        """Get the receiver's consent, if the export asks for that."""
        if self._origin:
            self._interval_seconds = read_consent(await self._ask(), self._origin)
        return False

    async def close(self) -> None:
        """End the connection that single events share."""
        self._http_client.close()

    async def _ask(self) -> Response:
        self._http_client.close()
        return await self._http_client.send(self._target, self._headers, b"", "OPTIONS")

    async def _send_round(self, batches: list[list[Encoded]]) -> Sequence[RemoteFailed | TooLarge | None]:
        (batch,) = batches
        await sleep(self._next_at - time.monotonic())
        self._next_at = time.monotonic() + self._interval_seconds
        if self._is_single:
            body = batch[0].content
        else:
            body = b"[%b]" % b",".join(it.content for it in batch)
        # A receiver may drop a message whose id it knows, so only the same events may have it.
        message_id = f"msg_{hashlib.sha256(body).hexdigest()[:32]}"
        headers = self._headers | (_SINGLE if self._is_single else _BATCH)
        headers |= sign(self._secret, message_id, read_wall_ms() // SECOND, body)
        if self._is_single:
            send = self._http_client.post
        else:
            send = self._http_client.send
        response = await send(self._target, headers, body)
        if response.status == HTTPStatus.REQUEST_ENTITY_TOO_LARGE:
            return [TooLarge()]
        if _RULES.classify(response.status) is not Outcome.ACCEPTED:
            raise RemoteFailed(self._explain(response.status), retry_after_seconds=response.retry_after_seconds)
        return [None]

    def _explain(self, status: int) -> str:
        advice = ""
        if status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN):
            advice = " Check the export’s headers, and that the receiver has the signing secret."
        elif status in (HTTPStatus.BAD_REQUEST, HTTPStatus.UNSUPPORTED_MEDIA_TYPE) and not self._is_single:
            advice = " If it takes no batches, change the export’s format to single events."
        return f"{_RULES.describe_refusal(status)}{advice}"
