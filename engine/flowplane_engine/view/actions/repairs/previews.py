"""Remembers the latest dry runs, so that a confirmed repair takes no other instances, and no later values."""

from __future__ import annotations

import hashlib
import time
from array import array
from typing import TYPE_CHECKING, Final, NamedTuple

import msgspec

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

_MAX_PREVIEWS: Final = 200
_MAX_KEYS: Final = 500_000
_MAX_RUNS: Final = 1000
_REVIEW_SECONDS: Final = 1800


class _DryRun(NamedTuple):
    """The digests of its instances and of the versions that it has shown, and how far it has read each partition."""

    instances: str
    versions: str
    times: dict[int, int]


class Previews:
    """They are kept only in memory, because another dry run replaces a lost one."""

    def __init__(self) -> None:
        self._runs: dict[str, _DryRun] = {}
        # Repeated dry runs share their instances.
        self._keys: dict[str, Sequence[int]] = {}
        self._needed_until = 0.0

    @property
    def has_recent(self) -> bool:
        """Whether somebody may still be reading a dry run, and confirm it."""
        return time.monotonic() < self._needed_until

    def add(self, instances: Sequence[int], versions: Mapping[int, str], times: dict[int, int]) -> str:
        """Remember a dry run, and return its id."""
        self._needed_until = time.monotonic() + _REVIEW_SECONDS
        run = _DryRun(_digest(instances), _digest(versions), times)
        self._keys.pop(run.instances, None)
        self._keys[run.instances] = array("q", instances)
        while len(self._keys) > _MAX_PREVIEWS or sum(map(len, self._keys.values())) > _MAX_KEYS:
            del self._keys[next(iter(self._keys))]
        preview_id = _digest(run)
        self._runs.pop(preview_id, None)
        self._runs[preview_id] = run
        if len(self._runs) > _MAX_RUNS:
            del self._runs[next(iter(self._runs))]
        return preview_id

    def find(self, preview_id: str) -> set[int] | None:
        """Return a dry run's instances, unless they are forgotten."""
        run = self._runs.get(preview_id)
        if run is None or run.instances not in self._keys:
            return None
        return set(self._keys[run.instances])

    def find_times(self, preview_id: str | None, versions: Mapping[int, str]) -> dict[int, int]:
        """Return the times of a dry run. Without an id, it is the latest one that has shown exactly these versions."""
        if preview_id in self._runs:
            return self._runs[preview_id].times
        shown = _digest(versions)
        return next((run.times for run in reversed(self._runs.values()) if run.versions == shown), {})


def _digest(value: object) -> str:
    if isinstance(value, dict):
        value = sorted(value.items())
    return hashlib.sha256(msgspec.msgpack.encode(value)).hexdigest()[:32]
