"""Fixtures that run the whole product with real servers and engines in a temporary state directory."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

import pytest

from embedded.engine import provide_engine
from embedded.machine import running
from embedded.scratch import temporary_folder
from tests.e2e.stack import Stack, temporary_machine


@contextlib.contextmanager
def later_releases(machine):
    """Install the same engine as 1.2.1, and as 1.2.2 a program that exits immediately."""
    with temporary_folder() as folder, pytest.MonkeyPatch.context() as patch:
        broken = folder / "1.2.2"
        broken.mkdir()
        broken.chmod(0o755)
        (broken / "flowplane-engine").symlink_to("/bin/false")
        patch.setenv("FLOWPLANE_ENGINE_RELEASES", f"{provide_engine(machine.home.cache, version='1.2.1')},{broken}")
        yield


@pytest.fixture(scope="package")
def stack() -> Iterator[Stack]:
    """Run PostgreSQL, Redis, web, worker, clock and watch under the supervisor. Teardown also stops the engines."""
    with (
        temporary_machine() as machine,
        later_releases(machine),
        running(machine, lambda _title: contextlib.nullcontext()) as supervisor,
    ):
        yield Stack(machine, supervisor)
