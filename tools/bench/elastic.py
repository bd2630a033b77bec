"""`make bench NAME=elastic`: measures a cluster that dozes, sleeps and grows, beside the last release.

Further options go to `tools/bench/engine_inside/elastic.py`. With `--only`, growth and Kubernetes are left out.
`--only growth` and `--only kubernetes` measure only one of these. The latter needs root.
"""

from __future__ import annotations

import argparse
import os
import sys

from tools.bench.elastic_growth import measure_growth
from tools.bench.elastic_kubernetes import run_on_testbed
from tools.bench.releases import run_beside_release
from tools.bench.support.parts import Parts


def main() -> int:
    """Measure the chosen parts, and return the exit status."""
    parser = argparse.ArgumentParser(add_help=False)
    parser.add_argument("--only", nargs="+")
    parser.add_argument("-h", "--help", action="store_const", const=[], dest="only")
    only = parser.parse_known_args()[0].only
    if only == ["kubernetes"]:
        return run_on_testbed()
    status = 0
    parts = Parts()
    if only != ["growth"]:
        with parts.measuring("dozing and sleep"):
            status = run_beside_release("benchmark.elastic", __doc__)
    if only in (None, ["growth"]):
        with parts.measuring("growth"):
            print(f"\n{measure_growth()}", flush=True)
    if only is None:
        if os.geteuid() == 0:
            status = run_on_testbed() or status
        else:
            print("\nKubernetes: not measured, because the testbed needs root.")
    parts.exit_if_failed()
    return status


if __name__ == "__main__":
    sys.exit(main())
