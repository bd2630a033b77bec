"""Runs a `Camunda7Call` on the partition that this node leads."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.node.gateway.camunda7 import changes, commands, deployments, external_tasks, instances, messages
from flowplane_engine.node.gateway.own_protocol import Camunda7Call, Found
from flowplane_engine.node.gateway.work_kinds import classify_job, classify_start

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from flowplane_engine.node.partitions.partition import Partition

_HANDLERS: Final[dict[type, Callable[[Partition, Camunda7Call, Any], Awaitable[bytes]]]] = {
    commands.ReadTenant: deployments.read_tenant,
    commands.ReadDeployment: deployments.read_deployment,
    commands.ReadModelFile: deployments.read_model_file,
    commands.FindProcess: deployments.find_process,
    commands.ReadStartVariables: deployments.read_start_variables,
    commands.CheckReceivers: messages.check_receivers,
    commands.SendToAll: messages.send,
    commands.ReadRunning: messages.read_running,
    commands.Fetch: external_tasks.fetch_tasks,
    commands.ReadQueues: external_tasks.read_queues,
    commands.Lock: external_tasks.lock_task,
    commands.Report: external_tasks.report,
    commands.ReadErrorDetails: external_tasks.read_error_details,
    commands.Start: instances.start,
    commands.CancelWithoutListeners: instances.cancel_without_listeners,
    commands.Modify: changes.modify,
    commands.Migrate: changes.migrate,
    commands.Deliver: instances.deliver,
    commands.ReadVariables: instances.read_variables,
    commands.WriteVariables: instances.set_variables,
    commands.CompleteTask: instances.complete_task,
    commands.Evaluate: instances.evaluate,
}
_decode = msgspec.msgpack.Decoder(commands.Command).decode


async def run_call(partition: Partition, call: Camunda7Call) -> Found:
    """Return the result of the call's command."""
    command = _decode(call.command)
    if isinstance(command, commands.Start):
        kind = classify_start(command.process_id, command.process_key, call.variables)
    elif isinstance(command, commands.Evaluate):
        kind = hash(call.command)
    else:
        kind = classify_job(partition, call.key)
    await partition.take_turn((type(command), kind), call)
    return Found(await _HANDLERS[type(command)](partition, call, command))
