"""Sends a message to several receivers. Only one of its calls changes anything (`core.commands.messages_to_all`)."""

from __future__ import annotations

from http import HTTPStatus
from itertools import groupby, islice
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.node.gateway.camunda7.commands import CheckReceivers, ReadRunning, SendToAll
from flowplane_engine.node.gateway.statuses import NODE_ERRORS
from flowplane_engine.node.rest.problems import describe_error
from flowplane_engine.protocol.refusals import Refused

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from flowplane_engine.node.camunda7.request import Cluster
    from flowplane_engine.protocol.types import Json

# A call may have to load each instance from the disk.
_INSTANCES_AT_ONCE: Final = 200


async def send_to_all(cluster: Cluster, command: SendToAll, *, wants_results: bool) -> tuple[list[bytes], list[bytes]]:
    """Return the JSON of the executions that have got the message, and of the instances that it has started."""
    executions: list[tuple[int, Json]] = []
    try:
        for keys in _divide(command.receivers):
            check = CheckReceivers(command.message, {key: command.receivers[key] for key in keys})
            executions += msgspec.json.decode(await cluster.run(keys[0], check))
    except (Refused, *NODE_ERRORS) as error:
        refusal = describe_error(error, "message")
        refusal.detail += " Nobody has got the message."
        raise refusal from None
    started = await cluster.run(next(iter(command.receivers), 0), command)
    if not wants_results:
        return [], []
    try:
        await _add_outcomes(cluster, command, executions)
    except (Refused, *NODE_ERRORS) as error:
        cause = describe_error(error, "message").detail
        detail = f"All receivers get the message, so do not repeat it. Only its results cannot be read: {cause}"
        raise Refused(detail, HTTPStatus.INTERNAL_SERVER_ERROR) from None
    instances = msgspec.json.decode(started, type=list[msgspec.Raw])
    return [msgspec.json.encode(execution) for _, execution in executions], list(map(bytes, instances))


async def _add_outcomes(cluster: Cluster, command: SendToAll, executions: list[tuple[int, Json]]) -> None:
    running: dict[int, msgspec.Raw] = {}
    for keys in _divide(command.receivers):
        content = await cluster.run(keys[0], ReadRunning(keys, command.returns_variables))
        running |= msgspec.json.decode(content, type=dict[int, msgspec.Raw])
    for key, execution in executions:
        execution["ended"] = key not in running
        if command.returns_variables:
            execution["variables"] = running.get(key) or await _read_last_variables(cluster, key)


async def _read_last_variables(cluster: Cluster, key: int) -> Json:
    query = f"processInstanceId={key}&executionIdIn={key}&deserializeValues=false"
    response = await cluster.ask_view("GET /history/variable-instance", query=query)
    variables = {}
    for variable in msgspec.json.decode(response.body):
        if variable["errorMessage"]:
            raise Refused(variable["errorMessage"])
        variables[variable["name"]] = {member: variable[member] for member in ("type", "value", "valueInfo")}
    return variables


def _divide(keys: Iterable[int]) -> Iterator[list[int]]:
    """Yield portions, each of one partition."""
    for _, group in groupby(sorted(keys), partition_of_key):
        remaining = iter(group)
        while portion := list(islice(remaining, _INSTANCES_AT_ONCE)):
            yield portion
