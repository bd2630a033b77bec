"""Gives a monitor's activities and systems their numbers."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple, cast

if TYPE_CHECKING:
    import sqlite3

MAX_ACTIVITIES: Final = 200
MAX_SYSTEMS: Final = 200
# The number of all systems beyond the limit.
OTHER_SYSTEM: Final = 0
EVENT: Final = "event"
CANCELLATION: Final = "cancellation"

_SET_ACTIVITY: Final = """
INSERT INTO monitor_activities (monitor, id, name, kind) VALUES (?, ?, ?, ?)
ON CONFLICT (monitor, id) DO UPDATE SET name = excluded.name, kind = excluded.kind"""
_FIND_ACTIVITY: Final = "SELECT number FROM monitor_activities WHERE monitor = ? AND id = ?"


class Activity(NamedTuple):
    """The kind of a step."""

    id: str
    name: str
    kind: str


class Names:
    """The names as they are stored now. An object serves one request or one transaction.

    Attributes:
        activities, systems: by their numbers.
    """

    def __init__(self, database: sqlite3.Connection, monitor: int) -> None:
        self._database = database
        self._monitor = monitor
        query = "SELECT number, id, name, kind FROM monitor_activities WHERE monitor = ?"
        self.activities = {row[0]: Activity(*row[1:]) for row in database.execute(query, (monitor,)).fetchall()}
        query = "SELECT number, id FROM monitor_systems WHERE monitor = ?"
        self.systems: dict[int, str] = dict(database.execute(query, (monitor,)).fetchall())
        self._activity_numbers = {activity.id: number for number, activity in self.activities.items()}
        self._system_numbers = {system: number for number, system in self.systems.items()}
        self.systems[OTHER_SYSTEM] = "(other)"

    def find_activity(self, activity_id: str) -> int | None:
        """Return the number of an activity that the monitor has."""
        return self._activity_numbers.get(activity_id)

    def add_activity(self, activity: Activity) -> int | None:
        """Return an activity's number, or None if there are too many. It keeps its latest name."""
        number = self._activity_numbers.get(activity.id)
        if len(self.activities) < MAX_ACTIVITIES if number is None else self.activities[number] != activity:
            self._database.execute(_SET_ACTIVITY, (self._monitor, *activity))
            ((number,),) = self._database.execute(_FIND_ACTIVITY, (self._monitor, activity.id)).fetchall()
            self.activities[number] = activity
            self._activity_numbers[activity.id] = number
        return number

    def add_system(self, system: str) -> int:
        """Return a system's number."""
        if system not in self._system_numbers and len(self._system_numbers) < MAX_SYSTEMS:
            query = "INSERT INTO monitor_systems (monitor, id) VALUES (?, ?)"
            number = cast("int", self._database.execute(query, (self._monitor, system)).lastrowid)
            self.systems[number] = system
            self._system_numbers[system] = number
        return self._system_numbers.get(system, OTHER_SYSTEM)


def delete_unused_names(database: sqlite3.Connection, monitor: int) -> None:
    """Delete the names that no step has, which makes room for others."""
    for table, column in (("monitor_activities", "activity"), ("monitor_systems", "system")):
        used = f"SELECT {column} FROM monitor_places WHERE monitor = ?1"
        database.execute(f"DELETE FROM {table} WHERE monitor = ?1 AND number NOT IN ({used})", (monitor,))
