"""When a request to the store is repeated. All of the engine's clients of the store follow this."""

from __future__ import annotations

import random
import re
from http import HTTPStatus
from typing import Final, NamedTuple

from flowplane_engine.node.backup.contents import Reason, TransferFailed
from flowplane_shared.retry_after import read_retry_after

# The status does not tell: S3 sends RequestTimeout with 400, and any error of a multipart upload's last step with 200.
_BUSY: Final = re.compile(rb"<Code>(SlowDown|RequestTimeout|Throttling|RequestLimitExceeded|TooManyRequests)")
_FIRST_PAUSE_SECONDS: Final = 0.5
# A store that is down is reported sooner than one that throttles requests.
_ATTEMPTS_WHILE_DOWN: Final = 4


class RetryRule(NamedTuple):
    """How long a client keeps trying."""

    attempts: int
    max_pause_seconds: float

    def find_pause(self, attempt: int, status: int, retry_after: str, body: bytes) -> float | None:
        """Return the seconds until the next attempt, or None if this response is final.

        Raises:
            TransferFailed: no attempt is left, or the store asks for too long a pause.
        """
        asked = read_retry_after(retry_after)
        is_down = status in (500, 502, 503, 504) or b"<Code>InternalError<" in body
        is_busy = status in (HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.TOO_MANY_REQUESTS) or _BUSY.search(body)
        if is_busy or (is_down and asked):
            if attempt >= self.attempts or asked > self.max_pause_seconds:
                raise TransferFailed(Reason.STORE_BUSY)
        elif not is_down:
            return None
        elif attempt >= min(self.attempts, _ATTEMPTS_WHILE_DOWN):
            raise TransferFailed(Reason.STORE_UNREACHABLE)
        # Parallel requests that were throttled together must not return together.
        return max(asked, _FIRST_PAUSE_SECONDS * 2.0 ** (attempt - 1) * random.uniform(0.5, 1))  # noqa: S311


TRANSFER_RETRIES: Final = RetryRule(attempts=6, max_pause_seconds=60)
# The owner lookup gives up on the store soon, because a replaced node must go on to ask the control plane.
LOOKUP_RETRIES: Final = RetryRule(attempts=3, max_pause_seconds=1)
