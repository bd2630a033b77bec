"""The process that compares. It reads one job from its standard input, and writes the outcome."""

from __future__ import annotations

import os
import resource
import sys
from typing import Final

import msgspec

from flowplane_engine.view.monitors.comparison.job import Job, Outcome
from flowplane_engine.view.monitors.comparison.model import ModelError, read_model
from flowplane_engine.view.monitors.comparison.report import compare

# It shares the node's memory limit. Beyond this it fails by itself, before the kernel kills the whole container.
_MAX_BYTES: Final = 128 * 1024 * 1024
_MAX_CPU_SECONDS: Final = 60
_NICENESS: Final = 10


def main() -> None:
    """Compare within the limits. Beyond one of them, the process dies."""
    os.nice(_NICENESS)
    # A core file would hold the tenant's data.
    limits = {resource.RLIMIT_DATA: _MAX_BYTES, resource.RLIMIT_CPU: _MAX_CPU_SECONDS, resource.RLIMIT_CORE: 0}
    for kind, limit in limits.items():
        resource.setrlimit(kind, (limit, limit))
    job = msgspec.msgpack.decode(sys.stdin.buffer.read(), type=Job)
    try:
        outcome = Outcome(result=compare(read_model(job.model), job.cases))
    except ModelError as error:
        outcome = Outcome(failure=str(error))
    sys.stdout.buffer.write(msgspec.msgpack.encode(outcome))


if __name__ == "__main__":
    main()
