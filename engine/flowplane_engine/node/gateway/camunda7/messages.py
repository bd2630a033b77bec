"""The three steps of a message with `all`: ask each receiver's partition, send it, and describe its effect."""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.core.commands.messages_to_all import check_receiver, list_receivers
from flowplane_engine.core.records.requests import DeliverToInstance
from flowplane_engine.node.gateway.calls.camunda7 import run_camunda7, start_camunda7
from flowplane_engine.node.gateway.camunda7.commands import CheckReceivers, ReadRunning, SendToAll
from flowplane_engine.node.gateway.camunda7.instances import describe_execution, describe_instance
from flowplane_engine.node.gateway.carried import carried
from flowplane_engine.node.gateway.own_protocol import Found
from flowplane_engine.protocol.camunda7.variables import write_variables

if TYPE_CHECKING:
    from flowplane_engine.node.gateway.calls.camunda7 import Camunda7Call
    from flowplane_engine.node.gateway.declaration import Command as GatewayCommand
    from flowplane_engine.node.partitions.partition import Partition
    from flowplane_engine.protocol.types import Json


@carried(CheckReceivers, by=run_camunda7)
def check_receivers(partition: Partition, _call: Camunda7Call, command: CheckReceivers) -> Found:
    """Return each waiting execution after its instance's key, or refuse if one could not take the message."""
    executions = []
    state = partition.engine.state
    for key, subscription_keys in command.receivers.items():
        for subscription in list_receivers(state, DeliverToInstance(key, subscription_keys, command.message)):
            check_receiver(state, subscription, command.message.variables)
            executions.append((key, describe_execution(state, subscription.owner)))
    return Found(msgspec.json.encode(executions))


def _choose_carrier(command: SendToAll) -> GatewayCommand[Camunda7Call, Found]:
    """A message without receivers only starts instances, and a business key may decide where those run."""
    may_lock = command.process_ids and command.business_key
    return start_camunda7 if may_lock or not command.receivers else run_camunda7


@carried(SendToAll, by=_choose_carrier)
def send(partition: Partition, _call: Camunda7Call, command: SendToAll) -> Found:
    """Return the started instances."""
    engine = partition.engine

    # A node counts the bytes among a command's arguments.
    def deliver_message(_variables: bytes) -> bytes:
        started = engine.send_to_all(command.message, command.receivers, command.process_ids)
        return msgspec.json.encode([describe_instance(engine.state, it, command.returns_variables) for it in started])

    return Found(partition.begin(deliver_message, command.message.variables, is_finishing=True))


@carried(ReadRunning, by=run_camunda7)
def read_running(partition: Partition, _call: Camunda7Call, command: ReadRunning) -> Found:
    """Return an object for each instance that still runs, with its variables if the command asks for them."""
    running: dict[int, Json] = {}
    state = partition.engine.state
    for instance in filter(None, map(state.find_instance, command.keys)):
        running[instance.key] = {}
        if command.returns_variables:
            running[instance.key] = write_variables(instance.variables, instance.types)
    return Found(msgspec.json.encode(running))
