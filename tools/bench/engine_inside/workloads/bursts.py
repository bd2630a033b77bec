"""How long a burst of costly work keeps another caller waiting, as a share of the CPU time that the burst takes."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any

from tools.bench.engine_inside.figures import Figure
from tools.bench.engine_inside.processes import read_cpu_clocks
from tools.bench.engine_inside.workloads import models
from tools.bench.engine_inside.workloads.bench import Bench
from tools.bench.engine_inside.workloads.decisions import make_tariff
from tools.bench.engine_inside.workloads.target import CALLERS, EMPTY_PROCESS, Target, for_each
from tools.bench.support.sizes import sized

_BURST = sized(16, tiny=2)
_ITEMS = list(range(sized(50, tiny=2)))
_PROCESSES = [f"rated{number}" for number in range(_BURST)]
_PAUSE_SECONDS = 0.02
_RATE_ITEMS = models.rule_task("rate", models.for_each_item("items"))
_FILES = {
    # No index helps with cells that read a variable, so the table stays costly.
    "rate.dmn": models.decision_table("rate", ["item"], [[f"base + {number}"] for number in range(500)]),
    "rated.bpmn": models.process("rated", _RATE_ITEMS),
    **{f"{name}.bpmn": models.process(name, _RATE_ITEMS) for name in _PROCESSES},
    "timed.bpmn": models.process("timed", models.TIMER, _RATE_ITEMS),
    "joined.bpmn": models.process("joined", models.script_task("count(for it in wanted return lines[sku = it][1])")),
}


async def measure_bursts(bench: Bench) -> AsyncIterator[Figure]:
    """Send each kind of burst to one node and to three. The earlier release gets only the first kind."""
    bursts = {
        "decisions": _rate,
        "different processes": _rate_apart,
        "long expressions": _join,
        "timers": _rate_later,
        "deployments": _deploy,
    }
    for nodes, where in ((1, "one node"), (3, "three nodes")):
        async with bench.running(nodes=nodes) as target:
            await target.deploy(_FILES)
            for kind, burst in bursts.items():
                yield await _watch(f"a bystander's wait in a burst of {kind}, {where}", target, burst, goal=0.1)
        # The earlier release may break down under the burst.
        with suppress(OSError, asyncio.IncompleteReadError):
            async with bench.running(nodes=nodes, is_baseline=True) as target:
                await target.deploy(_FILES)
                yield await _watch(f"the earlier release in a burst of decisions, {where}", target, _rate, goal=None)


async def _watch(what: str, target: Target, burst: Callable[[Target], Awaitable[None]], goal: float | None) -> Figure:
    """Start empty instances during a burst, and find the most CPU time that the leader has used during one start."""
    # With open connections, the burst's requests arrive together.
    await for_each(target.start, [EMPTY_PROCESS] * CALLERS)
    read_cpu = partial(read_cpu_clocks, target.leader.list_processes()[:1])
    cpu_at_start = read_cpu()
    running = asyncio.ensure_future(burst(target))
    longest = 0.0
    while not running.done():
        await asyncio.sleep(_PAUSE_SECONDS)
        before = read_cpu()
        await target.start(EMPTY_PROCESS)
        longest = max(longest, read_cpu() - before)
    await running
    total = read_cpu() - cpu_at_start
    method = f"{longest * 1000:,.0f} ms of the node's {total * 1000:,.0f} ms; {target.find_faults().total()} faults"
    return Figure(what, longest / total, goal, "x", method)


async def _run(target: Target, process_id: str, variables: dict[str, Any], count: int = _BURST) -> None:
    start = partial(target.start, process_id, awaitCompletion=True, requestTimeout=200_000, fetchVariables=["result"])
    await for_each(start, [variables] * count)


async def _rate(target: Target) -> None:
    await _run(target, "rated", {"base": 0, "items": _ITEMS})


async def _rate_apart(target: Target) -> None:
    await asyncio.gather(*(_run(target, name, {"base": 0, "items": _ITEMS}, count=1) for name in _PROCESSES))


async def _rate_later(target: Target) -> None:
    due = datetime.now(UTC) + timedelta(seconds=1)
    await _run(target, "timed", {"base": 0, "items": _ITEMS, "due": due.isoformat()})


async def _join(target: Target) -> None:
    lines = models.make_lines(1000)
    await _run(target, "joined", {"lines": lines, "wanted": [line["sku"] for line in lines[:100]]}, 2 * _BURST)


async def _deploy(target: Target) -> None:
    files = [{"tariff.dmn": make_tariff(f"tariff{number}", 1000)} for number in range(2 * _BURST)]
    tasks = [models.script_task(f"amount + {number}") for number in range(500)]
    files[::2] = [{"long.bpmn": models.process(f"long{number}", *tasks)} for number in range(_BURST)]

    async def deploy(file: dict[str, str]) -> None:
        try:
            await target.deploy(file)
        except RuntimeError as refusal:
            target.note_failure(str(refusal))

    await for_each(deploy, files)
