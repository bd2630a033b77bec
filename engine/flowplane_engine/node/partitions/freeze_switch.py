"""The newest seal that this node knows of, from a request, a heartbeat, a log or its own file (ADR 30)."""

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
    """Has the partitions that this node leads log that seal. So one that any of them has reaches all.

    Attributes:
        quiet_for: the seal for which this node acknowledges nothing any more, or 0.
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
        # The logs have it too.
        with suppress(OSError, ValueError):
            self._use(msgspec.json.decode((folder.path / FREEZE_FILE).read_bytes(), type=Freeze))
        for replica in replicas:
            replica.listeners.append(lambda it: self.follow(it.seal))

    @property
    def timeline(self) -> int:
        """The timeline that receivers see. A move does not change it."""
        return self.current.timeline if self.current.number else self._own_timeline

    @property
    def has_just_arrived(self) -> bool:
        """Whether the seal came with the data, so that nothing has run here yet."""
        return self.current.sealed_for == self._own_timeline != self.timeline

    @property
    def sealed_for(self) -> int:
        """The seal that holds any partition, or 0."""
        return max(self.current.sealed_for, *(it.seal.sealed_for for it in self._replicas))

    def count_unlogged(self) -> int:
        """Count the partitions that do not have `current` on disk."""
        return sum(it.seal != self.current for it in self._replicas)

    def request(self, number: int, *, is_lifted: bool = False) -> None:
        """Freeze the cluster or lift the seal, unless it is past that."""
        path = self._folder.path
        name = Generation.read(path).folder or ("" if self._folder.layout.is_cluster else str(path.resolve()))
        self.follow(Freeze(number, is_lifted, self._own_timeline, name))

    def follow(self, seal: Freeze) -> None:
        """Take what is new in a seal."""
        if not seal.number or seal == self.current or (merged := self.current.merge(seal)) == self.current:
            return
        logger.info("%s number=%d", "seal_lifted" if merged.is_lifted else "sealed", merged.number)
        try:
            write_durably(self._folder.path / FREEZE_FILE, msgspec.json.encode(merged))
        except OSError as error:
            logger.warning("seal_not_stored reason=%s", error.strerror)
        self._use(merged)

    def tell_partitions(self) -> None:
        """Repeat this while a partition lacks the seal, because a full disk takes no record."""
        for replica in self._replicas:
            replica.partition.follow_freeze(self.current)

    def _use(self, seal: Freeze) -> None:
        self.current, self.quiet_for = seal, 0
        self._tracing.use_timeline(self.timeline)
        self.tell_partitions()
        for listener in self.listeners:
            listener()
