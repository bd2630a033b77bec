"""Runs the realistic instance as a Camunda 7 model, with the same client here and on Camunda 7.24.0."""

from __future__ import annotations

import asyncio
import json
import time
from collections.abc import AsyncIterator
from contextlib import closing
from functools import partial
from typing import Any

from tools.bench.engine_inside.figures import Figure
from tools.bench.engine_inside.peers.camunda7 import running_camunda7
from tools.bench.engine_inside.peers.json_client import JsonClient
from tools.bench.engine_inside.peers.servers import running_postgres
from tools.bench.engine_inside.processes import cpu_seconds, process_tree
from tools.bench.engine_inside.running_node import LOG_SERVER, NODE, VIEW
from tools.bench.engine_inside.workloads import models
from tools.bench.engine_inside.workloads.bench import Bench, compare
from tools.bench.engine_inside.workloads.meter import Use
from tools.bench.engine_inside.workloads.realistic import CLAIMS, DISPUTES, RISK_RULES, make_disputes
from tools.bench.support.sizes import sized

_WARM_UP_ROUNDS = sized(4, tiny=0)
_ROUNDS = sized(2, tiny=1)
_ROUND_SECONDS = 600
_TASK = '<serviceTask camunda:type="external" camunda:topic="dispute"/>'
_CHECK = (
    '<serviceTask camunda:type="external" camunda:topic="claim"><extensionElements><camunda:inputOutput>'
    """<camunda:inputParameter name="price">${item.prop('price').numberValue()}</camunda:inputParameter>"""
    '<camunda:outputParameter name="checked">${ok}</camunda:outputParameter>'
    "</camunda:inputOutput></extensionElements></serviceTask>"
)
_DECIDE = (
    '<businessRuleTask camunda:decisionRef="risk" camunda:resultVariable="decided" '
    'camunda:mapDecisionResult="singleEntry"/>'
)
_CALL = (
    '<callActivity calledElement="refund"><extensionElements><camunda:in variables="all"/></extensionElements>'
    "</callActivity>"
)
_LOOP = '<multiInstanceLoopCharacteristics camunda:collection="${claims.elements()}" camunda:elementVariable="item"/>'
_TABLE_SETTINGS = 'xmlns:camunda="http://camunda.org/schema/1.0/dmn" camunda:historyTimeToLive="P30D"'
_FILES = {
    "risk.dmn": models.decision_table("risk", ["amount"], RISK_RULES, _TABLE_SETTINGS),
    "refund.bpmn": models.process("refund", _DECIDE, _CHECK, is_camunda7=True),
    "dispute.bpmn": models.process(
        "dispute",
        _TASK,
        '<receiveTask messageRef="papers"/>',
        _DECIDE,
        f"<subProcess>{_LOOP}{models.sequence('claim', _CHECK, _CALL)}</subProcess>",
        _TASK,
        messages='<message id="papers" name="papers"/>',
        is_camunda7=True,
    ),
}


async def measure_beside_camunda7(bench: Bench) -> AsyncIterator[Figure]:
    """Compare the CPU time of all processes: the servers, the database or the log and the view, and the client."""
    if bench.postgres is None:
        raise RuntimeError("This part needs the option --postgres.")
    own = Use()
    own_client = their_client = their_servers = 0.0
    with (
        running_postgres(bench.postgres) as database,
        running_camunda7(database) as server,
        closing(JsonClient(server.address.removesuffix("/engine-rest"), None, {})) as peer,
    ):
        async with bench.running() as target:
            for client, rounds in ((target.client, 1), (peer, _WARM_UP_ROUNDS)):
                await client.upload("engine-rest/deployment/create", _FILES)
                for _ in range(rounds):
                    await _run_disputes(client)
            await target.settle()
            for _ in range(_ROUNDS):
                async with target.measuring(own):
                    own_client += await _run_disputes(target.client)
                before = cpu_seconds(process_tree(server.pid) + process_tree(database.pid))
                their_client += await _run_disputes(peer)
                their_servers += cpu_seconds(process_tree(server.pid) + process_tree(database.pid)) - before
    own.units = _ROUNDS * DISPUTES
    to_ms = 1000 / own.units
    ours = own.per_unit(NODE, LOG_SERVER, VIEW)
    theirs = their_servers * to_ms
    remark = f"all processes; after {_WARM_UP_ROUNDS * DISPUTES} instances to warm up Java"
    what = "the realistic instance's CPU beside Camunda 7.24.0"
    yield compare(what, ours + own_client * to_ms, theirs + their_client * to_ms, "ms", 0.1, remark)
    yield compare("the same without the client", ours, theirs, "ms", None)


async def _run_disputes(client: JsonClient) -> float:
    """Run one round's instances to their end, and return this process's CPU seconds for that."""
    disputes = make_disputes()
    before = time.process_time()
    async with asyncio.timeout(_ROUND_SECONDS):
        for dispute in disputes:
            variables = {name: _add_type(value) for name, value in dispute.items()}
            start = {"businessKey": dispute["orderId"], "variables": variables}
            await client.post("engine-rest/process-definition/key/dispute/start", start)
        await _work(client, "dispute", DISPUTES)
        for dispute in disputes:
            await client.post("engine-rest/message", {"messageName": "papers", "businessKey": dispute["orderId"]})
        await _work(client, "claim", 2 * CLAIMS * DISPUTES)
        await _work(client, "dispute", DISPUTES)
    return time.process_time() - before


def _add_type(value: Any) -> dict[str, Any]:
    if isinstance(value, list):
        return {"value": json.dumps(value, separators=(",", ":")), "type": "Json"}
    return {"value": value}


async def _work(client: JsonClient, topic: str, count: int) -> None:
    """Complete each dispute's tasks one at a time, because Camunda 7 rolls back concurrent ones."""

    async def complete_all(tasks: list[Any], order: str) -> None:
        for task in tasks:
            if task["variables"]["orderId"]["value"] == order:
                result = {"workerId": "bench", "variables": {"ok": {"value": True}}}
                await client.post(f"engine-rest/external-task/{task['id']}/complete", result)

    fetch = {"workerId": "bench", "topics": [{"topicName": topic, "lockDuration": 600_000}]}
    while count:
        tasks = await client.post("engine-rest/external-task/fetchAndLock", fetch | {"maxTasks": min(count, 200)})
        orders = {task["variables"]["orderId"]["value"] for task in tasks}
        await asyncio.gather(*map(partial(complete_all, tasks), orders))
        count -= len(tasks)
