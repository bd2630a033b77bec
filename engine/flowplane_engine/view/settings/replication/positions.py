"""How far each source or export has come, as entries."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

from flowplane_engine.view.settings.replication.part import Origin, Part

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping


class HasPosition(Protocol):
    """A source's reader, or an exporter."""

    def dump_position(self) -> bytes:
        """Return the position, or nothing if it has not begun."""

    def load_position(self, content: bytes) -> None:
        """Continue from what `dump_position` has returned."""


class Positions(Part):
    """A position is deleted with its owner."""

    def __init__(
        self,
        kind: str,
        find_owners: Callable[[], Mapping[str, HasPosition]],
        recall: Callable[[str, bytes], None] = lambda *_: None,
    ) -> None:
        """`recall` gets each entry that is no newer than its owner's position."""
        self._recall = recall
        self.kind = kind
        self._find_owners = find_owners
        self._seen = self._read_all()

    def list_ids(self) -> set[str]:
        """See `Part`."""
        return set(self._find_owners())

    def take_changed(self) -> set[str]:
        """See `Part`."""
        before = self._seen
        self._seen = self._read_all()
        return {owner_id for owner_id, _ in before ^ self._seen}

    def read(self, entry_id: str) -> bytes:
        """See `Part`."""
        owner = self._find_owners().get(entry_id)
        return owner.dump_position() if owner else b""

    def write(self, entry_id: str, content: bytes, origin: Origin) -> bool:
        """See `Part`."""
        owner = self._find_owners().get(entry_id)
        if not owner or not content:
            return False
        if origin is Origin.REPLICA and owner.dump_position():
            self._recall(entry_id, content)
            return False
        owner.load_position(content)
        return True

    def _read_all(self) -> set[tuple[str, bytes]]:
        return {(owner_id, owner.dump_position()) for owner_id, owner in self._find_owners().items()}
