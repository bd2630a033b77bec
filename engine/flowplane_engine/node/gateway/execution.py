"""Runs a command on a partition that this node leads, in its turn (`node.partitions.time_sharing`)."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, cast

from flowplane_engine.support.replies import Reply

if TYPE_CHECKING:
    from collections.abc import Hashable

    from flowplane_engine.node.gateway.declaration import Command
    from flowplane_engine.node.partitions.partition import Partition


def run_on[Request, Response](
    partition: Partition, command: Command[Request, Response], request: Request
) -> Reply[Response]:
    """Run a command now if it can, and otherwise as soon as it is its turn."""
    return try_at_once(partition, command, request) or Reply(run_in_turn(partition, command, request))


def try_at_once[Request, Response](
    partition: Partition, command: Command[Request, Response], request: Request
) -> Reply[Response] | None:
    """Run a command, unless its handler waits or the node has no time for it now."""
    if command.waits is not None and command.waits(request):
        return None
    if not partition.time_sharing.try_admit(_classify(partition, command, request)):
        return None
    return partition.run(partial(command.handler, partition, request))


async def run_in_turn[Request, Response](
    partition: Partition, command: Command[Request, Response], request: Request
) -> Response:
    """The turn comes before the handler reads the state, so that its checks hold for its writes."""
    if command.takes_turn:
        await partition.take_turn(_classify(partition, command, request), request)
    if command.waits is not None and command.waits(request):
        return cast("Response", await command.handler(partition, request))
    return cast("Response", await partition.run(partial(command.handler, partition, request)))


def _classify[Request, Response](
    partition: Partition, command: Command[Request, Response], request: Request
) -> Hashable:
    if command.kind is None:
        return command.name
    return command.name, command.kind(partition, request)
