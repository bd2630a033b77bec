"""Makes the entries of a view that does not hold the lease equal to those on the log servers."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.protocol.entries import Entry, Mark
from flowplane_engine.view.settings.replication.part import Origin, write_entries

if TYPE_CHECKING:
    from collections.abc import Iterable
    from pathlib import Path

    from flowplane_engine.protocol.entries import Replica
    from flowplane_engine.view.settings.replication.part import Part


class Mirror:
    """What only this view has was never acknowledged, so it goes.

    Attributes:
        seen: the last revision that was taken; None before the first.
        locked: the entries that another key has encrypted, so that the local ones may be outdated.
    """

    def __init__(self, data: Path, generation: int) -> None:
        self.seen: Mark | None = None
        self.locked: set[str] = set()
        self._data = data
        self._interrupted: set[str] = set()
        self._generation = generation

    def can_take(self, replica: Replica) -> bool:
        """Return whether a bucket has all entries of this view's generation."""
        lease = replica.lease
        if lease:
            return lease.generation == self._generation
        return self.seen is not None and self.seen.id == replica.id

    def take(self, parts: Iterable[Part], replica: Replica) -> bool:
        """Return whether anything has changed. The replica must have all entries after `seen`. Raises `OSError`."""
        if self.seen and self.seen.id == replica.id:
            after = self.seen.revision
        else:
            after = 0
        entries = {it.name: it for it in replica.entries if it.revision > after}
        has_changed = False
        for part in parts:
            if after or replica.has_loss:
                names = []
            else:
                names = [f"{part.kind}/{it}" for it in part.list_ids()]
            deleted = [Entry(name, b"") for name in names if name not in entries]
            # What a failed attempt has written is no change to this one.
            was_interrupted = part.kind in self._interrupted
            self._interrupted.add(part.kind)
            if write_entries(part, [*deleted, *entries.values()], Origin.NEWER_REPLICA) or was_interrupted:
                has_changed = True
                part.reload()
            self._interrupted.remove(part.kind)
            part.take_changed()
        self.locked = self.locked - entries.keys() | {name for name, it in entries.items() if it.content is None}
        if entries:
            self.seen = Mark(replica.id, max(replica.revision, *(it.revision for it in entries.values())))
            self.seen.write(self._data)
        return has_changed
