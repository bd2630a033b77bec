"""At its tiny size, every benchmark runs all its parts and gives their figures, whatever their speed."""

import os
import re
import subprocess
import sys

import pytest

from embedded.setup import CHECKOUT
from tools.scratch import engine_ports, free_port


def case(suite, name, arguments, *figures):
    """Describe a run. Each of `figures` is a pattern in its output, in which # stands for a number."""
    label = ":".join([name, *re.findall(r" ([\w-]+)", arguments)[:1]])
    return pytest.param(name, arguments, figures, id=label, marks=getattr(pytest.mark, suite))


def goals(count):
    return f"goals met: # of {count}\n"


def row(title):
    return rf"{title}[^|\n]* \| #"


WORK = row("appends for an order"), row("Python calls for an order"), row("share of the fixed rate")
PEERS = "Operaton", "DBOS for Python", r"\| DBOS for Go", "Temporal"
CASES = [
    case("product", "billing", "", goals(5)),
    case(
        "product",
        "doors",
        "",
        row("token and idempotency key"),
        row(r"create \| bare, Django's"),
        row(r"create, Redis down \| bare, Django's"),
        row("without row-level security"),
        row("including the scope statement"),
        r"get \| Flowplane \| 4 \| # ms",
        r"Redis down \| Flowplane \| 4 \| # ms",
    ),
    case("product", "doors", "--beside HEAD", row("audit-events")),
    case("product", "elastic", "--only wakes doze timers busy", goals(7)),
    case("product", "elastic", "--only growth", "With a ceiling: # MiB", "Without: # MiB"),
    case("product", "engine", "--only control-plane", goals(4)),
    case("product", "engine", "--only rates,memory,test-engine,hot-path,small,large", goals(13)),
    case("product", "engine", "--only order-cpu,cluster", goals(6)),
    case("product", "growth", "", row("join"), row("ad hoc")),
    case("product", "installation", "", *map(row, ["_backup", "_restore`", "--rehearse", "pg_dump", "pg_restore"])),
    case("product", "job-limits", "", goals(10)),
    case("product", "operator", "", row("Overview"), row("Audit"), "# s for a survey"),
    case("product", "product", "", "median # s", "# SQL statements", "p99 # ms", "control plane # MB"),
    case("product", "queue", "", "commit.* p50 #", row("'s job"), row(": procrastinate"), row("in one queue")),
    case("product", "releases", "", goals(10), row("order by gRPC")),
    case("product", "view", "", goals(22)),
    case(
        "product",
        "workloads",
        "--without camunda7",
        goals("#"),
        row("by REST"),
        row("of all processes"),
        "\nfaults: 0\n",
    ),
    case("faults", "endurance", "", "Node 0 freezes", goals(14)),
    case("servers", "camunda7", "", goals(2)),
    case("servers", "events", "", goals(3)),
    case("servers", "import", "", goals(2)),
    case("servers", "neighbours", "", "downloads: #x", "region: #x", "as it may: #x", "they can: #x"),
    case("servers", "workloads", "--only camunda7", goals(1)),
    case("browser", "first-work", "", "a script takes # s"),
    # These install packages, set CPU quotas or start a testbed, so `make chaos NAME=benchmarks` runs them one by one.
    case(
        "chaos", "cells", "", goals(6), *WORK, row("observed rate") + "|quota was not measured", row("beside its floor")
    ),
    case("chaos", "elastic", "--only kubernetes", row(r"\| 100"), row(r"\| 25")),
    case(
        "chaos",
        "engine",
        "--only scaling,quota",
        goals(8),
        *WORK,
        row("each, with the view") + "|quota was not measured",
    ),
    case("chaos", "engine", "--only peers", *map(row, PEERS), row("against DBOS for Go"), goals(3)),
    case("chaos", "first-demo", "", "The first demo takes # s"),
    case("chaos", "k8s", "--figure one", row("requests per object")),
    case("chaos", "k8s", "--figure healthy", row("wall")),
    case("chaos", "k8s", "--figure burst", row("on kopf"), row("until idle"), "the same number: #"),
    case("chaos", "k8s", "--figure fleet", row("requests/s"), "repaired: p50 #", row("observed"), row("left:")),
    case("chaos", "k8s", "--figure fair", "first request: p50 #"),
    case("chaos", "k8s-fleet", "", "2 regions", row("requests/s")),
    case("chaos", "tests", "", "takes # s of CPU"),
]


def make(name, arguments, *options):
    # The other variables of Flowplane describe this test's own servers.
    environment = {key: value for key, value in os.environ.items() if not re.match("FLOWPLANE_(?!CACHE)|MAKE", key)}
    target = ["endurance"] if name == "endurance" else ["bench", f"NAME={name}"]
    command = ["make", *target, "BENCH_SIZE=tiny", f"ARGS={arguments}", *options]
    return subprocess.run(command, cwd=CHECKOUT, env=environment, capture_output=True, text=True, check=False)


@pytest.fixture(scope="module")
def ports():
    servers = [f"FLOWPLANE_{server}_PORT={free_port()}" for server in ("WEB", "WEB_TLS", "STORE")]
    return [*servers, f"FLOWPLANE_ENGINE_PORTS={engine_ports()}"]


@pytest.mark.timeout(2400)
@pytest.mark.parametrize(("name", "arguments", "figures"), CASES)
def test_a_benchmark_gives_the_figures_of_its_parts(name, arguments, figures, ports):
    result = make(name, arguments, *ports)

    print(result.stdout, result.stderr)
    assert result.returncode == 0
    for figure in figures:
        assert re.search(figure.replace("#", r"\d[\d,.]*"), result.stdout)


def test_every_benchmark_has_a_tiny_case():
    targets = re.findall(r"^(?:bench-)?([\w-]+):", (CHECKOUT / "tools/make/bench.mk").read_text(), re.MULTILINE)

    assert set(targets) - {"bench"} == {it.values[0] for it in CASES}


@pytest.mark.product
@pytest.mark.parametrize(
    ("names", "folder", "command"),
    [
        (["engine", "cells", "camunda7"], "engine", "benchmark --only"),
        (["elastic"], "engine", "benchmark.elastic --only"),
        (["k8s"], "", "tools.bench.k8s --figure"),
    ],
    ids=["engine", "elastic", "k8s"],
)
def test_a_benchmark_that_runs_in_pieces_has_a_case_for_each_part(names, folder, command):
    recipes = [make(*it.values[:2], "--dry-run").stdout.splitlines()[-1] for it in CASES if it.values[0] in names]
    argv = [sys.executable, "-m", *command.split(), "unknown"]

    refusal = subprocess.run(argv, cwd=CHECKOUT / folder, capture_output=True, text=True, check=False).stderr

    _, parts = re.split("There are|choose from", refusal)
    assert set(re.findall(r"[\w-]+", parts)) <= set(re.findall(r"[\w-]+", " ".join(recipes)))
