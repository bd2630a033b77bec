"""What the view and the process that compares tell each other."""

from __future__ import annotations

from typing import Any

import msgspec

from flowplane_engine.view.monitors.names import Activity


class Variant(msgspec.Struct, frozen=True):
    """The cases with the same activities, each of which is a key of `Cases.activities`."""

    id: str
    activities: list[str]
    case_count: int
    has_ended: bool
    # How many of them may have begun in a gap.
    after_gap_count: int = 0
    is_end_guessed: bool = False


class Cases(msgspec.Struct, frozen=True):
    """All activities of a monitor, its most frequent variants first, and the number of all its cases."""

    activities: dict[str, Activity]
    variants: list[Variant]
    case_count: int
    # Those that may lack steps. The variants do not count them.
    partial_count: int = 0


class Job(msgspec.Struct, frozen=True):
    """A BPMN file, and what to compare with it."""

    model: bytes
    cases: Cases


class Outcome(msgspec.Struct, frozen=True):
    """The result, or a sentence that says why there is none."""

    result: dict[str, Any] | None = None
    failure: str | None = None
