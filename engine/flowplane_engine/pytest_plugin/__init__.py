"""The pytest fixture `flowplane`. Every suite imports this file, so it loads the rest only on use."""

from __future__ import annotations

from contextlib import closing
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.pytest_plugin.driver import EngineDriver


@pytest.fixture(scope="session")
def flowplane_url() -> Iterator[str]:
    """Run a test engine for this process, and return its address."""
    from flowplane_engine.pytest_plugin.process import running_engine  # noqa: PLC0415

    with running_engine() as url:
        yield url


@pytest.fixture
def flowplane(flowplane_url: str) -> Iterator[EngineDriver]:
    """Return an empty workflow engine, with mocked jobs, a movable clock and assertions."""
    from flowplane_engine.pytest_plugin.driver import EngineDriver  # noqa: PLC0415

    with closing(EngineDriver(flowplane_url)) as driver:
        driver.purge()
        yield driver
