"""Posts batches of events, signed as alerts are."""

from __future__ import annotations

import hashlib
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

from flowplane_engine.connectors.base.destination import ExportFailed
from flowplane_engine.connectors.base.event_batches import Sender, TooLarge
from flowplane_engine.outbound.addresses import parse_url
from flowplane_engine.outbound.sender import HttpsClient, NoResponse, describe_refusal
from flowplane_engine.outbound.signatures import sign
from flowplane_engine.support.clock import read_wall_ms
from flowplane_engine.support.times import SECOND

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.connectors.base.cloud_events import Encoded
    from flowplane_engine.connectors.events.settings import EventsDestination

_TIMEOUT_SECONDS: Final = 30.0
_CONTENT_TYPE: Final = {"content-type": "application/cloudevents-batch+json; charset=utf-8"}


class WebhookSender(Sender):
    """Any status from 200 to 299 confirms a batch."""

    def __init__(self, source: str, settings: EventsDestination, secret: str, networks: Sequence[str]) -> None:
        super().__init__(source)
        self._target = parse_url(settings.url, allows_http=True)
        self._secret = secret
        self._client = HttpsClient(networks, "receiver", _TIMEOUT_SECONDS, authority=settings.ca_certificate)

    async def _send_batch(self, batch: list[Encoded]) -> None:
        body = b"[%b]" % b",".join(it.content for it in batch)
        # A receiver may drop a message whose id it knows, so only the same events may have it.
        message_id = f"msg_{hashlib.sha256(body).hexdigest()[:32]}"
        headers = _CONTENT_TYPE | sign(self._secret, message_id, read_wall_ms() // SECOND, body)
        try:
            status, _ = await self._client.request("POST", self._target, headers, body)
        except NoResponse as error:
            raise ExportFailed(str(error)) from None
        if status == HTTPStatus.REQUEST_ENTITY_TOO_LARGE:
            raise TooLarge
        if refusal := describe_refusal(status):
            raise ExportFailed(refusal)
