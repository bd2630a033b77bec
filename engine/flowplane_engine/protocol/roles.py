"""What the nodes tell each other about their views, of which one is active and the others are standbys."""

from __future__ import annotations

from contextlib import suppress
from enum import IntEnum
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.support.file_errors import read_unless_lost
from flowplane_engine.support.files import sync, write_durably

if TYPE_CHECKING:
    from pathlib import Path

# Releases before 1.7.0 run their only view here.
EARLIER_VIEW_NODE: Final = 0
_FILE: Final = "view-generation"


class Fitness(IntEnum):
    """How well a view could take over."""

    LEAVING = 0
    INCOMPLETE = 1
    STARTING = 2
    BEHIND = 3
    CURRENT = 4


class Generation(msgspec.Struct):
    """Says that a folder's history and events are the cluster's.

    The logs cannot tell what came before them, or what an earlier release has stored beside them. So after a restore or
    an upgrade, one node begins a generation with its files, and the others copy them.

    Attributes:
        origin: the data that the files belong to.
        number: when it began; 0 for none.
        term: when this node's view last became active.
        folder: the first node's data folder, by which exports name a cluster that has no audience.
        rebuilt_at: when a person last had the history forgotten. Files from before that are copied again.
    """

    origin: str = ""
    number: int = 0
    term: int = 0
    folder: str = ""
    rebuilt_at: int = 0

    @classmethod
    def read(cls, data: Path) -> Generation:
        """Return a folder's generation. Raises `OSError` if its file cannot be read now."""
        with suppress(msgspec.MsgspecError, UnicodeError):
            return msgspec.json.decode(read_unless_lost(data / _FILE), type=cls)
        return cls()

    def write(self, data: Path) -> None:
        """Raises `OSError`."""
        write_durably(data / _FILE, msgspec.json.encode(self))

    @staticmethod
    def delete(data: Path) -> None:
        """Make the node copy another one's files. Raises `OSError`."""
        (data / _FILE).unlink(missing_ok=True)
        sync(data)


class ViewReport(msgspec.Struct, omit_defaults=True):
    """A node's view, in its heartbeat.

    Attributes:
        generation, term, folder, rebuilt_at: as in `Generation`. Of two active views, the higher term stays.
        is_needed: its process should run, so the others should too.
        has_files: it has history, events or settings, or is about to.
        has_room: its disk is far from the point where history is deleted for space.
        keeps_old_data: its node has files that no erasure can rewrite.
        is_restoring: it still has to read a backup's history.
        is_replicated, attention, last_gap, rewritten_erasures, quiet_for, runs_connectors: as the view has last said.
        runs_agents, has_monitors, prepared_cells: the same.
        keeps_connector_jobs: the connectors are off by default.
        keeps_agent_jobs: the agents are off by default. A node of a release without agents says so by its silence.
        known_events, stored_events, archived_events: positions in the event log.
        lag_ms: how far the active view is behind, if slower starts would help it.
    """

    generation: int = 0
    term: int = 0
    folder: str = ""
    rebuilt_at: int = 0
    is_active: bool = False
    fitness: int = Fitness.LEAVING
    is_needed: bool = False
    has_files: bool = False
    has_room: bool = False
    keeps_old_data: bool = False
    is_restoring: bool = False
    is_replicated: bool = False
    attention: int | None = None
    last_gap: int = 0
    known_events: int = 0
    stored_events: int = 0
    archived_events: int = 0
    rewritten_erasures: tuple[str, ...] = ()
    quiet_for: int = 0
    runs_connectors: bool | None = None
    keeps_connector_jobs: bool = False
    runs_agents: bool = False
    keeps_agent_jobs: bool = True
    has_monitors: bool | None = None
    prepared_cells: int = 1
    lag_ms: int = 0
