"""Finds out what takes a node's memory and disk."""

from __future__ import annotations

import heapq
import os
import time
from collections import Counter
from contextlib import suppress
from operator import attrgetter
from pathlib import Path
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.limits.memory_limits import MEGABYTE
from flowplane_engine.core.state.listings import list_roots
from flowplane_engine.core.tables.process_versions import MODEL_FACTOR
from flowplane_engine.core.waits.message_quota import SHARE_FOR_ANY_NAME
from flowplane_engine.node.partitions.capacity import return_free_memory
from flowplane_engine.node.partitions.key_room import measure_key_room
from flowplane_engine.protocol.messages import (
    ATTACHMENT_QUOTA,
    KEY_ROOM,
    MESSAGE_QUOTA,
    MessageUse,
    ProcessUse,
    ResourceUse,
)

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from flowplane_engine.core.state.state import State
    from flowplane_engine.node.partitions.node import Node

USE_TOPIC: Final = "resource use"
_CHANGE_TOPIC: Final = "changed use"
_SHORTAGES_FACT: Final = "shortages"
_NEARLY_FULL_SHARE: Final = 0.9
_MAX_ROWS: Final = 20
_MAX_ROWS_OF_A_CELL: Final = 1000
_SIZE: Final = attrgetter("size")
_MAX_NAME_LENGTH: Final = 1000
# No command runs during a measurement, so a costly one is used for this many times as long as it took.
_REUSE_FACTOR: Final = 50
_COSTLY_SECONDS: Final = 0.02
_DISK_SECONDS: Final = 30
_FOLDERS: Final = {
    "log": "log",
    "snapshots": "snapshots",
    "view": "history",
    "events": "events",
    "previous": "rollback",
}


class ResourceMeter:
    """Measures this node. Every node of a cell holds the same instances and messages."""

    def __init__(self, node: Node, folder: Path) -> None:
        self._node = node
        self._folder = folder
        self._use: ResourceUse | None = None
        self._measured_at = 0.0
        self._reuse_seconds = 0.0
        self._disk_bytes = 0
        self._disk_due_at = 0.0
        node.cells.serve(USE_TOPIC, self._serve_cell)
        node.cells.serve(_CHANGE_TOPIC, self._hear_of_change)
        node.cells.share(_SHORTAGES_FACT, lambda: ",".join(self.list_shortages()).encode())

    def name_all_shortages(self) -> list[str]:
        """Return the shortages of all cells that this node reaches."""
        names = list(self.list_shortages())
        for report in self._node.cells.reports.values():
            names += report.facts.get(_SHORTAGES_FACT, b"").decode().split(",")
        return list(dict.fromkeys(filter(None, names)))

    def measure_document_share(self) -> float:
        """Return how much of their quota the documents take, by their number or by their size."""
        first = self._node.first_replica
        limits = first.partition.memory_limits.find_limits(first.state.controls)
        stored = first.state.attachments
        return max(stored.count / limits.document_count, stored.size / limits.document_megabytes / MEGABYTE)

    def is_message_quota_reached(self) -> bool:
        """Return whether the quota of buffered messages has room only for the names that use little of it."""
        first = self._node.first_replica
        quota = first.partition.memory_limits.find_limits(first.state.controls).message_megabytes * MEGABYTE
        return sum(state.messages.unreceived_bytes for state in self._node.list_states()) >= SHARE_FOR_ANY_NAME * quota

    def list_shortages(self) -> dict[str, list[int]]:
        """Return the nodes that have each shortage. A nearly full quota affects the whole cell, and has no nodes."""
        shortages: dict[str, list[int]] = {}
        for member in self._node.members:
            if member.shortage:
                shortages.setdefault(member.shortage, []).append(member.node_id)
        if self.measure_document_share() >= _NEARLY_FULL_SHARE:
            shortages[ATTACHMENT_QUOTA] = []
        if self.is_message_quota_reached():
            shortages[MESSAGE_QUOTA] = []
        # A disk that is already low has a report of its own.
        if measure_key_room(self._node).is_short and not self._node.capacity.disk.is_low:
            shortages[KEY_ROOM] = []
        return shortages

    def measure_disk(self) -> int:
        """Return the size of the node's files. Open pages ask often, so they share a measurement."""
        if (now := time.monotonic()) >= self._disk_due_at:
            self._disk_bytes = sum(_measure_files(self._folder).values())
            self._disk_due_at = now + _DISK_SECONDS
        return self._disk_bytes

    def measure_data(self) -> int:
        """Return the present size of the node's files, without the rollback data."""
        return sum(size for kind, size in _measure_files(self._folder).items() if kind != "rollback")

    def forget(self) -> None:
        """Have the next call measure again, also in the other cells."""
        self._use = None
        self._node.cells.tell_all(_CHANGE_TOPIC, b"")

    async def _hear_of_change(self, _content: bytes) -> bytes:
        self._use = None
        return b""

    def measure(self, max_age_seconds: float = 0, others: Sequence[ResourceUse] = ()) -> ResourceUse:
        """Return the use of memory and disk, added to that of other cells. A recent measurement is reused."""
        return _add_uses([self._measure_whole(max_age_seconds), *others])

    async def _serve_cell(self, _content: bytes) -> bytes:
        return msgspec.msgpack.encode(self._measure_whole(0))

    def _measure_whole(self, max_age_seconds: float) -> ResourceUse:
        if self._use is None or time.monotonic() - self._measured_at > max(max_age_seconds, self._reuse_seconds):
            return_free_memory()
            started_at = time.process_time()
            capacity = self._node.capacity
            states = self._node.list_states()
            # What is small in one cell may be among the largest of all cells together.
            rows = _MAX_ROWS if self._node.layout.cells == 1 else _MAX_ROWS_OF_A_CELL
            files = [resource.content for resource in states[0].resources.by_key.values()]
            key_room = measure_key_room(self._node)
            self._use = ResourceUse(
                memory_size=capacity.memory_bytes,
                memory_limit=capacity.full_bytes,
                processes=_keep_notable(_measure_processes(states), rows),
                messages=heapq.nlargest(rows, _measure_messages(states), key=_SIZE),
                unreceived_size=sum(state.messages.unreceived_bytes for state in states),
                version_count=len(files) + len(states[0].processes),
                models_size=sum(state.processes.size + MODEL_FACTOR * sum(map(len, files)) for state in states),
                disk_free_size=capacity.disk.free_bytes,
                disk_sizes=_measure_files(self._folder),
                document_count=states[0].attachments.count,
                documents_size=states[0].attachments.size,
                idempotency_key_count=key_room.used,
                idempotency_key_room=key_room.left,
            )
            cost = time.process_time() - started_at
            self._measured_at = time.monotonic()
            if cost > _COSTLY_SECONDS:
                self._reuse_seconds = cost * _REUSE_FACTOR
            else:
                self._reuse_seconds = 0
        return self._use


def _measure_processes(states: Sequence[State]) -> list[ProcessUse]:
    uses: dict[str, ProcessUse] = {}
    for state in states:
        for key in state.processes:
            process_id = state.processes.read_id(key)
            if process_id not in uses:
                uses[process_id] = ProcessUse(process_id, is_paused=process_id in states[0].paused)
    for state in states:
        for (process_id,), count in state.pages.count("trees").items():
            use = uses[process_id]
            size = state.pages.count("tree bytes")[process_id,]
            use.count += count
            use.size += size
            use.paged_size += size
        for root in list_roots(state):
            use = uses[root.element.id]
            use.count += 1
            use.size += root.tree_size
            use.stopped_count += root.key in state.stopped
            if root.tree_size > use.largest_size:
                use.largest_key = str(root.key)
                use.largest_size = root.tree_size
    return list(uses.values())


def _keep_notable(uses: Iterable[ProcessUse], count: int) -> list[ProcessUse]:
    """Return the largest processes, and all that are paused or have a stopped instance."""
    ranked = sorted(uses, key=_SIZE, reverse=True)
    return [use for rank, use in enumerate(ranked) if rank < count or use.is_paused or use.stopped_count]


def _measure_messages(states: Sequence[State]) -> list[MessageUse]:
    uses: dict[str, MessageUse] = {}
    for state in states:
        for (name,), count in state.pages.count("messages").items():
            paged = uses.setdefault(name, MessageUse(name[:_MAX_NAME_LENGTH]))
            paged.count += count
            size = state.pages.count("bytes")[name,]
            paged.size += size
            paged.paged_size += size
        for message in state.messages.values():
            if (use := uses.get(message.name)) is None:
                use = MessageUse(message.name[:_MAX_NAME_LENGTH])
                uses[message.name] = use
            use.count += 1
            use.size += message.size
    return list(uses.values())


def _measure_files(folder: Path) -> dict[str, int]:
    sizes: Counter[str] = Counter()
    for parent, _, names in os.walk(folder):
        kind = _FOLDERS.get(os.path.relpath(parent, folder).partition("/")[0], "other")
        for name in names:
            # Other processes delete files meanwhile.
            with suppress(OSError):
                sizes[kind] += Path(parent, name).stat().st_size
    return dict(sizes.most_common())


def _add_uses(uses: list[ResourceUse]) -> ResourceUse:
    """Add the uses of one node from each cell."""
    disk_sizes: Counter[str] = Counter()
    for use in uses:
        disk_sizes.update(use.disk_sizes)
    return ResourceUse(
        memory_size=sum(use.memory_size for use in uses),
        memory_limit=sum(use.memory_limit or 0 for use in uses) or None,
        processes=_keep_notable(_add_processes(row for use in uses for row in use.processes), _MAX_ROWS),
        messages=heapq.nlargest(_MAX_ROWS, _add_messages(row for use in uses for row in use.messages), key=_SIZE),
        # The quota of these messages holds for each cell, so the fullest one counts.
        unreceived_size=max(use.unreceived_size for use in uses),
        version_count=max(use.version_count for use in uses),
        models_size=sum(use.models_size for use in uses),
        disk_free_size=min(use.disk_free_size for use in uses),
        disk_sizes=dict(disk_sizes.most_common()),
        document_count=sum(use.document_count for use in uses),
        documents_size=sum(use.documents_size for use in uses),
        cell_count=len(uses),
        idempotency_key_count=sum(use.idempotency_key_count for use in uses),
        idempotency_key_room=min(use.idempotency_key_room for use in uses),
    )


def _add_processes(rows: Iterable[ProcessUse]) -> Iterable[ProcessUse]:
    totals: dict[str, ProcessUse] = {}
    for row in rows:
        total = totals.setdefault(row.process_id, ProcessUse(row.process_id, is_paused=row.is_paused))
        total.count += row.count
        total.size += row.size
        total.paged_size += row.paged_size
        total.stopped_count += row.stopped_count
        if row.largest_size > total.largest_size:
            total.largest_key = row.largest_key
            total.largest_size = row.largest_size
    return totals.values()


def _add_messages(rows: Iterable[MessageUse]) -> Iterable[MessageUse]:
    totals: dict[str, MessageUse] = {}
    for row in rows:
        total = totals.setdefault(row.name, MessageUse(row.name))
        total.count += row.count
        total.size += row.size
        total.paged_size += row.paged_size
    return totals.values()
