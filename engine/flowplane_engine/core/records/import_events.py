"""The events of an import from Camunda 7. They need data format 7.

Design: docs/design/camunda7.md#importing-running-instances
"""

from __future__ import annotations

from flowplane_engine.core.records.event_base import Event
from flowplane_engine.core.records.import_rows import TreeEntry


class LedgerReset(Event, tag=170):
    """An import has begun or ended, so the `ImportLedger` has nothing but this."""

    source: bytes = b""


class DeploymentImported(Event, tag=171):
    """A deployment of the source has brought the versions with these keys."""

    former_id: str
    keys: list[int]


class TreeNoted(Event, tag=172):
    """A tree of the source has this entry, or none.

    `started` is added to the count of started instances at `time`, so that a copy is billed only once it is released.
    """

    former_id: str
    entry: TreeEntry | None
    time: int = 0
    started: int = 0


class ElementRestored(Event, tag=173):
    """An element instance had begun in the source, and has had this many children. Only the history keeps its start."""

    key: int
    started_at: int
    entered_children: int


class TreeDiscarded(Event, tag=174):
    """The copy that has just been terminated never ran here, so the history forgets it."""

    root_key: int
