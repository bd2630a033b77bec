"""What ten times the rules of a decision table cost."""

from __future__ import annotations

from collections.abc import AsyncIterator
from functools import partial

from tools.bench.engine_inside.figures import Figure
from tools.bench.engine_inside.running_node import NODE
from tools.bench.engine_inside.workloads.bench import Bench, alternate, compare
from tools.bench.engine_inside.workloads.models import decision_table, process, rule_task
from tools.bench.engine_inside.workloads.target import Target, for_each
from tools.bench.support.sizes import sized

_RULE_COUNTS = 1000, 100
_INSTANCES = sized(128, tiny=4)
_INPUTS = "zone", "product", "weight", "express"


async def measure_decisions(bench: Bench) -> AsyncIterator[Figure]:
    """Compare instances that look up one price in a large and in a small tariff."""
    async with bench.running_both() as targets:
        for target in targets:
            for rules in _RULE_COUNTS:
                name = f"tariff{rules}"
                await target.deploy({"t.dmn": make_tariff(name, rules), "t.bpmn": process(name, rule_task(name))})
        uses = await alternate(*((target, partial(_look_up, rules)) for target in targets for rules in _RULE_COUNTS))
    large, small, earlier_large, earlier_small = (use.per_unit(NODE) for use in uses)
    remark = f"the node's CPU; the earlier release has {earlier_large / earlier_small:.1f}x"
    yield compare("an instance with 1,000 rules, against 100", large, small, "ms", 1.5, remark)


def make_tariff(name: str, rules: int) -> str:
    """Return a table with a rule for each zone, product and range of weights."""
    cases = map(_describe_parcel, range(rules))
    rows = [[f'"{zone}"', f'"{product}"', f"[{weight}..{weight + 10})", "-"] for zone, product, weight in cases]
    return decision_table(name, _INPUTS, rows)


def _describe_parcel(rule: int) -> tuple[str, str, int]:
    return f"zone {rule % 10}", f"product {rule // 50}", rule // 10 % 5 * 10


async def _look_up(rules: int, target: Target) -> int:
    async def look_up(rule: int) -> None:
        parcel = dict(zip(_INPUTS, (*_describe_parcel(rule), True), strict=True))
        result = await target.start(f"tariff{rules}", parcel, awaitCompletion=True, requestTimeout=60_000)
        if result and result["variables"]["decided"] != rule:
            target.note_failure("a decision was wrong")

    await for_each(look_up, (number * 37 % rules for number in range(_INSTANCES)))
    return _INSTANCES
