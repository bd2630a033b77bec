"""What a partition needs again from another one after a salvage has discarded requests between them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.commands.added_partitions import make_addition
from flowplane_engine.core.partitioning import FIRST_PARTITION
from flowplane_engine.core.records.requests import Subscribe
from flowplane_engine.core.state.formats import FLOW_CONTROL_FORMAT, require_format
from flowplane_engine.core.state.listings import list_waits
from flowplane_engine.core.tables.instances import MessageSubscription

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.records.requests import PartitionRequest
    from flowplane_engine.core.state.state import State


def repeat_requests(sender: State, receiver: int) -> Iterator[PartitionRequest]:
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
            yield Subscribe(wait.key, wait.name, wait.correlation_key, wait.process_id, wait.is_once)


def take_back_lost_settings(tokens: Tokens, receiver: int, receiver_format: int) -> None:
    """Send the cluster variables and job limits again, because the receiver may have changes that this log has lost.

    People see only those of the first partition, so they could not notice that another one differs.
    """
    state = tokens.state
    if state.partition == FIRST_PARTITION and max(state.format, receiver_format) >= FLOW_CONTROL_FORMAT:
        require_format(tokens, FLOW_CONTROL_FORMAT, FLOW_CONTROL_FORMAT)
        for request in state.list_variables_and_limits():
            tokens.send(receiver, request)
