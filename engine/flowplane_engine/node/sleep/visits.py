"""Remembers the workers for a view that does not run, which would otherwise take that time for their absence."""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.duties import Visit

if TYPE_CHECKING:
    from collections.abc import Iterable

# Clients choose their names freely.
_MAX_VISITS: Final = 2000


class Visits:
    """The workers that are here, and the latest ones that have left."""

    def __init__(self, earlier: Iterable[Visit]) -> None:
        self.present: dict[tuple[str, str], Visit] = {}
        self.ended = deque(earlier, maxlen=_MAX_VISITS)

    def note(self, workers: Iterable[tuple[str, str]], now: int, patience_ms: float) -> bool:
        """Take the pairs of job type and worker that have just asked. Return whether one has come or left."""
        before = set(self.present)
        for worker in workers:
            if worker in self.present:
                self.present[worker] = self.present[worker]._replace(until=now)
            elif len(self.present) < _MAX_VISITS:
                self.present[worker] = Visit(*worker, now, now)
        for worker in before:
            if abs(now - self.present[worker].until) > patience_ms:
                self.ended.append(self.present.pop(worker))
        return before != self.present.keys()

    def list_all(self) -> list[Visit]:
        """Return what the view may lack."""
        return [*self.ended, *self.present.values()]
