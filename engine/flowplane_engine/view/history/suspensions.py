"""Writes the table `suspensions`, and has the SQL that reads it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.core.records import events as e

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable

# It may have instances that have ended.
SUSPENDED: Final = "SELECT instance FROM suspensions"
# Of the row `instances i`.
SUSPENDED_AT: Final = "(SELECT since FROM suspensions WHERE instance = i.key AND i.state = 'active')"
# A snapshot marks only the top-level instance, before the called ones are stored.
ADD_CALLED: Final = """
REPLACE INTO suspensions SELECT key, since FROM suspensions CROSS JOIN instances ON root = instance
WHERE +state = 'active'"""
_TREE: Final = "SELECT key FROM instances WHERE (key = ?1 OR root = ?1) AND +state = 'active'"
# Otherwise every resumed instance would be reported for an unusually long wait.
_SKIP_SUSPENSION: Final = f"""
UPDATE elements SET waiting_since = min(waiting_since + max(?2 - ?3, 0), ?2)
WHERE instance IN ({_TREE}) AND +ended_at IS NULL"""


def is_suspended(instance: str) -> str:
    """Return the condition for a running instance's key. It is false for null, and chooses no index."""
    return f"coalesce({instance}, 0) IN ({SUSPENDED})"


def find_appliers(database: sqlite3.Connection) -> dict[type[e.Event], Callable[[Any], None]]:
    """Return the functions that apply events."""

    def suspend(event: e.InstanceSuspended) -> None:
        database.execute(f"REPLACE INTO suspensions SELECT key, ?2 FROM ({_TREE})", (event.key, event.began_at))

    def resume(event: e.InstanceResumed) -> None:
        if since := database.execute("SELECT since FROM suspensions WHERE instance = ?", (event.key,)).fetchone():
            database.execute(_SKIP_SUSPENSION, (event.key, event.time, *since))
            database.execute(f"DELETE FROM suspensions WHERE instance IN ({_TREE})", (event.key,))

    return {e.InstanceSuspended: suspend, e.InstanceResumed: resume}
