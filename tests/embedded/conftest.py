"""A separate test bench for this package, whose tests kill and restart its servers."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from embedded.accounts import service_account
from embedded.home import Home
from tools.scratch import temporary_folder
from tools.testbench import Testbench

if TYPE_CHECKING:
    from collections.abc import Iterator


@pytest.fixture
def folder() -> Iterator[Path]:
    """Yield a short path that the service user can reach. pytest's own paths are neither."""
    with temporary_folder() as path:
        yield path


@pytest.fixture
def home(folder: Path) -> Home:
    """Return an unprepared state directory."""
    return Home(folder / "home", folder / "cache", service_account())


@pytest.fixture(scope="module")
def bench() -> Iterator[Testbench]:
    """Yield a bench with PostgreSQL and Redis running."""
    bench = Testbench()
    try:
        bench.start()
        yield bench
    finally:
        bench.stop()
