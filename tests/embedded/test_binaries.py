from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from embedded import binaries
from embedded.engine import provide_engine
from embedded.home import Home, locate, prepare
from embedded.processes import run

if TYPE_CHECKING:
    from pathlib import Path

    from embedded.binaries import Binaries


@pytest.fixture(autouse=True)
def shared_engine_release(home: Home) -> None:
    """Install the engine once for all tests: it takes the longest."""
    prepare(home)
    (home.cache / "engine").symlink_to(provide_engine(locate().cache).parent)


def provide(home: Home) -> Binaries:
    return binaries.provide_binaries(home.cache)


def test_the_programs_run_as_the_service_user(home: Home) -> None:
    programs = provide(home)
    commands: tuple[list[str | Path], ...] = (
        [programs.postgres / "bin" / "postgres", "--version"],
        [programs.redis / "redis-server", "--version"],
        [programs.rclone / "rclone", "version"],
    )
    for argv in commands:
        run(argv, purpose="Running a binary", cwd=home.redis, account=home.account)


def test_second_call_copies_nothing(home: Home) -> None:
    first = provide(home)
    before = (first.postgres.stat().st_ino, first.redis.stat().st_ino)
    assert provide(home) == first
    assert (first.postgres.stat().st_ino, first.redis.stat().st_ino) == before


def test_interrupted_copy_is_redone(home: Home) -> None:
    unfinished = home.cache / "redis" / ".unfinished-killed"
    unfinished.mkdir(parents=True)
    programs = binaries.provide_binaries(home.cache)
    assert not unfinished.exists()
    assert (programs.redis / "redis-server").exists()


def test_cache_name_depends_on_the_content() -> None:
    names = {
        binaries.content_digest(spec, binaries._find(spec))
        for spec in (binaries.POSTGRES, binaries.REDIS, binaries.RCLONE)
    }
    assert len(names) == 3
