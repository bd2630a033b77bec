"""`make bench NAME=view`: measures the console's pages, then runs the benchmark of the engine's view on its release.

With options, which are those of `tools/bench/engine_inside/view`, only that benchmark runs.
For example, `--only tasks` times the task lists.
"""

from __future__ import annotations

import json
import subprocess
import sys

from embedded.environment import chosen_ports
from embedded.installing.compiled_engine import compile_release
from embedded.installing.engine import SOURCE
from embedded.machine import prepare_machine
from tools.bench.console_pages import measure_console
from tools.bench.figures import temporary_home
from tools.bench.support.parts import Parts


def main() -> int:
    """Measure, and let the view's benchmark print one table of everything."""
    options = sys.argv[1:]
    benchmark = [sys.executable, "-m", "benchmark.view"]
    if {"-h", "--help"} & set(options):
        # The list of options is not worth the minutes of a compilation.
        return subprocess.run([*benchmark, "--help"], cwd=SOURCE, check=False).returncode
    with temporary_home() as home:
        release = compile_release(prepare_machine(home, chosen_ports()).binaries.engine)
    parts = Parts()
    if not options:
        with parts.measuring("the console"):
            options = ["--more-figures", json.dumps(measure_console())]
    command = [*benchmark, "--program", str(release / "flowplane-engine"), *options]
    status = subprocess.run(command, cwd=SOURCE, check=False).returncode
    parts.exit_if_failed()
    return status


if __name__ == "__main__":
    sys.exit(main())
