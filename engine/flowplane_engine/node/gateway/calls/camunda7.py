"""Carries the commands of `node.gateway.camunda7`, which a node imports only when it gets the first one."""

from __future__ import annotations

from dataclasses import replace
from functools import cache, partial
from importlib import import_module
from typing import TYPE_CHECKING, Any, Final, Self

import msgspec

from flowplane_engine.node.gateway.declaration import Command, Timing, always, waiting_command
from flowplane_engine.node.gateway.own_protocol import Found, OwnMessage
from flowplane_engine.node.gateway.routing import ByKey, OfCamunda7Start

if TYPE_CHECKING:
    from collections.abc import Collection, Hashable

    from flowplane_engine.core.state.state import State
    from flowplane_engine.node.partitions.partition import Partition


# The result of a command whose success is all that its client learns.
NO_CONTENT: Final = Found(b"")


class Camunda7Call(OwnMessage):
    """A command for the partition of this key. Between nodes, the command is encoded on its own."""

    key: int
    command: Any
    variables: bytes

    def SerializeToString(self) -> bytes:  # noqa: N802
        """See `OwnMessage`."""
        return msgspec.msgpack.encode(Camunda7Call(self.key, msgspec.msgpack.encode(self.command), self.variables))

    @classmethod
    def FromString(cls, content: bytes) -> Self:  # noqa: N802
        """See `OwnMessage`."""
        call = msgspec.msgpack.decode(content, type=cls)
        call.command = _load_dispatch().decode_command(call.command)
        return call


@cache
def _load_dispatch() -> Any:
    """This saves memory on the nodes that never get such a call."""
    return import_module("flowplane_engine.node.gateway.camunda7.dispatch")


def _classify(partition: Partition, call: Camunda7Call) -> Hashable:
    kind: Hashable = _load_dispatch().classify(partition, call)
    return kind


def _waits(call: Camunda7Call) -> bool:
    return bool(_load_dispatch().waits(call))


def _admits_limited(state: State, call: Camunda7Call, job_types: Collection[str]) -> bool:
    return bool(_load_dispatch().admits_limited(state, call, job_types))


def _run(partition: Partition, call: Camunda7Call) -> Any:
    return _load_dispatch().run_call(partition, call)


_declare = partial(
    waiting_command,
    request_type=Camunda7Call,
    response_type=Found,
    waits=_waits,
    kind=_classify,
    timing=Timing.DURATION,
)
run_camunda7: Command[Camunda7Call, Found] = _declare("RunCamunda7", home=ByKey(), admits_limited=_admits_limited)(_run)
start_camunda7: Command[Camunda7Call, Found] = _declare("StartCamunda7", home=OfCamunda7Start(), starts=always)(_run)
# Only the client's node waits for the view, so the partition's leader gets this under the first name.
evaluate_camunda7 = replace(run_camunda7, yields_to_view=True)
