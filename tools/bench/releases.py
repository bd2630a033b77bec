"""`make bench NAME=releases`: measures the engine's release beside that of an earlier commit.

Further options go to `tools/bench/engine_inside/releases.py`. With `--only costs`, it measures only an order's CPU,
a node's idle memory and its start. With `--only cluster`, it measures an order's CPU on three nodes. With
`--only idle`, it measures the CPU and the failover of three idle nodes.
"""

from __future__ import annotations

import argparse
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from embedded.installing.compiled_engine import provide_compiled_engine
from embedded.installing.engine import SOURCE
from embedded.setup import CHECKOUT
from tools.bench.figures import temporary_home
from tools.bench.support.clones import choose_python

# Flowplane 0.5.0, with the engine 1.9.0.
LAST_RELEASE = "681bad5"
_BUILD = """
import pathlib, sys
if pathlib.Path("embedded/installing/compiled_engine.py").exists():
    from embedded.installing.compiled_engine import provide_compiled_engine as provide_engine
elif pathlib.Path("embedded/installing").exists():  # releases 0.4.0 and 0.5.0
    from embedded.installing.engine import provide_engine
else:
    from embedded.engine import provide_engine
print(provide_engine(pathlib.Path(sys.argv[1])))
"""


def build_release(commit: str, cache: Path) -> Path:
    """Return the release that a commit builds. Its node and view see only its own code and locked packages."""
    archive = subprocess.check_output(["git", "archive", commit], cwd=CHECKOUT)
    with TemporaryDirectory() as folder:
        subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
        python = choose_python(Path(folder))
        if python != sys.executable:
            # The build needs that commit's packages, and this environment has them only for its own Python.
            subprocess.run(["make", "setup", f"PYTHON={python}"], cwd=folder, stdout=subprocess.DEVNULL, check=True)
            python = f"{folder}/.venv/bin/python"
        return Path(subprocess.check_output([python, "-c", _BUILD, cache], cwd=folder, text=True).strip())


def run_beside_release(module: str, description: str, *fixed_options: str) -> int:
    """Build both releases, and run a benchmark of the engine that takes their programs."""
    parser = argparse.ArgumentParser(description=description, allow_abbrev=False)
    parser.add_argument("--beside", metavar="COMMIT", default=LAST_RELEASE, help="what to compare with (%(default)s)")
    options, further_options = parser.parse_known_args()
    lookup = ["git", "cat-file", "-e", f"{options.beside}^{{commit}}"]
    if subprocess.run(lookup, cwd=CHECKOUT, capture_output=True, check=False).returncode:
        parser.error(f"This clone has no commit {options.beside}. A shallow clone needs `git fetch --unshallow`.")
    with temporary_home() as home:
        program = provide_compiled_engine(home.cache) / "flowplane-engine"
        baseline = build_release(options.beside, home.cache) / "flowplane-engine"
    print(f"This checkout is compared with the commit {options.beside}.", flush=True)
    command = [sys.executable, "-m", module, str(program), str(baseline), *fixed_options, *further_options]
    return subprocess.run(command, cwd=SOURCE, check=False).returncode


if __name__ == "__main__":
    sys.exit(run_beside_release("benchmark.releases", __doc__))
