"""A fake region stored in a folder, so that several processes share its engines and fencing tokens.

As a program, this module runs the real worker, clock or watch process with that region available:

    python -m tests.provisioning.shared_region worker|clock|watch

The process then suffers the faults that the test has injected.
"""

from __future__ import annotations

import fcntl
import os
import pickle
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast
from uuid import UUID

from provisioning.backends.base import ClusterBackend
from provisioning.domain.spec import DesiredCluster, ObservedCluster
from tests.provisioning.fake_region import FakeRegion, FakeStoreAccess

FOLDER_VARIABLE = "SHARED_REGION_FOLDER"
CHECKOUT = Path(__file__).resolve().parents[2]


@dataclass
class FaultPlan:
    """Faults for the processes that call the region.

    Attributes:
        crash_signals: starting one of these clusters kills the calling process with the given signal.
        crashes_once: only the first such process is killed.
        slow_seconds: the duration of each observation.
    """

    crash_signals: dict[UUID, int] = field(default_factory=dict)
    crashes_once: bool = False
    slow_seconds: float = 0.0


class SharedRegion:
    """A `FakeRegion` that is read from its file and written back at every call, under a lock."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.store_access = FakeStoreAccess()

    @contextmanager
    def opened(self) -> Iterator[FakeRegion]:
        """Yield the region's state under an exclusive lock, and save it afterwards."""
        with (self.folder / "lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            file = self.folder / "region"
            region = pickle.loads(file.read_bytes()) if file.exists() else FakeRegion()
            try:
                yield region
            finally:
                unfinished = file.with_suffix(".new")  # the writer may be killed
                unfinished.write_bytes(pickle.dumps(region))
                unfinished.rename(file)

    @property
    def plan(self) -> FaultPlan:
        """The injected faults."""
        file = self.folder / "plan"
        plan: FaultPlan = pickle.loads(file.read_bytes()) if file.exists() else FaultPlan()
        return plan

    def inject_faults(self, plan: FaultPlan) -> None:
        """Set the faults for all processes."""
        (self.folder / "plan").write_bytes(pickle.dumps(plan))

    def crashes(self) -> list[UUID]:
        """Return the ids of the clusters that crashed a process, in order."""
        file = self.folder / "crashes"
        return [UUID(line) for line in file.read_text().split()] if file.exists() else []

    def read(self) -> FakeRegion:
        """Return the region's current state."""
        with self.opened() as region:
            return region

    def __getattr__(self, verb: str) -> Any:
        """Forward every other method to the stored region."""
        if not callable(getattr(FakeRegion, verb, None)):
            raise AttributeError(verb)

        def call(*arguments: Any, **kwargs: Any) -> Any:
            with self.opened() as region:
                result = getattr(region, verb)(*arguments, **kwargs)
                return list(result) if isinstance(result, Generator) else result

        return call

    @property
    def former(self) -> SimpleNamespace:
        """The former engines, forwarded in the same way."""

        def call(verb: str, *arguments: Any, **kwargs: Any) -> Any:
            with self.opened() as region:
                return getattr(region.former, verb)(*arguments, **kwargs)

        return SimpleNamespace(**{verb: partial(call, verb) for verb in ("observe", "stop", "delete_data")})

    def reach_node(self, *node: Any, **cell: Any) -> SimpleNamespace:
        """Return a node's management port. What a request changes in the node is saved too."""

        def request(*arguments: Any, **kwargs: Any) -> Any:
            with self.opened() as region:
                return region.reach_node(*node, **cell).request(*arguments, **kwargs)

        return SimpleNamespace(request=request)

    def observe(self, desired: DesiredCluster) -> ObservedCluster:
        time.sleep(self.plan.slow_seconds)
        with self.opened() as region:
            return region.observe(desired)

    def changes(self, report_age: Callable[[float], None]) -> Iterator[UUID]:
        """Report a live watch that never yields a change."""
        while True:
            report_age(0.0)
            time.sleep(0.2)
            yield from ()

    def start(self, desired: DesiredCluster, nodes: Iterable[int], *, fencing_token: int) -> None:
        self._crash_if_planned(desired.cluster_id)
        with self.opened() as region:
            region.start(desired, nodes, fencing_token=fencing_token)

    def _crash_if_planned(self, cluster_id: UUID) -> None:
        plan = self.plan
        number = plan.crash_signals.get(cluster_id)
        if number is not None and not (plan.crashes_once and cluster_id in self.crashes()):
            with (self.folder / "crashes").open("a") as file:
                file.write(f"{cluster_id}\n")
            os.kill(os.getpid(), number)
            time.sleep(60)  # wait for the signal


def spawn(program: str, folder: Path, *, log: Path) -> subprocess.Popen[bytes]:
    """Start a worker, clock or watch process with its production database role and the region in `folder`."""
    environment = {
        **os.environ,
        "FLOWPLANE_DATABASE_URL": os.environ["FLOWPLANE_DATABASE_URL"].replace("flowplane_app@", "flowplane_system@"),
        FOLDER_VARIABLE: str(folder),
    }
    with log.open("ab") as output:
        return subprocess.Popen(
            [sys.executable, "-m", "tests.provisioning.shared_region", program],
            cwd=CHECKOUT,
            env=environment,
            stdout=output,
            stderr=subprocess.STDOUT,
        )


def kill_process(process: subprocess.Popen[bytes]) -> None:
    """Kill a child process and reap it."""
    process.kill()
    process.wait(timeout=30)


def _main(program: str) -> None:
    import django  # noqa: PLC0415 - only as a program

    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "config.settings")
    django.setup()
    from django.core.management import call_command  # noqa: PLC0415

    from config.celery import app  # noqa: PLC0415
    from provisioning import executor  # noqa: PLC0415

    signal.signal(signal.SIGSEGV, signal.SIG_DFL)
    from provisioning.models import Region  # noqa: PLC0415

    def shared(_slug: str) -> ClusterBackend:
        return cast(ClusterBackend, SharedRegion(Path(os.environ[FOLDER_VARIABLE])))

    executor.BACKENDS["shared"] = shared
    if program == "watch":
        # Other tests leave regions in the database, and the process exits if it cannot watch one.
        for backend in Region.objects.values_list("backend", flat=True):
            executor.BACKENDS.setdefault(backend, shared)
    if program != "worker":
        call_command(program)
    else:
        quiet = ["--without-gossip", "--without-mingle", "--without-heartbeat", "--loglevel", "INFO"]
        app.worker_main(["worker", "--pool", "threads", "--concurrency", "4", *quiet])


if __name__ == "__main__":
    _main(sys.argv[1])
