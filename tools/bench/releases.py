"""`make bench NAME=releases`: measures the engine's release beside that of Flowplane 0.2.0.

The options are those of `tools/bench/engine_inside/releases.py`.
"""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from embedded.installing.engine import SOURCE, provide_engine
from embedded.setup import CHECKOUT
from tools.bench.figures import temporary_home
from tools.bench.first_demo import BASELINE

_BUILD = """
import pathlib, sys
try:
    from embedded.installing.engine import provide_engine
except ModuleNotFoundError:  # up to release 0.3.0
    from embedded.engine import provide_engine
print(provide_engine(pathlib.Path(sys.argv[1])))
"""


def build_release(commit: str, cache: Path) -> Path:
    """Return the release that a commit builds. Its node and view see only its own code and locked packages."""
    archive = subprocess.check_output(["git", "archive", commit], cwd=CHECKOUT)
    with TemporaryDirectory() as folder:
        subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
        return Path(subprocess.check_output([sys.executable, "-c", _BUILD, cache], cwd=folder, text=True).strip())


def main() -> int:
    """Build both releases, and measure them."""
    with temporary_home() as home:
        programs = [it / "flowplane-engine" for it in (provide_engine(home.cache), build_release(BASELINE, home.cache))]
    command = [sys.executable, "-m", "benchmark.releases", *map(str, programs), *sys.argv[1:]]
    return subprocess.run(command, cwd=SOURCE, check=False).returncode


if __name__ == "__main__":
    sys.exit(main())
