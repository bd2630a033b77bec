"""Liveness for processes without an HTTP port: each writes a heartbeat to a file, and a probe checks its age.

`python common/pulse.py FILE SECONDS` is the probe. It exits with 0 if the heartbeat is at most SECONDS old. It uses
only the standard library, because it runs every few seconds and starting Django takes a second of CPU.

A heartbeat means that the clock process can start its urgent jobs, that the watch process still watches all its
regions, or that the worker is not stuck (`WorkerLiveness`). Heartbeats continue during a server outage, because a
restart would not fix it.
"""

from __future__ import annotations

import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path

HEARTBEAT_SECONDS = 5.0
# A task reconciles for a few seconds, or sends a mail in steps of up to 10 s each. After five minutes it is stuck.
MAX_TASK_SECONDS = 300.0
# The consumer polls every second, whether or not there is a message.
MAX_LOOP_SECONDS = 60.0


def write_heartbeat(file: Path | None) -> None:
    """Write a heartbeat. It uses the monotonic clock, which cannot be adjusted."""
    if file is None:
        return
    temporary = file.with_name(f"{file.name}.new")
    temporary.write_text(str(time.monotonic()), encoding="ascii")
    temporary.replace(file)


def age_seconds(file: Path) -> float | None:
    """Return the age of the heartbeat, or None if there is none."""
    try:
        return time.monotonic() - float(file.read_text(encoding="ascii"))
    except OSError, ValueError:
        return None


class WorkerLiveness:
    """Tracks when a worker's running tasks started and when its consumer last polled."""

    def __init__(self, now: Callable[[], float] = time.monotonic) -> None:
        self._now = now
        self._running: dict[str, float] = {}
        self._polled_at: float | None = None

    def record_task_start(self, task_id: str) -> None:
        self._running[task_id] = self._now()

    def record_task_end(self, task_id: str) -> None:
        """Record that a task finished, successfully or not."""
        self._running.pop(task_id, None)

    def record_poll(self) -> None:
        """Record that the consumer is connected and polling."""
        self._polled_at = self._now()

    def record_disconnect(self) -> None:
        """Record that the consumer lost the broker. No poll is expected until it reconnects."""
        self._polled_at = None

    def stuck_reason(self) -> str:
        """Return why this worker is stuck, or "" if it is not.

        A worker without a broker is not stuck: the clock process reconciles in the meantime.
        """
        now = self._now()
        if any(now - since > MAX_TASK_SECONDS for since in list(self._running.values())):
            return f"a task has been running for more than {MAX_TASK_SECONDS:.0f} s"
        if self._polled_at is not None and now - self._polled_at > MAX_LOOP_SECONDS:
            return f"the consumer has not polled for {MAX_LOOP_SECONDS:.0f} s"
        return ""


def start_heartbeat_thread(file: Path, liveness: WorkerLiveness, on_stuck: Callable[[str], object]) -> threading.Thread:
    """Start a thread that writes heartbeats while the worker is not stuck."""

    def run() -> None:
        while True:
            if reason := liveness.stuck_reason():
                on_stuck(reason)
            else:
                write_heartbeat(file)
            time.sleep(HEARTBEAT_SECONDS)

    thread = threading.Thread(target=run, name="pulse", daemon=True)
    thread.start()
    return thread


def main(arguments: list[str]) -> int:
    """Run the probe and return its exit status."""
    file, limit = Path(arguments[0]), float(arguments[1])
    age = age_seconds(file)
    if age is not None and age <= limit:
        return 0
    detail = "there is none" if age is None else f"the last heartbeat is {age:.0f} s old"
    sys.stderr.write(f"no heartbeat within {limit:.0f} s: {detail}\n")
    return 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
