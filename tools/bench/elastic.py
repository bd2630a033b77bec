"""`make bench NAME=elastic`: measures a cluster that dozes, sleeps and grows, beside the last release.

Further options go to `tools/bench/engine_inside/elastic.py`. With `--only`, growth and Kubernetes are left out.
`--only kubernetes` measures only the latter, which needs root.
"""

from __future__ import annotations

import os
import sys

from tools.bench.elastic_growth import measure_growth
from tools.bench.elastic_kubernetes import run_on_testbed
from tools.bench.releases import run_beside_release

if __name__ == "__main__":
    if sys.argv[1:] in (["--only", "kubernetes"], ["--only=kubernetes"]):
        sys.exit(run_on_testbed())
    status = run_beside_release("benchmark.elastic", __doc__)
    if not any(option.startswith("--only") for option in sys.argv):
        print(f"\n{measure_growth()}", flush=True)
        if os.geteuid() == 0:
            status = run_on_testbed() or status
        else:
            print("\nKubernetes: not measured, because the testbed needs root.")
    sys.exit(status)
