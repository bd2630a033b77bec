"""`make bench NAME=elastic`: measures a cluster that dozes, sleeps and grows, beside the last release.

Further options go to `tools/bench/engine_inside/elastic.py`. With `--only`, growth is left out.
"""

from __future__ import annotations

import sys

from tools.bench.elastic_growth import measure_growth
from tools.bench.releases import run_beside_release

if __name__ == "__main__":
    status = run_beside_release("benchmark.elastic", __doc__)
    if not any(option.startswith("--only") for option in sys.argv):
        print(f"\n{measure_growth()}")
    sys.exit(status)
