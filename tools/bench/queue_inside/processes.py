"""The workers and servers that are measured, and waits for them."""

from __future__ import annotations

import contextlib
import os
import sys
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import psutil
from django.db import connection

from tools import waiting
from tools.bench.baselines import queue_peers
from tools.bench.support.child import Child

CELERY = [str(Path(sys.executable).with_name("celery"))]
# As embedded.supervision starts the product's worker.
POOL = ["--pool", "threads", "--concurrency", str(queue_peers.CONCURRENCY)]
QUIET = ["--without-gossip", "--without-mingle", "--without-heartbeat"]

TIMEOUT_SECONDS = 120.0
POLL_SECONDS = 0.01
# The pause between probes, so that the worker is idle and waiting on its broker.
IDLE_SECONDS = 0.05


class Worker(Child):
    """A worker process, and the CPU time that it has used."""

    def __init__(self, argv: Sequence[str], log: Path) -> None:
        super().__init__(argv, log)
        self._process = psutil.Process(self.pid)

    @property
    def cpu_seconds(self) -> float:
        used = self._process.cpu_times()
        return float(used.user + used.system)


@dataclass
class Workers:
    """The three workers being compared."""

    product: Worker
    celery: Worker
    procrastinate: Worker

    @classmethod
    @contextmanager
    def running(cls) -> Iterator[Workers]:
        with ExitStack() as stack:
            folder = Path(os.environ[queue_peers.LOGS_VARIABLE])

            def start(name: str, argv: Sequence[str]) -> Worker:
                worker = Worker(argv, folder / f"{name}.log")
                stack.callback(worker.stop)
                return worker

            product = [*CELERY, "-A", "tools.bench.queue_region", "worker", *POOL, "--loglevel", "INFO", *QUIET]
            bare = [
                *CELERY,
                "-A",
                "tools.bench.baselines.queue_peers",
                "worker",
                *POOL,
                "--loglevel",
                "WARNING",
                *QUIET,
            ]
            yield cls(
                start("product", product),
                start("celery", bare),
                start("procrastinate", [sys.executable, "-m", "tools.bench.baselines.queue_peers"]),
            )


class Server:
    """PostgreSQL's processes. Sessions stay open, so that no CPU time goes uncounted."""

    def __init__(self) -> None:
        with connection.cursor() as cursor:
            cursor.execute("SELECT pg_backend_pid()")
            (backend,) = cursor.fetchone()
        self._postmaster = psutil.Process(backend).parent()

    @property
    def cpu_seconds(self) -> float:
        assert self._postmaster is not None
        times = self._postmaster.cpu_times()
        total = times.children_user + times.children_system  # include exited children, or the total could decrease
        for process in (self._postmaster, *self._postmaster.children()):
            with contextlib.suppress(psutil.NoSuchProcess):
                used = process.cpu_times()
                total += used.user + used.system
        return total


wait_until = partial(waiting.wait_until, seconds=TIMEOUT_SECONDS, every=POLL_SECONDS)


def await_value(redis: Any, key: str) -> float:
    found = redis.brpop([key], timeout=int(TIMEOUT_SECONDS))
    if found is None:
        raise TimeoutError(f"{key} was not reported")
    return float(found[1])
