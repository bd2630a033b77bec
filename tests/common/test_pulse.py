"""The heartbeat file, its probe, and the worker's liveness check."""

from __future__ import annotations

import re
import subprocess
import sys
import time
from pathlib import Path

import pytest

from common import pulse

PROBE = Path(pulse.__file__)


def probe(file: Path, seconds: float) -> subprocess.CompletedProcess[str]:
    """Run the probe as Kubernetes does: from anywhere, without our packages."""
    argv = [sys.executable, "-I", str(PROBE), str(file), str(seconds)]
    return subprocess.run(argv, cwd="/", env={}, capture_output=True, text=True, check=False, timeout=60)


class Clock:
    """A manually advanced clock."""

    seconds = 0.0

    def __call__(self) -> float:
        return self.seconds


@pytest.fixture
def clock() -> Clock:
    return Clock()


@pytest.fixture
def vitals(clock: Clock) -> pulse.Vitals:
    return pulse.Vitals(clock)


def test_probe_accepts_a_recent_heartbeat(tmp_path: Path) -> None:
    pulse.beat(tmp_path / "pulse")
    result = probe(tmp_path / "pulse", 60)
    assert (result.returncode, result.stderr) == (0, "")


def test_probe_rejects_an_old_heartbeat(tmp_path: Path) -> None:
    (tmp_path / "pulse").write_text(str(time.monotonic() - 3600), encoding="ascii")
    result = probe(tmp_path / "pulse", 60)
    assert result.returncode == 1
    assert re.search(r"no heartbeat within 60 s: the last one is 36\d\d s old", result.stderr)


@pytest.mark.parametrize("content", [None, "", "soon"])
def test_probe_rejects_a_missing_or_invalid_heartbeat(tmp_path: Path, content: str | None) -> None:
    if content is not None:
        (tmp_path / "pulse").write_text(content)
    result = probe(tmp_path / "pulse", 60)
    assert result.returncode == 1
    assert "there is none" in result.stderr


def test_heartbeat_file_is_optional() -> None:
    pulse.beat(None)


def test_idle_worker_is_not_stuck(vitals: pulse.Vitals, clock: Clock) -> None:
    for _ in range(100):
        vitals.turn()
        clock.seconds += pulse.MAX_LOOP_SECONDS
        assert vitals.fault() == ""


def test_worker_without_a_broker_is_not_stuck(vitals: pulse.Vitals, clock: Clock) -> None:
    clock.seconds += 1e6
    assert vitals.fault() == "", "never connected"
    vitals.turn()
    vitals.disconnect()
    clock.seconds += 1e6
    assert vitals.fault() == "", "disconnected"


def test_worker_that_stops_polling_is_stuck(vitals: pulse.Vitals, clock: Clock) -> None:
    vitals.turn()
    clock.seconds += pulse.MAX_LOOP_SECONDS + 1
    assert "the consumer has not polled" in vitals.fault()


def test_worker_with_an_overlong_task_is_stuck(vitals: pulse.Vitals, clock: Clock) -> None:
    vitals.begin("one")
    clock.seconds += pulse.MAX_TASK_SECONDS
    vitals.begin("two")
    assert vitals.fault() == ""
    clock.seconds += 1
    assert "a task has been running" in vitals.fault()
    vitals.end("one")
    assert vitals.fault() == ""
    vitals.end("unknown")
