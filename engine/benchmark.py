"""Runs the engine's benchmarks from this folder: `python -m benchmark`, or `python -m benchmark.NAME`.

The benchmarks are in tools/bench/engine_inside. They import the engine and the helpers of its tests, which are here.
"""

import runpy
import sys
from importlib import import_module
from pathlib import Path

_PACKAGE = "tools.bench.engine_inside"

# The checkout must not stay on the path, because the control plane's `tests` would hide the engine's `tests`.
sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
try:
    __path__ = import_module(_PACKAGE).__path__
finally:
    del sys.path[0]

if __name__ == "__main__":
    runpy.run_module(_PACKAGE, run_name="__main__", alter_sys=True)
