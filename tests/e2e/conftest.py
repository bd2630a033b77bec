"""Fixtures that run the whole product with real servers and engines in a temporary state directory."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

import pytest

from embedded.installing.engine import provide_engine
from embedded.machine import running
from tests.collector import collecting
from tests.e2e.stack import Stack, temporary_machine
from tests.engine_releases import BROKEN_RELEASE, LATER_RELEASE
from tools.scratch import temporary_folder


@contextlib.contextmanager
def later_releases(machine):
    """Install the same engine as `LATER_RELEASE`, and as `BROKEN_RELEASE` a program that exits immediately."""
    with temporary_folder() as folder, pytest.MonkeyPatch.context() as patch:
        broken = folder / BROKEN_RELEASE
        broken.mkdir()
        broken.chmod(0o755)
        (broken / "flowplane-engine").symlink_to("/bin/false")
        later = provide_engine(machine.home.cache, version=LATER_RELEASE)
        patch.setenv("FLOWPLANE_ENGINE_RELEASES", f"{later},{broken}")
        yield


@pytest.fixture(scope="package")
def collector():
    """Receive the traces of the stack's own processes."""
    with collecting() as collector, pytest.MonkeyPatch.context() as patch:
        patch.setenv("FLOWPLANE_TRACES_URL", collector.url)
        yield collector


@pytest.fixture(scope="package")
def stack(collector) -> Iterator[Stack]:
    """Run PostgreSQL, Redis, web, worker, clock and watch under the supervisor. Teardown also stops the engines."""
    with (
        temporary_machine() as machine,
        later_releases(machine),
        running(machine, lambda _title: contextlib.nullcontext()) as supervisor,
    ):
        yield Stack(machine, supervisor)
