"""Stop every engine of a region without a database: `python -m provisioning.backends.local.stop_all REGION_HOME`.

Used to shut down a whole installation. Data and configuration are kept, and each cluster's next reconciliation
restarts its engine. Engines of unmanaged releases keep running, because Flowplane could not restart them.
"""

from __future__ import annotations

import signal
import sys
import time
from collections.abc import Iterator
from contextlib import suppress
from itertools import chain
from pathlib import Path

from provisioning.backends.local.layout import ClusterFolder, RegionFolder
from provisioning.backends.local.process import ProcessId
from provisioning.backends.local.record import find_running, is_unmanaged
from provisioning.domain.spec import STOP_GRACE_SECONDS
from provisioning.errors import RegionUnreachable

KILL_WAIT_SECONDS = 5.0


def stop_all(region_home: Path, *, grace_seconds: float = STOP_GRACE_SECONDS) -> int:
    """Stop all engines in parallel, kill them after the grace period, and return how many were running. Idempotent.

    Nothing may start engines meanwhile: stop the control plane first.
    """
    region = RegionFolder(region_home)
    if not region.engines.is_dir():
        return 0
    engines = [list(_request_stops(cluster)) for cluster in region.clusters() if not is_unmanaged(cluster)]
    deadline = time.monotonic() + grace_seconds
    for process in chain.from_iterable(engines):
        if not process.wait(max(0.0, deadline - time.monotonic())):
            process.signal(signal.SIGKILL)
            process.wait(KILL_WAIT_SECONDS)
    return sum(bool(processes) for processes in engines)


def _request_stops(cluster: ClusterFolder) -> Iterator[ProcessId]:
    for node in cluster.nodes():
        # One damaged record must not keep the others running.
        with suppress(RegionUnreachable):
            if (record := find_running(node)) is not None:
                # Otherwise the exit would later be reported as a crash.
                record.mark_stopping(node)
                record.process.signal(signal.SIGTERM)
                yield record.process


def main() -> None:
    """Stop the engines of the region given as the only argument."""
    if len(sys.argv) != 2:
        sys.exit("usage: python -m provisioning.backends.local.stop_all REGION_HOME")
    count = stop_all(Path(sys.argv[1]))
    sys.stdout.write(f"Stopped {count} engine(s).\n")


if __name__ == "__main__":
    main()
