"""Posts batches of events, signed as alerts are."""

from __future__ import annotations

import hashlib
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

from flowplane_engine.connectors.base.event_batches import EventBatches
from flowplane_engine.outbound.addresses import parse_url
from flowplane_engine.outbound.errors import RemoteFailed, TooLarge
from flowplane_engine.outbound.rules import HttpRules
from flowplane_engine.outbound.sender import Sender
from flowplane_engine.outbound.signatures import sign
from flowplane_engine.support.clock import read_wall_ms
from flowplane_engine.support.times import SECOND

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.connectors.base.cloud_events import Encoded

_RULES: Final = HttpRules()
_CONTENT_TYPE: Final = {"content-type": "application/cloudevents-batch+json; charset=utf-8"}


class Receiver(EventBatches):
    """Any status from 200 to 299 confirms a batch."""

    def __init__(self, source: str, url: str, authority: str, secret: str, networks: Sequence[str]) -> None:
        super().__init__(source)
        self._target = parse_url(url, allows_http=True)
        self._secret = secret
        self._sender = Sender(_RULES, networks, authority)

    async def _send_batch(self, batch: list[Encoded]) -> None:
        body = b"[%b]" % b",".join(it.content for it in batch)
        # A receiver may drop a message whose id it knows, so only the same events may have it.
        message_id = f"msg_{hashlib.sha256(body).hexdigest()[:32]}"
        headers = _CONTENT_TYPE | sign(self._secret, message_id, read_wall_ms() // SECOND, body)
        status = (await self._sender.send(self._target, headers, body)).status
        if status == HTTPStatus.REQUEST_ENTITY_TOO_LARGE:
            raise TooLarge
        if refusal := _RULES.describe_refusal(status):
            raise RemoteFailed(refusal)
