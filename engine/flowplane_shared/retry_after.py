"""After a failure, a client waits for its own backoff or for the header Retry-After, whichever is longer."""

from __future__ import annotations

import re
import time
from contextlib import suppress
from datetime import UTC
from email.utils import parsedate_to_datetime
from typing import Final

# A wrong header must not stop a queue for days.
_MAX_SECONDS: Final = 600.0


def read_retry_after(text: str) -> float:
    """Return the seconds that the header asks for, by a number or a date. Anything else gives 0."""
    seconds = 0.0
    with suppress(ValueError, OverflowError):
        if re.fullmatch(r"[0-9]+(\.[0-9]+)?", text.strip()):
            seconds = float(text)
        else:
            date = parsedate_to_datetime(text)
            seconds = date.replace(tzinfo=date.tzinfo or UTC).timestamp() - time.time()
    return min(max(seconds, 0), _MAX_SECONDS)
