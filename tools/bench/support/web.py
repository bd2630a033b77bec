"""The real web process on a test bench, and its database."""

from __future__ import annotations

import http.client
import re
import subprocess
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from http import HTTPStatus
from typing import Any

import psycopg

from embedded.database import SUPERUSER
from embedded.environment import ServerPorts
from embedded.errors import SetupError
from embedded.processes import stop_session
from embedded.setup import CHECKOUT
from embedded.supervision import HYPERCORN
from tools.scratch import free_port
from tools.testbench import Testbench

READY_SECONDS = 60.0
LOGGED_STATEMENT = re.compile(r"LOG:  (?:statement|execute [^:]*): (.*)")


@contextmanager
def web_process(bench: Testbench, settings: Mapping[str, str]) -> Iterator[int]:
    """Start the web process as `embedded.supervision` does, but without TLS. Yield its port."""
    port = free_port()
    argv = [*HYPERCORN, "--graceful-timeout", "5", "--bind", f"127.0.0.1:{port}", "config.asgi:application"]
    with (bench.home.logs / "web.log").open("wb") as log:
        child = subprocess.Popen(
            argv,
            cwd=CHECKOUT,
            env={**bench.environment("app", ports=ServerPorts(plain=port)), **settings},
            stdout=log,
            stderr=subprocess.STDOUT,
            start_new_session=True,
        )
        try:
            _wait_until_served(child, port)
            yield port
        finally:
            stop_session(child)


def _wait_until_served(child: subprocess.Popen[bytes], port: int) -> None:
    deadline = time.monotonic() + READY_SECONDS
    while child.poll() is None and time.monotonic() < deadline:
        connection = http.client.HTTPConnection("localhost", port, timeout=5)
        try:
            connection.request("GET", "/healthz")
            if connection.getresponse().status == HTTPStatus.OK:
                return
        except OSError:
            time.sleep(0.1)
        finally:
            connection.close()
    raise SetupError("The web process did not start.")


def superuser(bench: Testbench) -> psycopg.Connection[tuple[Any, ...]]:
    """Connect to the test bench's database."""
    return psycopg.connect(f"host={bench.home.postgres} user={SUPERUSER} dbname=flowplane")
