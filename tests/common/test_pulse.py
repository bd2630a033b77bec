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
def liveness(clock: Clock) -> pulse.WorkerLiveness:
    return pulse.WorkerLiveness(clock)


def test_probe_accepts_a_recent_heartbeat(tmp_path: Path) -> None:
    pulse.write_heartbeat(tmp_path / "pulse")
    result = probe(tmp_path / "pulse", 60)
    assert (result.returncode, result.stderr) == (0, "")


def test_probe_rejects_an_old_heartbeat(tmp_path: Path) -> None:
    (tmp_path / "pulse").write_text(str(time.monotonic() - 3600), encoding="ascii")
    result = probe(tmp_path / "pulse", 60)
    assert result.returncode == 1
    assert re.search(r"no heartbeat within 60 s: the last heartbeat is 36\d\d s old", result.stderr)


@pytest.mark.parametrize("content", [None, "", "soon"])
def test_probe_rejects_a_missing_or_invalid_heartbeat(tmp_path: Path, content: str | None) -> None:
    if content is not None:
        (tmp_path / "pulse").write_text(content)
    result = probe(tmp_path / "pulse", 60)
    assert result.returncode == 1
    assert "there is none" in result.stderr


def test_heartbeat_file_is_optional() -> None:
    pulse.write_heartbeat(None)


def test_idle_worker_is_not_stuck(liveness: pulse.WorkerLiveness, clock: Clock) -> None:
    for _ in range(100):
        liveness.record_poll()
        clock.seconds += pulse.MAX_LOOP_SECONDS
        assert liveness.stuck_reason() == ""


def test_worker_without_a_broker_is_not_stuck(liveness: pulse.WorkerLiveness, clock: Clock) -> None:
    clock.seconds += 1e6
    assert liveness.stuck_reason() == "", "never connected"
    liveness.record_poll()
    liveness.record_disconnect()
    clock.seconds += 1e6
    assert liveness.stuck_reason() == "", "disconnected"


def test_worker_that_stops_polling_is_stuck(liveness: pulse.WorkerLiveness, clock: Clock) -> None:
    liveness.record_poll()
    clock.seconds += pulse.MAX_LOOP_SECONDS + 1
    assert "the consumer has not polled" in liveness.stuck_reason()


def test_worker_with_an_overlong_task_is_stuck(liveness: pulse.WorkerLiveness, clock: Clock) -> None:
    liveness.record_task_start("one")
    clock.seconds += pulse.MAX_TASK_SECONDS
    liveness.record_task_start("two")
    assert liveness.stuck_reason() == ""
    clock.seconds += 1
    assert "a task has been running" in liveness.stuck_reason()
    liveness.record_task_end("one")
    assert liveness.stuck_reason() == ""
    liveness.record_task_end("unknown")
