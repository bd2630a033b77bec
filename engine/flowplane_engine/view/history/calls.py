"""Queries that follow call activities. They store nothing, so they also work on an earlier release's history.

A filter goes up from all open incidents, and a single result goes down from its own row.
"""

from __future__ import annotations

import sqlite3
from typing import Final

# The instances of a query, and all that they have called at any depth.
WITH_CALLED: Final = """(WITH RECURSIVE down (key) AS (
    {} UNION ALL SELECT p.key FROM down CROSS JOIN elements c ON c.instance = down.key
        CROSS JOIN instances p ON p.caller = c.key
) SELECT key FROM down)"""
# The running instances below one instance, each with the call activity of that instance which waits for it.
RUNNING_BELOW: Final = """(WITH RECURSIVE down (call, called) AS (
    SELECT NULL, {} UNION ALL SELECT coalesce(down.call, c.key), p.key
    FROM down CROSS JOIN elements c ON c.instance = down.called AND +c.ended_at IS NULL
        CROSS JOIN instances p ON p.caller = c.key AND +p.state = 'active'
) SELECT call, called FROM down WHERE call NOT NULL)"""
# The open incidents of those instances.
INCIDENTS_BELOW: Final = f"{RUNNING_BELOW} CROSS JOIN incidents n ON n.instance = called AND +n.ended_at IS NULL"
_JOIN_CALLER: Final = """CROSS JOIN instances p ON p.key = up.instance
    CROSS JOIN elements c ON c.key = p.caller AND +c.ended_at IS NULL"""
# In a cluster without calls this has no row, so the join does not look up each of its stuck instances.
_IF_CALLS: Final = "(SELECT 1 FROM instances INDEXED BY instances_by_caller WHERE caller NOT NULL LIMIT 1) CROSS JOIN"
# Each open incident at its own element, and again at each call activity above it.
INCIDENT_MARKS: Final = f"""(WITH RECURSIVE above (incident, element, instance, step) AS (
    SELECT up.key, c.key, c.instance, c.step FROM {_IF_CALLS} incidents up {_JOIN_CALLER} WHERE up.ended_at IS NULL
    UNION ALL SELECT up.incident, c.key, c.instance, c.step FROM above up {_JOIN_CALLER}
) SELECT *, 0 AS is_own FROM above
UNION ALL SELECT key, owner, instance, step, 1 FROM incidents WHERE ended_at IS NULL)"""
# Earlier versions lack this hint, and always behave so.
_INLINED: Final = "NOT MATERIALIZED" if sqlite3.sqlite_version_info >= (3, 35) else ""
_HELD_AND_ABOVE: Final = f"""WITH RECURSIVE held (instance) AS {_INLINED} ({{}}), above (instance) AS (
    SELECT c.instance FROM {_IF_CALLS} held up {_JOIN_CALLER}
    UNION SELECT c.instance FROM above up {_JOIN_CALLER})"""


def select_callers(instances: str) -> str:
    """Return a query of all instances that wait for those of a query of instance keys."""
    return f"{_HELD_AND_ABOVE.format(instances)} SELECT instance FROM above"


def with_callers(instances: str) -> str:
    """Extend a query of instance keys by all instances that wait for them. The column `instance` may repeat a key."""
    both = "SELECT instance FROM held UNION ALL SELECT instance FROM above"
    return f"SELECT instance FROM ({_HELD_AND_ABOVE.format(instances)} {both})"
