"""Tells the monitors which instances the view is changing."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.view.history.tables.database import count_rebuilds

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Sequence

    from flowplane_engine.view.monitors.changed_instances import ChangedInstances

_NOTE_VARIABLE: Final = "WHEN new.scope = new.instance BEGIN SELECT note_change(new.instance, new.name); END"
_TRIGGERS: Final = (
    "UPDATE OF ended_at ON elements BEGIN SELECT note_change(new.instance, NULL); END",
    "INSERT ON elements WHEN new.ended_at IS NOT NULL BEGIN SELECT note_change(new.instance, NULL); END",
    f"INSERT ON variables {_NOTE_VARIABLE}",
    f"UPDATE ON variables {_NOTE_VARIABLE}",
    """INSERT ON inheritances
        BEGIN SELECT note_change(new.instance, name) FROM shared_variables WHERE list = new.list; END""",
)


class Changes:
    """Stores nothing. What a restart or a rebuild makes it miss, the readers find by a search."""

    def __init__(self, database: sqlite3.Connection) -> None:
        self._database = database
        self._readers: Sequence[ChangedInstances] = ()
        self._build = count_rebuilds(database)
        database.create_function("note_change", 2, self._note)

    def report_to(self, readers: Sequence[ChangedInstances]) -> None:
        """Replace the readers. Without any, the view's writes cost nothing more."""
        self._readers = readers
        for number, trigger in enumerate(_TRIGGERS):
            self._database.execute(f"DROP TRIGGER IF EXISTS temp.monitors_{number}")
            if readers:
                self._database.execute(f"CREATE TEMP TRIGGER monitors_{number} AFTER {trigger}")

    def check_build(self) -> None:
        """Begin again if a rebuild has dropped the triggers."""
        if self._build != (build := count_rebuilds(self._database)):
            self._build = build
            self.report_to(self._readers)
            for reader in self._readers:
                reader.search_again()

    def _note(self, instance: int, variable: str | None) -> None:
        for reader in self._readers:
            reader.note(instance, variable)
