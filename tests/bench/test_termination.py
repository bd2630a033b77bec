"""SIGTERM ends a benchmark, wherever it arrives."""

import asyncio
import signal
from contextlib import suppress

import pytest
import uvloop

from tools.bench.support.termination import interrupt_at_sigterm


@pytest.fixture(autouse=True)
def handler():
    before = signal.getsignal(signal.SIGTERM)
    interrupt_at_sigterm()
    yield
    signal.signal(signal.SIGTERM, before)


def test_it_ends_a_run_without_an_event_loop():
    with pytest.raises(KeyboardInterrupt):
        signal.raise_signal(signal.SIGTERM)


def test_it_ends_an_event_loop_whose_callback_swallows_exceptions():
    async def work():
        with suppress(KeyboardInterrupt):
            signal.raise_signal(signal.SIGTERM)
        await asyncio.sleep(5)

    with pytest.raises(KeyboardInterrupt):
        uvloop.run(work())
