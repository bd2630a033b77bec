"""Connects to whichever of several equal servers responds, so that silent ones do not use up a deadline (RFC 8305)."""

from __future__ import annotations

import asyncio
import socket
from functools import partial
from typing import TYPE_CHECKING, Any

from flowplane_shared.addresses import HEAD_START_SECONDS, Target, alternate_families

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine, Sequence


async def open_stream(host: str, port: int) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Connect to a server that the operator has named, whatever its addresses are. Raises `OSError`.

    asyncio has an option for trying them side by side, but uvloop lacks it.
    """
    addresses = [host]
    if not Target(host, port, "").is_address:
        found = await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM)
        addresses = alternate_families(str(entry[4][0]) for entry in found)
    connect = partial(asyncio.open_connection, port=port)
    return await connect_first(addresses, connect, lambda streams: streams[1].transport.abort())


async def connect_first[Server, Connection](
    servers: Sequence[Server],
    connect: Callable[[Server], Coroutine[Any, Any, Connection]],
    close: Callable[[Connection], None],
) -> Connection:
    """Return the first connection that is made, and close any other. Raises the last server's error if all fail.

    An attempt begins when the one before it has failed, or has had its head start.
    """
    waiting = list(servers)
    attempts: list[asyncio.Task[Connection]] = []
    try:
        while True:
            if waiting:
                attempts.append(asyncio.create_task(connect(waiting.pop(0))))
            running = [it for it in attempts if not it.done()]
            if not running:
                return attempts[-1].result()
            seconds = HEAD_START_SECONDS if waiting else None
            await asyncio.wait(running, timeout=seconds, return_when=asyncio.FIRST_COMPLETED)
            if winner := next((it for it in attempts if it.done() and not it.exception()), None):
                attempts.remove(winner)
                return winner.result()
    finally:
        for attempt in attempts:
            attempt.cancel()
            attempt.add_done_callback(partial(_discard, close))


def _discard[Connection](close: Callable[[Connection], None], attempt: asyncio.Task[Connection]) -> None:
    if not attempt.cancelled() and not attempt.exception():
        close(attempt.result())
