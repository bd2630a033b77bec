"""Tracks whether the cluster is frozen for a move.

The node learns of the newest freeze from a request, a heartbeat, another cell, a log or its own file.

Design: docs/design/backups.md#freezing-the-source
"""

from __future__ import annotations

import logging
from contextlib import suppress
from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.core.records.freeze import NO_FREEZE, Freeze
from flowplane_engine.protocol.roles import Generation
from flowplane_engine.storage.versions import FREEZE_FILE, Origin
from flowplane_engine.support.files import write_durably

if TYPE_CHECKING:
    from collections.abc import Callable, Collection

    from flowplane_engine.node.partitions.replica import Replica
    from flowplane_engine.node.partitions.tracing import TracingSwitch
    from flowplane_engine.storage.folder import DataFolder

logger = logging.getLogger(__name__)


class FreezeSwitch:
    """Writes the newest freeze to the logs of the partitions that this node leads.

    Every node reads every log, so a freeze that one partition has reaches all partitions.

    Attributes:
        quiet_for: the number of the freeze for which this node has stopped acknowledging anything, or 0.
        listeners: called when `current` has changed.
    """

    def __init__(self, replicas: Collection[Replica], folder: DataFolder, tracing: TracingSwitch) -> None:
        self.current = NO_FREEZE
        self.quiet_for = 0
        self.listeners: list[Callable[[], None]] = []
        self._replicas = replicas
        self._folder = folder
        self._tracing = tracing
        self._own_timeline = Origin.read(folder.path).timeline
        # An unreadable file does no harm, because the logs have the freeze too.
        with suppress(OSError, ValueError):
            self._use(msgspec.json.decode((folder.path / FREEZE_FILE).read_bytes(), type=Freeze))
        for replica in replicas:
            replica.listeners.append(lambda changed: self.follow(changed.freeze))

    @property
    def timeline(self) -> int:
        """The timeline that the receivers of exported data see. A move does not change it."""
        if self.current.number:
            return self.current.timeline
        return self._own_timeline

    @property
    def has_just_arrived(self) -> bool:
        """Whether the freeze came with the data, so that nothing has run here yet."""
        return self.current.sealed_for == self._own_timeline != self.timeline

    @property
    def sealed_for(self) -> int:
        """The number of the freeze that is in force on any partition, or 0."""
        return max(self.current.sealed_for, *(replica.freeze.sealed_for for replica in self._replicas))

    def count_unlogged(self) -> int:
        """Count the partitions that do not have `current` on disk."""
        return sum(replica.freeze != self.current for replica in self._replicas)

    def request(self, number: int, *, is_lifted: bool = False) -> None:
        """Freeze the cluster or lift the freeze, unless a later request has already taken effect."""
        self.follow(Freeze(number, is_lifted, self._own_timeline, self._name_folder()))

    def follow_other_cell(self, freeze: Freeze) -> None:
        """Like `follow`, but each cell's exports keep their own name for the data."""
        name = self.current.folder if self.current.number else self._name_folder()
        self.follow(msgspec.structs.replace(freeze, folder=name))

    def _name_folder(self) -> str:
        path = self._folder.path
        name = Generation.read(path).folder
        if not name and not self._folder.layout.is_cluster:
            name = str(path.resolve())
        return name

    def follow(self, freeze: Freeze) -> None:
        """Merge a freeze into `current`. If that changes it, store it and pass it on."""
        if not freeze.number or freeze == self.current:
            return
        merged = self.current.merge(freeze)
        if merged == self.current:
            return
        logger.info("%s number=%d", "seal_lifted" if merged.is_lifted else "sealed", merged.number)
        try:
            write_durably(self._folder.path / FREEZE_FILE, msgspec.json.encode(merged))
        except OSError as error:
            logger.warning("seal_not_stored reason=%s", error.strerror)
        self._use(merged)

    def tell_partitions(self) -> None:
        """Pass `current` to the partitions. Repeat this while one lacks it, because a full disk takes no record."""
        for replica in self._replicas:
            replica.partition.follow_freeze(self.current)

    def _use(self, freeze: Freeze) -> None:
        self.current = freeze
        self.quiet_for = 0
        self._tracing.use_timeline(self.timeline)
        self.tell_partitions()
        for listener in self.listeners:
            listener()
