"""Control the testbed's processes, for faults that a proxy cannot inject. Only works inside Flowplane's own testbed."""

from __future__ import annotations

import json
import os
import signal
import threading
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from embedded.home import locate
from tools.testbed import build, control, simulated
from tools.testbed.plane import DEFAULT_NAME, Plane, load_plane, provide

API_SERVER = "kube-apiserver"


def plane() -> Plane:
    """Return the default control plane."""
    home = Path(os.environ["TESTBED_HOME"])
    found = load_plane(home / "planes" / DEFAULT_NAME, build.provide(locate().cache))
    assert found is not None, "`make chaos NAME=k8s` provides a testbed"
    return found


def compact() -> None:
    """Compact etcd's history, as the API server does every five minutes."""
    target = plane()
    revision = _call_etcd(target, "kv/range", {"key": "AA=="})["header"]["revision"]
    _call_etcd(target, "kv/compaction", {"revision": revision, "physical": True})


@contextmanager
def without_api_server() -> Iterator[None]:
    """Kill the API server for the duration of the block, then restart it."""
    target = plane()
    process = target.find_process(API_SERVER)
    assert process is not None
    os.kill(process.pid, signal.SIGKILL)
    timer = threading.Event()
    while target.find_process(API_SERVER) is not None:
        timer.wait(0.05)
    try:
        yield
    finally:
        control.start(target)


@contextmanager
def second_region() -> Iterator[Plane]:
    """Run a second control plane with its own simulated nodes."""
    first = plane()
    second = provide(first.folder.parent, first.programs, "second", "second.test")
    control.start(second)
    simulated.start(second, 1)
    try:
        yield second
    finally:
        second.remove()


def _call_etcd(target: Plane, endpoint: str, body: dict[str, Any]) -> Any:
    request = urllib.request.Request(
        f"http://127.0.0.1:{target.port(1)}/v3/{endpoint}",
        json.dumps(body).encode(),
        {"Content-Type": "application/json"},
    )
    with urllib.request.urlopen(request, timeout=10) as response:
        return json.load(response)
