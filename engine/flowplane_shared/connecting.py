"""Connects to whichever of a host's addresses responds, so that silent ones do not use up a deadline (RFC 8305).

The standard library and urllib3 try one address after another, and give each the whole timeout.
"""

from __future__ import annotations

import socket
import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, wait
from typing import Any

from flowplane_shared.addresses import HEAD_START_SECONDS, Target, alternate_families

_DEFAULT_SECONDS = 60


def race_addresses_in(*modules: Any) -> None:
    """Make the function `create_connection` of these modules try a host's addresses side by side, in this process.

    Libraries offer no option for it, and many build their own clients. Nearly all connect through this function of
    `socket` or of `urllib3.util.connection`, so a new client needs no code of its own.
    """
    for module in modules:
        if not isinstance(module.create_connection, _RacingConnector):
            module.create_connection = _RacingConnector(module.create_connection)


class _RacingConnector:
    """Calls the original function once for each address, so that its options and its errors stay the same."""

    def __init__(self, create_connection: Callable[..., socket.socket]) -> None:
        self._create_connection = create_connection

    def __call__(self, address: tuple[str, int], *arguments: Any, **options: Any) -> socket.socket:
        host, port = address

        def connect(name: str) -> socket.socket:
            return self._create_connection((name, port), *arguments, **options)

        if not host or Target(host.strip("[]"), port, "").is_address:
            return connect(host)
        try:
            found = socket.getaddrinfo(host, port, socket.AF_UNSPEC, socket.SOCK_STREAM)
        except UnicodeError:
            # Each library has its own error for a malformed name.
            return connect(host)
        timeout = arguments[0] if arguments else options.get("timeout")
        # Libraries pass None or a marker of their own if a caller has set no timeout.
        seconds = timeout if isinstance(timeout, int | float) else _DEFAULT_SECONDS
        addresses = alternate_families(str(entry[4][0]) for entry in found)
        return connect_first(addresses, connect, socket.socket.close, seconds)


def connect_first[Connection](
    addresses: Sequence[str],
    connect: Callable[[str], Connection],
    close: Callable[[Connection], None],
    seconds: float,
) -> Connection:
    """Return the first connection that is made, and close any other. `connect` must have a timeout of its own.

    Raises the last address's error if all fail, and `TimeoutError` after the `seconds`.
    """
    if len(addresses) == 1:
        return connect(addresses[0])
    deadline = time.monotonic() + seconds
    # Even the last address gets half of the time.
    head_start_seconds = min(HEAD_START_SECONDS, seconds / 2 / len(addresses))
    waiting = list(addresses)
    attempts: list[Future[Connection]] = []

    def discard(attempt: Future[Connection]) -> None:
        if not attempt.exception():
            close(attempt.result())

    try:
        while True:
            running = [it for it in attempts if not it.done()]
            if winner := next((it for it in attempts if it not in running and not it.exception()), None):
                attempts.remove(winner)
                return winner.result()
            if waiting:
                attempts.append(_begin(connect, waiting.pop(0)))
                running.append(attempts[-1])
            elif not running:
                return attempts[-1].result()
            if (seconds_left := deadline - time.monotonic()) <= 0:
                raise TimeoutError("timed out")
            wait(running, head_start_seconds if waiting else seconds_left, FIRST_COMPLETED)
    finally:
        for attempt in attempts:
            attempt.add_done_callback(discard)


def _begin[Connection](connect: Callable[[str], Connection], address: str) -> Future[Connection]:
    attempt: Future[Connection] = Future()

    def run() -> None:
        try:
            attempt.set_result(connect(address))
        except Exception as error:  # noqa: BLE001 - the waiting thread raises it
            attempt.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return attempt
