"""An order takes no more Python calls and appends than its budget, so the engine cannot get slower unseen."""

import asyncio
import importlib.machinery
import subprocess

import pytest

from tools.bench.engine_inside.calls.counter import make_counted_node
from tools.bench.engine_inside.calls.counts import KINDS, count_order, running_counted_node

# The calls and the appends of one order. `python -m benchmark.calls` prints them.
BUDGETS = {
    "grpc-plain": (1422, 4),
    "grpc-message": (1864, 5),
    "rest-plain": (2131, 7),
    "rest-message": (2611, 8),
}
# The shortest order has four requests, so one more call for each request is too much.
SPARE_CALLS = 3
# A larger saving must lower the budget, or later changes could use it up unseen.
LEAST_SHARE = 0.98
ADVICE = (
    "The count does not depend on the machine, so a second run will not help. "
    "In the folder engine, run `../.venv/bin/python -m benchmark.calls --functions` with and without your change, "
    "and compare the two lists. Take the new work off the path of every order. "
    "If an order needs it, raise BUDGETS in engine/tests/node/test_order_budget.py, and give the reason in the commit."
)


@pytest.fixture(scope="module")
def counted_node():
    with running_counted_node() as node:
        yield node


@pytest.mark.parametrize("kind", KINDS)
def test_an_order_keeps_its_budget(counted_node, kind):
    budget_calls, budget_appends = BUDGETS[kind]

    count = asyncio.run(count_order(counted_node, kind))

    calls = count.calls.total()
    found = f"The order {kind} takes {calls} calls and {count.appends} appends, and its budget is {BUDGETS[kind]}."
    saving = f"{found} Keep the saving: lower BUDGETS in engine/tests/node/test_order_budget.py."
    assert calls <= budget_calls + SPARE_CALLS, f"{found} {ADVICE}"
    assert count.appends <= budget_appends, f"{found} {ADVICE}"
    assert calls >= LEAST_SHARE * budget_calls, saving
    assert count.appends == budget_appends, saving


def test_a_counted_node_runs_the_source_beside_a_compiled_module(tmp_path):
    package = tmp_path / "source" / "flowplane_engine"
    package.mkdir(parents=True)
    (package / "__init__.py").touch()
    (package / "__main__.py").write_text("from flowplane_engine.hot import main")
    (package / "hot.py").write_text("def main(): print(__file__)")
    (package / f"hot{importlib.machinery.EXTENSION_SUFFIXES[0]}").write_text("Python would load this first.")
    node = make_counted_node(tmp_path / "node", source=package.parent)

    output = subprocess.check_output([*node.program, "--data", tmp_path / "data"], text=True)

    assert output == f"{package / 'hot.py'}\n"
