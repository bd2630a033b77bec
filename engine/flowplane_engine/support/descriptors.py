"""Shares the process's file descriptors between clients and storage."""

from __future__ import annotations

import resource
from typing import Final

from flowplane_engine.support.exit_codes import CannotRun, Problem

# A hard limit may be a billion, and on old systems a fork closes each possible descriptor one by one.
_WANTED: Final = 8192
_MINIMUM: Final = 128
# For snapshots, page files, child processes, other nodes and the management interface.
_RESERVED: Final = 512


def raise_descriptor_limit() -> None:
    """Raise the soft limit for this process and its children.

    Raises:
        CannotRun: the hard limit is so low that the log server might take its files for missing.
    """
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard < _MINIMUM:
        message = f"The node may open only {hard} files. Raise the hard limit (ulimit -Hn) to {_WANTED}."
        raise CannotRun(Problem.LACKS_RESOURCES, message)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, min(hard, _WANTED)), hard))


def count_client_descriptors() -> int:
    """Return how many connections clients may have, so that the node can still open its files."""
    soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return soft - min(_RESERVED, soft // 2)
