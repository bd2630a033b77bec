"""A real web process on the test's database."""

from __future__ import annotations

import os
import subprocess
import sys
from contextlib import contextmanager
from urllib.parse import urlsplit


@contextmanager
def running_web(url, **variables):
    """Serve this loopback address, with settings that are named without their prefix."""
    env = os.environ | {f"FLOWPLANE_{name}": value for name, value in (variables | {"PUBLIC_URL": url}).items()}
    server = [sys.executable, "-m", "hypercorn", "--config", "python:config.hypercorn", "config.asgi:application"]
    bind = f"127.0.0.1:{urlsplit(url).port}"
    with subprocess.Popen([*server, "--bind", bind], env=env, stderr=subprocess.PIPE) as process:
        try:
            assert any(b"Running on" in line for line in process.stderr)
            yield url
        finally:
            process.terminate()
