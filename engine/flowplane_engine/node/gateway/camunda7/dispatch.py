"""Runs a `Camunda7Call` on the partition that this node leads. Each module of this package declares its handlers."""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.node.gateway.camunda7.commands import Command
from flowplane_engine.node.gateway.carried import CARRIED, find_carrier, join_types
from flowplane_engine.node.gateway.own_protocol import Found
from flowplane_engine.node.gateway.work_kinds import classify_job
from flowplane_engine.support.packages import import_modules

if TYPE_CHECKING:
    from collections.abc import Awaitable, Collection, Hashable

    from flowplane_engine.core.state.state import State
    from flowplane_engine.node.gateway.calls.camunda7 import Camunda7Call
    from flowplane_engine.node.gateway.commands import Commands
    from flowplane_engine.node.partitions.partition import Partition
    from flowplane_engine.support.replies import Reply

import_modules("flowplane_engine.node.gateway.camunda7")
decode_command = msgspec.msgpack.Decoder(join_types(Command)).decode


def send(commands: Commands, call: Camunda7Call) -> Reply[Found]:
    """Begin a call with the carrier that its command declares."""
    return commands.run(find_carrier(call.command), call)


def classify(partition: Partition, call: Camunda7Call) -> Hashable:
    """Return the call's kind of work. By default, that is the element of the job that its key names."""
    command_type = type(call.command)
    kind = CARRIED[command_type].kind
    return command_type, classify_job(partition, call) if kind is None else kind(call)


def waits(call: Camunda7Call) -> bool:
    """Return whether the call's handler waits between its steps."""
    return CARRIED[type(call.command)].waits


def admits_limited(state: State, call: Camunda7Call, job_types: Collection[str]) -> bool:
    """Return whether a caller who is limited to these job types may send the call."""
    admits = CARRIED[type(call.command)].admits_limited
    return admits is not None and admits(state, call, job_types)


def run_call(partition: Partition, call: Camunda7Call) -> Found | Awaitable[Found]:
    """Return the result of the call's command, which must be awaited if its handler `waits`."""
    return CARRIED[type(call.command)].handler(partition, call, call.command)
