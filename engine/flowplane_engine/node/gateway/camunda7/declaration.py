"""Declares the handler of one of `node.gateway.camunda7.commands`. Its home and scope are those of `Camunda7Call`."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Hashable
from inspect import iscoroutinefunction
from typing import Any, Final, NamedTuple, TypeAlias, TypeVar

from flowplane_engine.node.gateway.calls.camunda7 import Camunda7Call
from flowplane_engine.node.gateway.camunda7.commands import Command
from flowplane_engine.node.gateway.own_protocol import Found
from flowplane_engine.node.partitions.partition import Partition

_Command = TypeVar("_Command", bound=Command)
_Handler: TypeAlias = Callable[[Partition, Camunda7Call, _Command], Found | Awaitable[Found]]


class Served(NamedTuple):
    """A handler. Without a `kind`, its calls are told apart by the element of the job that their key names."""

    handler: _Handler[Any]
    waits: bool
    kind: Callable[[Camunda7Call], Hashable] | None


# The result of a command whose success is all that its client learns.
NO_CONTENT: Final = Found(b"")
SERVED: Final[dict[type[Command], Served]] = {}


def serves(
    command_type: type[_Command], kind: Callable[[Camunda7Call], Hashable] | None = None
) -> Callable[[_Handler[_Command]], _Handler[_Command]]:
    """Declare a handler, which returns its command's encoded result.

    As in `node.gateway.declaration`, a plain function runs at once, and may return a reply that waits for the disk.
    A coroutine function waits for the disk itself.
    """

    def declare(handler: _Handler[_Command]) -> _Handler[_Command]:
        SERVED[command_type] = Served(handler, iscoroutinefunction(handler), kind)
        return handler

    return declare
