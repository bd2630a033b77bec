"""What a partition needs again from another one after a salvage has discarded requests between them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.commands.added_partitions import make_addition
from flowplane_engine.core.partitioning import FIRST_PARTITION
from flowplane_engine.core.records.events import PartitionAdded, RequestsDelivered
from flowplane_engine.core.records.requests import Renumber, Subscribe
from flowplane_engine.core.state.formats import CONTROLS_FORMAT, FLOW_CONTROL_FORMAT, require_format
from flowplane_engine.core.state.listings import list_waits
from flowplane_engine.core.tables.instances import MessageSubscription

if TYPE_CHECKING:
    from collections.abc import Container, Iterator, Mapping

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.records.requests import PartitionRequest
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.outbox import Outbox
    from flowplane_engine.core.tables.snapshot_rows import PartitionRow


def repeat_requests(sender: State, receiver: int, *, is_other_cell: bool = False) -> Iterator[PartitionRequest]:
    """Yield the requests that the sender's state still implies. Each is safe to receive twice.

    Messages and signals that were delivered in the lost records are lost with them.
    """
    if sender.partition == FIRST_PARTITION:
        yield from sender.list_definitions()
        yield from (make_addition(sender, count + 1) for count in range(sender.message_partitions, sender.partitions))
    if receiver == FIRST_PARTITION:
        yield from (share.report for share in sender.job_shares.own.values() if share.report)
    for wait in list_waits(sender):
        if isinstance(wait, MessageSubscription) and sender.find_remote_home(wait.correlation_key) == receiver:
            instances = (wait.owner.process_instance.key, wait.owner.root.key) if is_other_cell else ()
            request = Subscribe(wait.key, wait.name, wait.correlation_key, wait.process_id, wait.is_once, 0, instances)
            request.business_id = wait.business_id
            yield request


def take_back_lost_settings(tokens: Tokens, receiver: int, receiver_format: int) -> None:
    """Send all that people have set again, because the receiver may have changes that this log has lost.

    People see only the settings of the first partition, so they could not notice that another one differs.
    """
    state = tokens.state
    needed = min(max(state.format, receiver_format), FLOW_CONTROL_FORMAT)
    if state.partition == FIRST_PARTITION and needed >= CONTROLS_FORMAT:
        require_format(tokens, needed, needed)
        for request in state.list_settings():
            tokens.send(receiver, request)
        # The lost records may have been adding a partition, of which only some others have heard.
        for count in range(state.message_partitions, state.partitions):
            tokens.send(receiver, make_addition(state, count + 1))


def repeat_additions(state: State, partitions: int) -> None:
    """Give a state the partitions that its lost records have added, so that it has an outbox to mark for each."""
    for partition in range(state.partitions + 1, partitions + 1):
        state.format = max(state.format, FLOW_CONTROL_FORMAT)
        state.apply_all([PartitionAdded(partition, 0)])


def mark_salvaged_outboxes(outboxes: Mapping[int, Outbox | PartitionRow], own_cell: Container[int]) -> None:
    """Put a mark at the end of each of a salvaged partition's outboxes for other cells.

    The receiver may know the next numbers from requests that this log has lost, and would skip new requests with those
    numbers. Its cell may be down for long, so the mark must outlast restarts.
    """
    for receiver, outbox in outboxes.items():
        if receiver not in own_cell:
            outbox.sent += 1
            outbox.pending.append(Renumber())


def renumber_requests(tokens: Tokens, receiver: int, received: int) -> None:
    """Send the requests that follow an outbox's mark again, in their order, with numbers that were never used."""
    outbox = tokens.state.outboxes[receiver]
    later = [request for request in outbox.pending if not isinstance(request, Renumber)]
    tokens.emit(RequestsDelivered(receiver, max(received, outbox.sent)))
    for request in later:
        tokens.send(receiver, request)
