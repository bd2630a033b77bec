"""`make bench NAME=workloads`: measures realistic workloads on the engine's release, and on that of an earlier commit.

Further options go to `tools/bench/engine_inside/workloads`.
"""

from __future__ import annotations

import sys

from embedded.installing.programs import POSTGRES, provide_program
from tools.bench.figures import temporary_home
from tools.bench.releases import run_beside_release


def main() -> int:
    """Provide the peer's database, and measure."""
    with temporary_home() as home:
        postgres = provide_program(home.cache, POSTGRES)
    return run_beside_release("benchmark.workloads", __doc__, f"--postgres={postgres}")


if __name__ == "__main__":
    sys.exit(main())
