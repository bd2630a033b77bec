"""What a chain has of the view: a checkpoint in its first segment, and the new entries and events in each.

The chain's log brings the checkpoint's history up to any later time, so the history itself is uploaded only once.
"""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING, Protocol

from flowplane_engine.node.backup.contents import name_earlier_log
from flowplane_engine.protocol.history import EVENT_RECORDS, GAP_POSITION, Checkpoint
from flowplane_engine.storage.log import frames
from flowplane_engine.storage.log.errors import LogDamaged

if TYPE_CHECKING:
    from contextlib import ExitStack
    from pathlib import Path

    from flowplane_engine.node.backup.contents import Chain
    from flowplane_engine.node.partitions.entries import Changes, EntryStore
    from flowplane_engine.node.partitions.event_log import EventLog
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.storage.log.stream import Log

logger = logging.getLogger(__name__)


class Views(Protocol):
    """The cluster's views."""

    async def wait_until_whole(self) -> None:
        """Return when their settings and files can be backed up, which takes a moment after an upgrade or a restore."""

    def find_generation(self) -> int:
        """Return the generation of the files that a checkpoint would have now, or 0 if there are none."""

    def has_space_for_checkpoint(self) -> bool:
        """Return whether this node's disk could take a checkpoint now."""

    async def take_checkpoint(self, folder: Path, stack: ExitStack) -> tuple[int, Checkpoint]:
        """Copy their files into a folder that the stack deletes, and return their generation too."""


class ViewData:
    """Adds the view's checkpoint, entries and events to chains. Every coroutine raises `RequestFailed`."""

    def __init__(self, node: Node, entries: EntryStore, events: EventLog, views: Views) -> None:
        self.views = views
        self._node = node
        self._entries = entries
        self._events = events

    async def find_change(self, chain: Chain | None) -> int | None:
        """Return when the entries or events last changed, unless a chain has that."""
        entries_head = await self._entries.read_head()
        events_head = await self._events.refresh()
        entries_end = chain.entries if chain else None
        events_end = chain.events if chain else None
        times = []
        for head, end in ((entries_head, entries_end), (events_head, events_end)):
            origin, position = end or ("", 0)
            if not origin.startswith(head.id) or position < head.last:
                times.append(head.last_at)
        return max(times, default=None)

    async def read_changes(self, chain: Chain | None) -> Changes:
        """Return the entries that a chain lacks."""
        if chain and chain.entries:
            return await self._entries.read_changes(*chain.entries)
        return await self._entries.read_changes()

    async def begin(
        self, chain: Chain, starts: dict[int, int], folder: Path, stack: ExitStack, *, is_backup: bool
    ) -> None:
        """Add a checkpoint to a first segment, with the records between it and the snapshots at these positions."""
        checkpoint = Checkpoint(lacks_events=True)
        # A backup fails without the history. A restore point does without, because archiving the log must not wait. The
        # next chain then has the history.
        if is_backup or self.views.has_space_for_checkpoint():
            chain.generation, checkpoint = await self.views.take_checkpoint(folder, stack)
        else:
            logger.error("archive_lacks_history reason=no_space")
        chain.checkpoint_size = sum(checkpoint.sizes.values())
        chain.has_gap = bool(checkpoint.damaged_files)
        if checkpoint.lacks_events:
            gap = frames.wrap(GAP_POSITION, b"%d" % self._node.clock.read_ms())
            chain.checkpoint_size += (folder / EVENT_RECORDS).write_bytes(gap)
        for partition, start in starts.items():
            position = checkpoint.positions.get(partition, 0)
            if chain.generation and 0 <= position < start:
                file = folder / name_earlier_log(partition)
                try:
                    await export_log(self._node.replicas[partition].log, position, start, file)
                except LogDamaged:
                    # A view that lags beyond the log gets the same gap as a restore.
                    chain.has_gap = True
                chain.checkpoint_size += file.stat().st_size
        if stream := (await self._events.refresh()).id:
            chain.events = stream, checkpoint.event_positions.get(stream, 0)

    async def export_events(self, chain: Chain, folder: Path) -> None:
        """Write the records that a chain lacks, and note them there. Raises `LogDamaged` if it cannot be continued."""
        if not (head := await self._events.refresh()).id:
            return
        if chain.events and chain.events[0] == head.id:
            position = chain.events[1]
        else:
            position = 0
        if chain.segments and not head.first - 1 <= position <= head.last:
            raise LogDamaged("the event log was truncated")
        with (folder / EVENT_RECORDS).open("ab") as file:
            async for found, record in self._events.read(max(position, head.first - 1), head.last):
                if found != position + 1:
                    if chain.segments:
                        raise LogDamaged("the event log was truncated")
                    # An empty record marks the gap.
                    file.write(frames.wrap(found - 1, b""))
                    chain.has_gap = True
                position = found
                file.write(frames.wrap(position, record))
        chain.events = head.id, head.last

    def record_archived(self, chain: Chain | None) -> None:
        """Note that the backup store has a chain."""
        if chain and chain.events:
            self._events.archived_position = chain.events[1]


async def export_log(log: Log, after: int, through: int, target: Path) -> None:
    """Write a partition's records into a file. Raises as `Log.read`."""
    with target.open("wb") as file:
        async for record in log.read(after, through):
            after += 1
            file.write(frames.wrap(after, record))
