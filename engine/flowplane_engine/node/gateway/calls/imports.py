"""Carries the commands of `node.gateway.imports`, which a node imports only when it gets the first one."""

from __future__ import annotations

from functools import cache
from importlib import import_module
from typing import TYPE_CHECKING, Any, Self

import msgspec

from flowplane_engine.node.gateway.declaration import waiting_command
from flowplane_engine.node.gateway.own_protocol import Found, OwnMessage
from flowplane_engine.node.gateway.routing import AllPartitions, NamedPartition

if TYPE_CHECKING:
    from flowplane_engine.node.partitions.partition import Partition


class ImportCall(OwnMessage):
    """A command of an import. Between nodes, the command is JSON, in which variables keep their text."""

    partition: int
    import_id: str
    command: Any

    def SerializeToString(self) -> bytes:  # noqa: N802
        """See `OwnMessage`."""
        return msgspec.msgpack.encode(ImportCall(self.partition, self.import_id, msgspec.json.encode(self.command)))

    @classmethod
    def FromString(cls, content: bytes) -> Self:  # noqa: N802
        """See `OwnMessage`."""
        call = msgspec.msgpack.decode(content, type=cls)
        call.command = _load_dispatch().decode_command(call.command)
        return call


@cache
def _load_dispatch() -> Any:
    """This saves memory on the nodes that never get such a call."""
    return import_module("flowplane_engine.node.gateway.imports.dispatch")


async def _run(partition: Partition, call: ImportCall) -> Found:
    found: Found = await _load_dispatch().run_call(partition, call)
    return found


run_import = waiting_command("RunImport", ImportCall, Found, home=NamedPartition())(_run)
decide_import = waiting_command("DecideImport", ImportCall, Found, home=AllPartitions())(_run)
