"""Notices work that stays due although its job runs, such as a row that is locked for ever."""

from __future__ import annotations

from collections.abc import Collection, Hashable
from itertools import islice

from django.db.models import QuerySet

from provisioning.clock.declaration import DueWork

LOOK_EVERY_SECONDS = 60.0
SAMPLE_SIZE = 200


class BacklogWatch:
    """Follows a sample of a job's due rows until none of them is due any more, and then takes the next sample."""

    def __init__(self) -> None:
        self._keys: set[Hashable] = set()
        self._sampled_at = 0.0
        self._looked_at: float | None = None

    def forget(self, keys: Collection[Hashable]) -> None:
        """Stop following rows that have had their turn. They may be due again at every look."""
        self._keys.difference_update(keys)

    def clear(self) -> None:
        """Note that nothing is due."""
        self._keys = set()

    def wants_look(self, now: float) -> bool:
        """Return whether the last look was long enough ago."""
        return self._looked_at is None or now - self._looked_at >= LOOK_EVERY_SECONDS

    def measure_wait(self, due: DueWork, now: float) -> float | None:
        """Return for how many seconds a row of the sample has been due, or None if the whole sample is done."""
        self._looked_at = now
        if self._keys:
            self._keys = _find_among(due, self._keys)
        if self._keys:
            return now - self._sampled_at
        self._keys = _take_sample(due)
        self._sampled_at = now
        return None


def _find_among(due: DueWork, keys: set[Hashable]) -> set[Hashable]:
    if isinstance(due, QuerySet):
        return set(due.filter(pk__in=keys).values_list("pk", flat=True))
    return keys.intersection(due)


def _take_sample(due: DueWork) -> set[Hashable]:
    if isinstance(due, QuerySet):
        return set(due.values_list("pk", flat=True)[:SAMPLE_SIZE])
    return set(islice(due, SAMPLE_SIZE))
