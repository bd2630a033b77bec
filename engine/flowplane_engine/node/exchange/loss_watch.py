"""Stops a cell whose logs lack records that another cell has heard of, as after a start from an older copy (ADR 41).

Each leader tells the other cells how far its log goes. They remember that, and repeat it in their reports.
"""

from __future__ import annotations

import asyncio
import logging
import secrets
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.node.errors import Unavailable
from flowplane_engine.node.partitions.node import DataCheck
from flowplane_engine.storage.continuation import SKIPPED_POSITIONS
from flowplane_engine.storage.known_states import KnownState, KnownStates
from flowplane_engine.storage.log.client import RequestFailed
from flowplane_engine.storage.log.errors import LogUnavailable

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterable

    from flowplane_engine.node.cells.reports import NodeReport
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.partitions.replica import Replica

logger = logging.getLogger(__name__)

_STATES_TOPIC: Final = "states"
_KNOWN_FACT: Final = "known states"
# A busy cell tells of its batches this often, and a quiet one at once.
_TELL_SECONDS: Final = 0.1
_POLL_SECONDS: Final = 0.02
_RECHECK_SECONDS: Final = 1.0
# Only a continuation advances a log this far.
_UNREACHABLE_POSITIONS: Final = SKIPPED_POSITIONS // 100

_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(dict[int, KnownState]).decode


class LossWatch:
    """Sets `Node.data_check`, and remembers the states of the other cells for their own checks."""

    def __init__(self, node: Node, known: KnownStates) -> None:
        self._node = node
        self._known = known
        self._reporter = secrets.randbits(63)
        # Where each log ended when this node last did not lead it.
        self._followed_until = dict.fromkeys(node.replicas, 0)
        self._told: dict[int, int] = {}
        self._told_nodes: set[int] = set()
        self._pause: asyncio.TimerHandle | None = None
        self._has_doubts = asyncio.Event()
        node.set_data_check(DataCheck.PENDING)
        node.cells.serve(_STATES_TOPIC, self._remember)
        node.cells.share(_KNOWN_FACT, lambda: _encode(known.by_partition))
        node.cells.listeners.append(self._follow_reports)
        for replica in node.replicas.values():
            replica.listeners.append(self._notice_change)

    async def run(self, ask_peers: Callable[[], Awaitable[list[NodeReport]]]) -> None:
        """Check the logs before this node serves, and whenever a report casts doubt on them."""
        # A replay keeps the node so busy that a peer would seem not to answer.
        await self._wait_for_logs()
        self._hear(await ask_peers())
        while True:
            await self._wait_for_logs()
            self._has_doubts.clear()
            with suppress(LogUnavailable, RequestFailed, Unavailable):
                await self._check()
                if self._node.data_check is DataCheck.PASSED:
                    await self._has_doubts.wait()
                    continue
            await asyncio.sleep(_RECHECK_SECONDS)

    async def report_loss(self, partition: int) -> None:
        """Stop, because another cell knows requests that a leader's state lacks.

        Raises:
            Unavailable: another node has taken over unnoticed, which explains those requests.
        """
        await self._node.replicas[partition].partition.wait_for_disk()
        self._note_divergence(partition)

    def _note_divergence(self, partition: int) -> None:
        """Stop until a person decides, because a log has gone on without records that it once had."""
        known = self._known.find(partition)
        position = self._node.replicas[partition].log.last_position + _UNREACHABLE_POSITIONS
        self._known.advance(partition, known._replace(position=position))
        if self._node.layout.is_cluster:
            # The other nodes of this cell learn of it from the reports of the other cells.
            self._node.cells.tell_all(_STATES_TOPIC, _encode({partition: self._known.find(partition)}))
        self._stop([partition])
        self._has_doubts.set()

    # This cell's logs -------------------------------------------------------------------------------------------------

    async def _wait_for_logs(self) -> None:
        while not self._node.has_read_logs:
            await asyncio.sleep(_POLL_SECONDS)

    def _hear(self, reports: Iterable[NodeReport]) -> None:
        for fact in filter(None, (report.facts.get(_KNOWN_FACT) for report in reports)):
            for partition, state in _decode(fact).items():
                if partition in self._node.replicas and state.reporter != self._reporter:
                    self._known.advance(partition, state)
        if self._list_doubts():
            self._has_doubts.set()

    def _list_doubts(self) -> dict[int, int]:
        """Return the reported records that this node has neither read nor written, by partition."""
        known = {partition: self._known.find(partition).position for partition in self._node.replicas}
        return {it: position for it, position in known.items() if position > self._followed_until[it]}

    async def _check(self) -> None:
        """In a cell of several nodes, this one may only be behind the others, so the log servers must confirm."""
        node = self._node
        doubts = self._list_doubts()
        for partition in doubts:
            if await self._has_diverged(node.replicas[partition], doubts[partition]):
                self._note_divergence(partition)
                return
        if doubts:
            await node.confirm_ends()
            ends = await node.find_each_end()
            if short := [partition for partition, position in doubts.items() if ends[partition] < position]:
                self._stop(short)
                return
        if not self._has_doubts.is_set():
            node.set_data_check(DataCheck.PASSED)

    async def _has_diverged(self, replica: Replica, position: int) -> bool:
        """Return whether this node has written other records in the place of those up to a position."""
        if not replica.partition.is_leading:
            return False
        # This fails if another node has taken over, and has written that record since.
        await replica.partition.wait_for_disk()
        return self._followed_until[replica.id] < min(position, replica.log.last_position)

    def _stop(self, partitions: list[int]) -> None:
        if self._node.data_check is not DataCheck.FAILED:
            logger.error("cell_data_outdated partitions=%s", partitions)
            self._node.set_data_check(DataCheck.FAILED)
            self._node.cells.announce()

    # Telling and remembering ------------------------------------------------------------------------------------------

    async def _remember(self, content: bytes) -> bytes:
        for partition, state in _decode(content).items():
            self._known.advance(partition, state)
        return b""

    def _follow_reports(self) -> None:
        reports = self._node.cells.reports
        self._hear(reports.values())
        if reports.keys() - self._told_nodes:
            self._told.clear()
            self._tell_soon()
        self._told_nodes = set(reports)

    def _notice_change(self, replica: Replica) -> None:
        if replica.partition.is_leading:
            self._tell_soon()
        else:
            self._followed_until[replica.id] = replica.log.last_position

    def _tell_soon(self) -> None:
        if self._pause is None:
            self._tell()

    def _tell(self) -> None:
        self._pause = None
        doubts = self._list_doubts()
        states = {}
        for partition, replica in self._node.replicas.items():
            position = replica.log.last_position
            # A cell that has not been added yet may still be replaced by an empty one.
            is_in_use = replica.partition.is_leading and partition <= replica.known_partitions
            if is_in_use and partition not in doubts and position != self._told.get(partition):
                self._told[partition] = position
                state = replica.state
                states[partition] = KnownState(
                    position, state.last_key, state.now, replica.known_partitions, self._reporter
                )
        if states:
            self._node.cells.tell_all(_STATES_TOPIC, _encode(states))
            self._pause = asyncio.get_running_loop().call_later(_TELL_SECONDS, self._tell)
