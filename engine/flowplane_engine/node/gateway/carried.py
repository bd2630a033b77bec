"""Declares a command that travels inside another one, as those of `/engine-rest` and of imports do.

    @carried(Report, by=run_camunda7)
    def report(partition: Partition, call: Camunda7Call, command: Report) -> Found:
        ...

Between nodes, such a command has its carrier's name, and its class tells it from the others. The carrier gives it a
home, and says how it is throttled. A plain function runs at once, and a coroutine function waits for the disk itself.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Hashable
from dataclasses import dataclass
from functools import reduce
from inspect import iscoroutinefunction
from operator import or_
from typing import TYPE_CHECKING, Any, Final, TypeAlias

from flowplane_engine.node.gateway.declaration import Command
from flowplane_engine.node.gateway.own_protocol import Found

if TYPE_CHECKING:
    from flowplane_engine.core.state.state import State
    from flowplane_engine.node.partitions.partition import Partition

_Result: TypeAlias = Found | Awaitable[Found]


@dataclass(frozen=True, slots=True)
class Carried:
    """A command's handler, with its carrier or a function that chooses one for a command.

    Attributes:
        kind: tells calls of unlike cost apart. Without it, the carrier does that in its own way.
        admits_limited: as in `Command`. It gets the call.
    """

    handler: Callable[[Partition, Any, Any], _Result]
    carrier: Command[Any, Found] | Callable[[Any], Command[Any, Found]]
    waits: bool
    kind: Callable[[Any], Hashable] | None
    admits_limited: Callable[[State, Any, Collection[str]], bool] | None


# The commands of the modules that have been imported, by their classes.
CARRIED: Final[dict[type, Carried]] = {}


def carried[Value, Call](
    command_type: type[Value],
    *,
    by: Command[Call, Found] | Callable[[Value], Command[Call, Found]],
    kind: Callable[[Call], Hashable] | None = None,
    admits_limited: Callable[[State, Call, Collection[str]], bool] | None = None,
) -> Callable[[Callable[[Partition, Call, Value], _Result]], Carried]:
    """Declare a command beside its handler."""

    def declare(handler: Callable[[Partition, Call, Value], _Result]) -> Carried:
        declared = Carried(handler, by, iscoroutinefunction(handler), kind, admits_limited)
        if CARRIED.setdefault(command_type, declared) is not declared:
            raise ValueError(f"The command {command_type.__name__} is declared twice.")
        return declared

    return declare


def find_carrier(command: object) -> Command[Any, Found]:
    """Return the command that takes this one to its partition."""
    carrier = CARRIED[type(command)].carrier
    return carrier if isinstance(carrier, Command) else carrier(command)


def join_types(base: type) -> Any:
    """Return the union of the declared subclasses of a class, with which a forwarded command is decoded."""
    return reduce(or_, (command_type for command_type in CARRIED if issubclass(command_type, base)))
