"""Many waiting instances in a small node, beside a release that keeps them all in memory."""

from __future__ import annotations

import asyncio
import json
import secrets
import time
from argparse import Namespace
from collections.abc import Callable

import uvloop
from flowplane_engine.protocol.refusals import RpcStatus
from pyzeebe.proto import gateway_pb2 as messages

from tools.bench.engine_inside.clients import CallFailed, LightClient
from tools.bench.engine_inside.costs import CALLERS, ENGINE, Load, compare
from tools.bench.engine_inside.figures import Figure
from tools.bench.engine_inside.measuring import PAIRS, ROUNDS
from tools.bench.engine_inside.models import VARIABLES, model
from tools.bench.engine_inside.running_cluster import running_cluster
from tools.bench.engine_inside.running_node import RunningNode

MEMORY_MIB = 256
# The view is outside the node's limit, and would take longer than the filling itself.
_NO_VIEW = "--view", "no"
_SMALL_NODE = *_NO_VIEW, "--memory-limit", str(MEMORY_MIB)
_STARTS_AT_ONCE = 256
# A node that refuses a start for this long is full.
_PATIENCE_SECONDS = 10


def measure_hot_path(template: RunningNode, options: Namespace) -> list[Figure]:
    """Compare the CPU for orders that never wait."""
    earlier = RunningNode([options.baseline], template.folder)
    with (
        running_cluster(template, 1, 1, *_SMALL_NODE) as (node,),
        running_cluster(earlier, 1, 1, *_NO_VIEW) as (empty,),
    ):
        return [_compare_orders("CPU for an order on an empty node", node, empty, options.seconds)]


def measure_small(template: RunningNode, options: Namespace) -> list[Figure]:
    """Fill both releases with small instances, and kill them."""
    earlier = RunningNode([options.baseline], template.folder)
    with running_cluster(template, 1, 1, *_SMALL_NODE) as (node,):
        with running_cluster(earlier, 1, 1, *_NO_VIEW) as (baseline,):
            uvloop.run(_fill(baseline, options.small, lambda: VARIABLES))
            held = _measure_filling(node, "small instances", options.small, lambda: VARIABLES)
            if not held.is_met:
                return [held]
            # One restart follows the other, because machine speed drifts.
            filled_mib, seconds = node.peak_memory_mib(), _time_restart(node)
            peak, earlier_seconds = baseline.peak_memory_mib(), _time_restart(baseline)
        figures = [held, _measure_peak(node, filled_mib, seconds)]
        with running_cluster(earlier, 1, 1, *_NO_VIEW) as (empty,):
            figures.append(_compare_orders("CPU for an order beside them", node, empty, options.seconds))
    method = f"to a completed job: {seconds:.1f} s against {earlier_seconds:.1f} s; the baseline took {peak:,.0f} MiB"
    return [*figures, Figure("time to serve them after a kill", seconds / earlier_seconds, 0.25, "x", method)]


def measure_large(template: RunningNode, options: Namespace) -> list[Figure]:
    """Fill a node with instances of 5 kB, and kill it."""
    with running_cluster(template, 1, 1, *_SMALL_NODE) as (node,):
        held = _measure_filling(node, "instances of 5 kB", options.large, _make_large_variables)
        filled_mib, seconds = node.peak_memory_mib(), _time_restart(node)
        return [held, _measure_peak(node, filled_mib, seconds)]


def _make_large_variables() -> str:
    """Random values can be neither shared nor compressed away."""
    text = secrets.token_hex(2350)
    return json.dumps({f"field{index}": text[index * 235 : (index + 1) * 235] for index in range(20)})


def _measure_filling(node: RunningNode, what: str, wanted: int, make_variables: Callable[[], str]) -> Figure:
    started_at = time.perf_counter()
    count, refusals = uvloop.run(_fill(node, wanted, make_variables))
    method = f"filled in {time.perf_counter() - started_at:.0f} s, with {refusals:,} refusals"
    return Figure(f"a node of {MEMORY_MIB} MiB holds", count, wanted, what, method, is_at_most=False)


def _measure_peak(node: RunningNode, filled_mib: float, restart_seconds: float) -> Figure:
    together_mb = node.measure_snapshot_peak_mb()
    restarted_mib = node.peak_memory_mib()
    method = (
        f"{filled_mib:.0f} while it fills, {restarted_mib:.0f} in a restart of {restart_seconds:.1f} s and a snapshot; "
        f"{together_mb:.0f} MB (PSS) with the log server and the snapshot's writer; {node.disk_mb():,.0f} MB of disk"
    )
    return Figure("its peak RSS with them", max(filled_mib, restarted_mib), MEMORY_MIB, "MiB", method)


async def _fill(node: RunningNode, wanted: int, make_variables: Callable[[], str]) -> tuple[int, int]:
    """Start instances that wait for a job. Return how many starts the node has accepted and refused."""
    node.deploy(model("waiting", ("later",)))
    client = await LightClient.connect(node.address, node.folder)
    left, refusals, accepted_at = wanted, 0, time.monotonic()

    async def start_repeatedly() -> None:
        nonlocal left, refusals, accepted_at
        request = messages.CreateProcessInstanceRequest(bpmnProcessId="waiting", version=-1)
        while left and time.monotonic() < accepted_at + _PATIENCE_SECONDS:
            left -= 1
            request.variables = make_variables()
            try:
                await client.call("CreateProcessInstance", request)
                accepted_at = time.monotonic()
            except CallFailed as error:
                if error.status != RpcStatus.RESOURCE_EXHAUSTED:
                    raise
                left, refusals = left + 1, refusals + 1
                await asyncio.sleep(0.5)

    await asyncio.gather(*(start_repeatedly() for _ in range(_STARTS_AT_ONCE)))
    await client.close()
    return wanted - left, refusals


def _time_restart(node: RunningNode) -> float:
    """Return the seconds from a kill of node and log server until a waiting instance has completed."""
    before = node.read_metric("element_instances")
    killed_at = time.perf_counter()
    node.kill_with_log_server()
    node.start()
    uvloop.run(_complete_one(node))
    seconds = time.perf_counter() - killed_at
    # The completed instance counted twice: as a process and as a task.
    if (after := node.read_metric("element_instances")) != before - 2:
        raise RuntimeError(f"The node had {before:.0f} active elements before the kill, and has {after:.0f} now.")
    return seconds


async def _complete_one(node: RunningNode) -> None:
    client = await LightClient.connect(node.address, node.folder)
    poll = messages.ActivateJobsRequest(type="later", worker="load", timeout=60_000, maxJobsToActivate=1)
    keys: list[int] = []
    await client.read("ActivateJobs", poll, lambda response: keys.extend(job.key for job in response.jobs))
    await client.call("CompleteJob", messages.CompleteJobRequest(jobKey=keys[0]))
    await client.close()


def _compare_orders(what: str, node: RunningNode, baseline: RunningNode, seconds: float) -> Figure:
    costs = compare([([node], Load()), ([baseline], Load())], seconds * ROUNDS / PAIRS, PAIRS)
    own, other = (it.sum_ms(*ENGINE) for it in costs)
    method = (
        f"node and log server: {own:.3f} ms against {other:.3f} ms on an empty {baseline.read_status()['version']}; "
        f"{CALLERS} callers; {PAIRS} interleaved pairs"
    )
    return Figure(what, own / other, 1.05, "x", method)
