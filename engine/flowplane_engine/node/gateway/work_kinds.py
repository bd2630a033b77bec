"""Tells requests of unlike cost apart, for `Command.kind`."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Hashable

    from flowplane_engine.node.partitions.partition import Partition


def classify_start(process_id: str, process_key: int, variables: str | bytes) -> Hashable:
    """Tell starts apart by their process and their rough size. A hash keeps a client's long text out of memory."""
    return hash(process_id), process_key, len(variables).bit_length() // 2


def classify_job(partition: Partition, request: Any) -> Hashable:
    """Tell jobs apart by their element. The request has the job's `key`. This loads no job from the disk."""
    key: int = request.key
    waits = partition.engine.state.waits
    if key in waits:
        return id(waits[key].owner.element)
    return None
