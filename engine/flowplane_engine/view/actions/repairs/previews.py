"""Remembers the instances of the latest dry runs, so that a confirmed repair takes no others."""

from __future__ import annotations

import hashlib
from array import array
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Sequence

_MAX_PREVIEWS: Final = 200
_MAX_KEYS: Final = 500_000


class Previews:
    """They are kept only in memory, because another dry run replaces a lost one."""

    def __init__(self) -> None:
        self._keys: dict[str, Sequence[int]] = {}

    def add(self, instances: Sequence[int]) -> str:
        """Remember these instances, and return their id."""
        keys = array("q", instances)
        preview_id = hashlib.sha256(keys).hexdigest()[:32]
        self._keys.pop(preview_id, None)
        self._keys[preview_id] = keys
        while len(self._keys) > _MAX_PREVIEWS or sum(map(len, self._keys.values())) > _MAX_KEYS:
            del self._keys[next(iter(self._keys))]
        return preview_id

    def find(self, preview_id: str) -> set[int] | None:
        """Return a dry run's instances, unless they are forgotten."""
        if preview_id in self._keys:
            return set(self._keys[preview_id])
        return None
