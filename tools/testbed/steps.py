"""Progress output, polling, and settings that save CPU time."""

from __future__ import annotations

import contextlib
import time
from functools import partial
from typing import TYPE_CHECKING

from embedded.errors import SetupError
from tools import waiting

if TYPE_CHECKING:
    from collections.abc import Iterator

# Most polls start kubectl, which takes CPU time from the component that is starting.
POLL_SECONDS = 0.4
# Tests give Go programs small heaps and little parallel work, so Go's defaults waste CPU time on garbage collection
# and on waking threads. A benchmark with thousands of namespaces needs the defaults.
FRUGAL_GO = {"GOGC": "300", "GOMAXPROCS": "1"}


@contextlib.contextmanager
def step(description: str) -> Iterator[None]:
    """Print the description and the elapsed time when the block completes."""
    started = time.monotonic()
    yield
    print(f"{time.monotonic() - started:7.1f} s  {description}", flush=True)


wait_until = partial(waiting.wait_until, every=POLL_SECONDS, error=SetupError)
