"""What a partition needs again from another one after a salvage has discarded requests that it had received."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.partitioning import FIRST_PARTITION
from flowplane_engine.core.requests import AddProcess, Subscribe

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.core.requests import PartitionRequest
    from flowplane_engine.core.state import State


def repeat_requests(sender: State, receiver: int) -> Iterator[PartitionRequest]:
    """Yield the requests that the sender's state still implies. Each is safe to receive twice.

    Messages and signals that were delivered in the lost records are lost with them.
    """
    if sender.partition == FIRST_PARTITION:
        yield sender.controls
        yield from sender.resources.by_key.values()
        for it in sender.processes.values():
            yield AddProcess(it.key, it.version, it.id, it.resource_name, it.xml, it.element_ids, it.start_messages)
    for (name, correlation_key), waits in sender.message_subscriptions.items():
        if sender.find_remote_home(correlation_key) == receiver:
            yield from (Subscribe(it.key, name, correlation_key, it.process_id, it.is_once) for it in waits.values())
