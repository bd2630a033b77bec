"""Finds the partitions of idempotency keys and of messages.

No key moves when a cluster grows. A start visits its key's homes in the order in which they were added. A home answers
a repeat, and passes a new key on once it has logged that it takes no such keys. So only one home can take a key, and
every repeat gets there. A start skips the earlier homes once their keys from before the growth have expired.

Once business ids have been made unique, the home of a start's business id is one more home of its key, and the last.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.partitioning import FIRST_PARTITION, list_added_homes, partition_of_message
from flowplane_engine.core.state.formats import OUTAGES_FORMAT
from flowplane_engine.node.errors import CommandFailed, NotLeader, Overloaded, Unavailable
from flowplane_engine.node.gateway.grpc_messages.events import MessagePublication
from flowplane_engine.node.gateway.own_protocol import MessageCorrelation

if TYPE_CHECKING:
    from flowplane_engine.core.state.state import State
    from flowplane_engine.node.partitions.node import Node

_DRAINED_FACT: Final = "drained homes"
_decode_drained = msgspec.msgpack.Decoder(dict[int, int]).decode


class Homes:
    """The homes as this node knows them. Outdated knowledge only causes a detour."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._first_count = node.layout.message_partitions
        # See `KeyHomes`. Neither number ever decreases, so they outlast the links.
        self._settled = self._first_count
        self._drained_elsewhere: dict[int, int] = {}
        if node.layout.partitions > self._first_count:
            node.cells.share(_DRAINED_FACT, lambda: msgspec.msgpack.encode(self._list_drained()))
            node.cells.listeners.append(self._follow_reports)

    def find_for_key(self, idempotency_key: str) -> int:
        """Return the first partition that may know a key."""
        if added := list_added_homes(idempotency_key, self._first_count, self._count_settled()):
            return added[-1]
        return partition_of_message(idempotency_key, self._first_count)

    def find_for_message(self, request: MessagePublication | MessageCorrelation, state: State) -> int | None:
        """Return a message's partition, or None if any will do, because the message can only start instances."""
        if request.business_id and not request.correlation_key:
            # No subscription takes such a message, but it may have to wait until its id is free.
            return partition_of_message(request.business_id, self._first_count)
        if (
            request.correlation_key
            or (isinstance(request, MessagePublication) and request.message_id)
            or not state.message_starts.get(request.name)
            or state.processes.may_wait_for(request.name, besides=())
            # A leader of an earlier release would not check this against its own, newer definitions.
            or self._node.find_common_format() < OUTAGES_FORMAT
        ):
            return partition_of_message(request.correlation_key, self._first_count)
        return None

    def prepare_for_key(self, partition_id: int) -> None:
        """Bring a partition that this node leads up to date, before it gets a start with a key.

        Doing so before every start also covers a growth under an earlier release, and a restore that has undone this.

        Raises:
            NotLeader: the partition is still being added.
        """
        partition = self._node.replicas[partition_id].partition
        state = partition.engine.state
        if partition_id > self._first_count and partition_id > self._node.growth.count_open():
            raise NotLeader
        keys = state.start_keys
        if state.partitions <= max(keys.homes.settled, self._first_count):
            return
        settled = self._count_settled()
        if state.partitions > keys.homes.count or settled > keys.homes.settled or keys.has_expired(partition.read_ms()):
            # A new key is then refused for the same reason, but a repeat is still answered.
            with suppress(Overloaded, Unavailable, CommandFailed):
                partition.check_capacity()
                partition.execute(partition.engine.spread_start_keys, settled)
                partition.request_commit()

    def _count_settled(self) -> int:
        partitions = self._node.layout.partitions
        if self._settled < partitions:
            logged = max(state.start_keys.homes.settled for state in self._node.list_states())
            settled = max(self._settled, logged)
            drained = self._drained_elsewhere | self._list_drained()
            while all(drained.get(home, 0) > settled for home in range(FIRST_PARTITION, settled + 1)):
                settled += 1
            self._settled = min(settled, partitions)
        return self._settled

    def _list_drained(self) -> dict[int, int]:
        return {state.partition: state.start_keys.homes.drained for state in self._node.list_states()}

    def _follow_reports(self) -> None:
        for report in self._node.cells.reports.values():
            if fact := report.facts.get(_DRAINED_FACT):
                for home, count in _decode_drained(fact).items():
                    self._drained_elsewhere[home] = max(count, self._drained_elsewhere.get(home, 0))
