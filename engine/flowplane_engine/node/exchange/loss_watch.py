"""Stops a cell whose logs lack records that another cell has heard of, as after a start from an older copy.

Each leader tells two other cells, its witnesses, how far its log goes. The others learn that from its regular reports.
All of them remember it, and repeat it in their own reports.

Design: docs/design/log.md#lost-disks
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
_OWN_FACT: Final = "own states"
# With two, a cell's latest state stays known while one more cell is down.
_WITNESSES: Final = 2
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
        self._unknown_writer = -1 - secrets.randbits(62)
        # A new link has cast doubt on the logs. Until that is cleared, nothing in them may reach the other cells.
        self._is_suspect = False
        # Where each log ended when this node last did not lead it.
        self._followed_until = dict.fromkeys(node.replicas, 0)
        self._told: dict[int, int] = {}
        self._heard_nodes: set[int] = set()
        self._witnesses: set[int] = set()
        # The nodes that are told once, because their links are new.
        self._newcomers: set[int] = set()
        self._pause: asyncio.TimerHandle | None = None
        self._has_doubts = asyncio.Event()
        node.set_data_check(DataCheck.PENDING)
        node.hear_of_divergence = lambda: self._note_divergence(node.first_replica.id)
        node.cells.serve(_STATES_TOPIC, self._receive)
        node.cells.share(_KNOWN_FACT, lambda: _encode(known.by_partition))
        node.cells.share(_OWN_FACT, self._report_states)
        node.cells.listeners.append(self._follow_reports)
        for replica in node.replicas.values():
            replica.listeners.append(self._notice_change)

    async def run(self, ask_peers: Callable[[], Awaitable[list[NodeReport]]]) -> None:
        """Check the logs before this node serves, and whenever a report casts doubt on them."""
        # A replay keeps the node so busy that a peer would seem not to answer.
        await self._wait_for_logs()
        self._hear([*await ask_peers(), *self._node.cells.reports.values()])
        while True:
            await self._wait_for_logs()
            self._has_doubts.clear()
            with suppress(LogUnavailable, RequestFailed, Unavailable):
                await self._check()
                if self._node.data_check is DataCheck.PASSED:
                    await self._has_doubts.wait()
                    continue
            await asyncio.sleep(_RECHECK_SECONDS)

    @property
    def is_trusted(self) -> bool:
        """Whether this cell may exchange requests and states. An older copy must leave no trace in the other cells."""
        # No check runs while a replica is loaded again, which must not cut off the other partitions.
        is_suspect = self._is_suspect and self._node.has_read_logs
        return not is_suspect and self._node.data_check is DataCheck.PASSED

    async def report_loss(self, partition: int) -> None:
        """Stop, because another cell knows requests that a leader's state lacks.

        Raises:
            Unavailable: another node has taken over unnoticed, which explains those requests.
        """
        await self._node.replicas[partition].partition.wait_for_disk()
        self._note_divergence(partition)

    def _note_divergence(self, partition: int) -> None:
        """Stop for good on these folders, because a log has gone on without records that it once had.

        The other cells are not told, so the cell serves again as soon as its current folders are back.
        """
        if self._node.has_diverged:
            return
        self._node.has_diverged = True
        known = self._known.find(partition)
        position = max(self._node.replicas[partition].log.last_position, known.position) + _UNREACHABLE_POSITIONS
        self._known.advance(partition, known._replace(position=position))
        self._stop([partition])
        self._has_doubts.set()

    # This cell's logs -------------------------------------------------------------------------------------------------

    async def _wait_for_logs(self) -> None:
        while not self._node.has_read_logs:
            await asyncio.sleep(_POLL_SECONDS)

    def _hear(self, reports: Iterable[NodeReport]) -> None:
        for fact in filter(None, (report.facts.get(_KNOWN_FACT) for report in reports)):
            for partition, state in _decode(fact).items():
                if partition in self._node.replicas and state.writer != self._unknown_writer:
                    self._compare(partition, state)
        if self._list_doubts():
            self._has_doubts.set()

    def _compare(self, partition: int, state: KnownState) -> None:
        self._node.is_known_elsewhere = True
        writer = self._find_writer(partition, state.position)
        if writer != state.writer:
            self._known.advance(partition, state)
            if writer > 0 and state.writer > 0:
                self._note_divergence(partition)

    def _find_writer(self, partition: int, position: int) -> int:
        writers = self._node.replicas[partition].writers
        assert writers is not None
        return writers.find(position) or self._unknown_writer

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
                # After a restart, the other nodes of this cell must still hear of a divergence.
                node.has_diverged |= any(doubts[it] - ends[it] > _UNREACHABLE_POSITIONS // 2 for it in short)
                self._stop(short)
                return
        if all(position <= doubts.get(it, 0) for it, position in self._list_doubts().items()):
            self._is_suspect = False
        if not self._has_doubts.is_set():
            node.set_data_check(DataCheck.PASSED)
            self._tell_soon()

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

    async def _receive(self, content: bytes) -> bytes:
        self._remember(content)
        return b""

    def _remember(self, content: bytes) -> None:
        for partition, state in _decode(content).items():
            self._known.advance(partition, state)

    def _follow_reports(self) -> None:
        reports = self._node.cells.reports
        self._hear(reports.values())
        for fact in filter(None, (report.facts.get(_OWN_FACT) for report in reports.values())):
            self._remember(fact)
        new_nodes = reports.keys() - self._heard_nodes
        if new_nodes:
            self._is_suspect |= self._has_doubts.is_set()
        self._heard_nodes = set(reports)
        self._newcomers = (self._newcomers | new_nodes) & self._heard_nodes
        earlier_witnesses = self._witnesses
        self._witnesses = self._choose_witnesses()
        if new_nodes or self._witnesses - earlier_witnesses:
            self._told.clear()
            self._tell_soon()

    def _choose_witnesses(self) -> set[int]:
        """Return the nodes of the next cells that this node reaches, and those of releases that read no `_OWN_FACT`."""
        layout = self._node.layout
        reports = self._node.cells.reports
        cells = sorted({it.cell for it in reports.values()}, key=lambda cell: (cell - layout.cell) % layout.cells)
        chosen = cells[:_WITNESSES]
        return {node_id for node_id, it in reports.items() if it.cell in chosen or _OWN_FACT not in it.facts}

    def _report_states(self) -> bytes:
        # A node whose report is yet to be checked may know that this is an older copy. It must not forget that.
        if not self._node.cells.linked_nodes <= self._heard_nodes:
            return _encode({})
        return _encode(self._list_states())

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
        states = {it: state for it, state in self._list_states().items() if state.position != self._told.get(it)}
        if states:
            self._told |= {partition: state.position for partition, state in states.items()}
            self._node.cells.tell_nodes(self._witnesses | self._newcomers, _STATES_TOPIC, _encode(states))
            self._newcomers.clear()
            self._pause = asyncio.get_running_loop().call_later(_TELL_SECONDS, self._tell)

    def _list_states(self) -> dict[int, KnownState]:
        """Return the states of the partitions that this node leads, as far as other cells may hear of them."""
        if not self.is_trusted:
            return {}
        doubts = self._list_doubts()
        states = {}
        for partition, replica in self._node.replicas.items():
            # A cell that has not been added yet may still be replaced by an empty one.
            is_in_use = replica.partition.is_leading and partition <= replica.known_partitions
            if is_in_use and partition not in doubts:
                position = replica.log.last_position
                state = replica.state
                writer = self._find_writer(partition, position)
                states[partition] = KnownState(position, state.last_key, state.now, replica.known_partitions, writer)
        return states
