"""At its tiny size, a benchmark runs its parts and gives their figures, whatever their speed."""

import os
import re
import subprocess

import pytest

from embedded.setup import CHECKOUT
from tools.scratch import engine_ports, free_port

pytestmark = pytest.mark.product


def run_tiny(name, arguments=""):
    # The other variables of Flowplane describe this test's own servers.
    environment = {key: value for key, value in os.environ.items() if not re.match("FLOWPLANE_(?!CACHE)|MAKE", key)}
    environment["FLOWPLANE_ENGINE_PORTS"] = engine_ports()
    for server in ("WEB", "WEB_TLS", "STORE"):
        environment[f"FLOWPLANE_{server}_PORT"] = str(free_port())
    command = ["make", "bench", f"NAME={name}", "BENCH_SIZE=tiny", f"ARGS={arguments}"]
    return subprocess.run(command, cwd=CHECKOUT, env=environment, capture_output=True, text=True, check=False)


@pytest.mark.parametrize(
    ("name", "arguments", "goals"),
    [
        ("view", "", 19),
        ("billing", "", 5),
        pytest.param("import", "", 2, marks=pytest.mark.servers),
        ("events", "--only intake", 2),
        ("engine", "--only rates,memory,test-engine,hot-path,small,large", 13),
    ],
    ids=["view", "billing", "import", "events", "engine"],
)
def test_a_benchmark_gives_a_figure_for_each_of_its_goals(name, arguments, goals):
    result = run_tiny(name, arguments)

    assert result.returncode == 0, result.stderr
    assert re.search(rf"^goals met: \d+ of {goals}$", result.stdout, re.MULTILINE)


def test_the_workloads_run_without_a_fault():
    result = run_tiny("workloads", "--without camunda7")

    assert result.returncode == 0, result.stdout + result.stderr
    assert "\nfaults: 0\n" in result.stdout
