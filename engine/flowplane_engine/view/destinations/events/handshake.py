"""The sender's side of the abuse protection in CloudEvents' specification of webhooks."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

from flowplane_engine.view.outbound.errors import RemoteFailed

if TYPE_CHECKING:
    from flowplane_engine.view.outbound.http_client import Response

ORIGIN_HEADER: Final = "webhook-request-origin"


def read_consent(response: Response, origin: str) -> float:
    """Return the seconds between requests that a response to OPTIONS allows. Raises `RemoteFailed`.

    Only the headers count, because many servers respond with 200 to any such request.
    """
    if response.headers.get(b"webhook-allowed-origin", b"").lower() not in (b"*", origin.encode()):
        raise RemoteFailed(
            f"The receiver responded to the handshake with {response.status}, and did not allow this origin. "
            "Allow it there, or remove the export’s handshake origin.",
            retry_after_seconds=response.retry_after_seconds,
        )
    per_minute = response.headers.get(b"webhook-allowed-rate", b"*")
    if re.fullmatch(b"[1-9][0-9]{0,8}", per_minute):
        return 60 / int(per_minute)
    return 0
