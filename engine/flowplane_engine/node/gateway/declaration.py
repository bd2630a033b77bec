"""Declares a command beside its handler: its name and messages, its home, its scope and its kind of work.

    @command("ReleaseTimer", Lookup, Done, home=ByKey())
    def release_timer(partition: Partition, request: Lookup) -> Done:
        partition.begin(partition.engine.release_timer, request.key, is_finishing=True)
        return Done()

The handler runs on the partition's leader, with no other command in between. It never waits: `Partition.run` holds its
response or rejection until all that it has read or written is on disk. A handler that must wait between its steps is a
coroutine function with `waiting_command`, and waits for the disk itself.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, auto
from typing import TYPE_CHECKING, Any, Final, Protocol, TypedDict, Unpack

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Collection, Hashable

    from flowplane_engine.core.state.state import State
    from flowplane_engine.node.gateway.routing import Home
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.partitions.partition import Partition
    from flowplane_engine.protocol.requests import Scope
    from flowplane_engine.support.replies import Reply


class Timing(Enum):
    """What a command adds to the node's figures on its clients' commands."""

    NONE = auto()
    # It may wait for a worker, so its duration says nothing about the engine.
    COUNT = auto()
    DURATION = auto()


class Partitions(Protocol):
    """The leaders of all partitions."""

    node: Node

    async def call_at[Request, Response](
        self, partition: int, command: Command[Request, Response], request: Request
    ) -> Response:
        """Return the response of a partition's leader."""


@dataclass(frozen=True, slots=True, eq=False)
class Command[Request, Response]:
    """What a partition's leader does for a client, another node or the view.

    Attributes:
        name: the method of gRPC, if there is one. Nodes of neighbouring releases exchange it, so it never changes.
        waits: returns whether the handler gives a coroutine for a request. None if it never does.
        scope: what a token needs to call it by gRPC. Without a scope, only a token without scopes may.
        admits_limited: returns whether a caller who is limited to these job types may send a request, which has a
            `key`. Without it, no such caller may. `limited_callers` has the usual functions.
        kind: tells requests of unlike cost apart, which take turns when the node is busy. One kind keeps its order.
        takes_turn: false for a waiting handler that does no work itself.
        starts: returns whether a request starts instances, which `StartThrottle` slows down while the view lags.
            For any other request of such a command, only the response waits, because an event could miss a deadline.
        yields_to_view: it waits briefly while the view is far behind.
        check: runs first on the client's node, if the cluster has several partitions.
        waiting_ms: returns how long a request lets its response wait, which a forwarding node must allow.
    """

    name: str
    request_type: type[Request]
    response_type: type[Response]
    handler: Callable[[Partition, Request], Any]
    home: Home
    waits: Callable[[Request], bool] | None = None
    scope: Scope | None = None
    admits_limited: Callable[[State, Request, Collection[str]], bool] | None = None
    kind: Callable[[Partition, Request], Hashable] | None = None
    takes_turn: bool = True
    timing: Timing = Timing.NONE
    starts: Callable[[Node, Request], bool] | None = None
    yields_to_view: bool = False
    check: Callable[[Partitions, Request], Awaitable[None]] | None = None
    waiting_ms: Callable[[Request], int] | None = None


class _Options(TypedDict, total=False):
    scope: Scope
    admits_limited: Callable[[State, Any, Collection[str]], bool]
    kind: Callable[[Partition, Any], Hashable]
    takes_turn: bool
    timing: Timing
    starts: Callable[[Node, Any], bool]
    yields_to_view: bool
    check: Callable[[Partitions, Any], Awaitable[None]]
    waiting_ms: Callable[[Any], int]


# The commands of the modules that have been imported, by their names. `command_table` has all.
DECLARED: Final[dict[str, Command[Any, Any]]] = {}


def command[Request, Response](
    name: str, request_type: type[Request], response_type: type[Response], *, home: Home, **options: Unpack[_Options]
) -> Callable[[Callable[[Partition, Request], Response | Reply[Response]]], Command[Request, Response]]:
    """Declare a command whose handler runs at once. If it returns a reply, that reply must wait for the disk."""

    def declare(handler: Callable[[Partition, Request], Response | Reply[Response]]) -> Command[Request, Response]:
        return _add(Command(name, request_type, response_type, handler, home, **options))

    return declare


def _always_waits(_request: object) -> bool:
    return True


def waiting_command[Request, Response](
    name: str,
    request_type: type[Request],
    response_type: type[Response],
    *,
    home: Home,
    waits: Callable[[Request], bool] = _always_waits,
    **options: Unpack[_Options],
) -> Callable[[Callable[[Partition, Request], Awaitable[Response]]], Command[Request, Response]]:
    """Declare a command whose handler is a coroutine function. One that carries others says which of them `waits`."""

    def declare(handler: Callable[[Partition, Request], Awaitable[Response]]) -> Command[Request, Response]:
        return _add(Command(name, request_type, response_type, handler, home, waits, **options))

    return declare


def always(_node: Node, _request: object) -> bool:
    """Serve as `Command.starts` for a command whose every request starts instances."""
    return True


def _add[Request, Response](declared: Command[Request, Response]) -> Command[Request, Response]:
    if DECLARED.setdefault(declared.name, declared) is not declared:
        raise ValueError(f"The command {declared.name} is declared twice.")
    return declared
