"""Lets SIGTERM end a benchmark with an exception, which stops its servers on the way out."""

from __future__ import annotations

import asyncio
import signal


def interrupt_at_sigterm() -> None:
    """Raise `KeyboardInterrupt` in the main thread when SIGTERM arrives."""
    signal.signal(signal.SIGTERM, _handle_sigterm)


def _handle_sigterm(*_: object) -> None:
    try:
        loop = asyncio.get_running_loop()
    except RuntimeError:
        raise KeyboardInterrupt from None
    # Inside a connection's callback, uvloop would take the exception for that connection's failure, and go on.
    loop.call_soon_threadsafe(_interrupt)


def _interrupt() -> None:
    raise KeyboardInterrupt
