"""The counts of started instances, and the part of them that a restore has brought along.

A restored timeline continues its backup's counts, even within an hour. Only the node that restores it sees the
difference, so it keeps the backup's counts in a file beside the data.
"""

from __future__ import annotations

import json
from collections import Counter
from typing import TYPE_CHECKING, Final

from flowplane_engine.support.files import write_durably

if TYPE_CHECKING:
    from collections.abc import Iterable
    from pathlib import Path

    from flowplane_engine.core.state.state import State

INHERITED_FILE: Final = "inherited_usage.json"

# Pairs of hour since 1970 and count.
HourlyCounts = list[tuple[int, int]]


def count_started(states: Iterable[State]) -> HourlyCounts:
    """Return the started instances of these partitions."""
    counts: Counter[int] = Counter()
    for state in states:
        counts.update(state.started_by_hour)
    return sorted(counts.items())


def write_inherited(folder: Path, timeline: int, counts: HourlyCounts) -> None:
    """Write the counts that a timeline begins with into its data folder."""
    write_durably(folder / INHERITED_FILE, json.dumps({"epoch": timeline, "counts": counts}).encode())


def read_inherited(folder: Path, timeline: int) -> HourlyCounts | None:
    """Return the counts that a timeline began with, or None if this node or release has not restored it."""
    if not timeline:
        return []
    try:
        stored = json.loads((folder / INHERITED_FILE).read_bytes())
        # An earlier release leaves the file in place when it switches to other data.
        return [(hour, count) for hour, count in stored["counts"]] if stored["epoch"] == timeline else None
    except OSError, ValueError, LookupError, TypeError:
        return None
