"""Fencing: only the newest reconciliation may act on a cluster."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager

from provisioning.backends.local.files import exclusive_lock
from provisioning.backends.local.layout import ClusterFolder
from provisioning.errors import Fenced

TOKEN_DIGITS = 20


@contextmanager
def acquire(folder: ClusterFolder, fencing_token: int) -> Iterator[None]:
    """Lock the cluster for one backend call and record the fencing token.

    The fence file is outside the cluster's folder, so it still rejects older tokens after a deletion.

    Raises:
        Fenced: a newer token has been seen.
        RegionUnreachable: another call holds the lock.
    """
    with exclusive_lock(folder.fence) as descriptor:
        highest = int(os.pread(descriptor, TOKEN_DIGITS, 0) or 0)
        if fencing_token < highest:
            raise Fenced(
                "A newer reconciliation has taken over this cluster.",
                internal=f"{folder.cluster_id}: fencing token {fencing_token} < {highest}",
            )
        if fencing_token > highest:
            # Written in place at fixed width, so the file keeps its lock and the launcher never reads it empty.
            os.pwrite(descriptor, f"{fencing_token:0{TOKEN_DIGITS}d}".encode(), 0)
        yield


def highest_token(folder: ClusterFolder) -> int:
    """Return the highest fencing token seen for a cluster, or 0 if there is none."""
    try:
        return int(folder.fence.read_bytes() or 0)
    except FileNotFoundError:
        return 0
