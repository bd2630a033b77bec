"""Turns the retry of a caller into a retry of the called instances that have its incidents."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.view.actions.repairs.schemas import MAX_INSTANCES
from flowplane_engine.view.history.calls import INCIDENT_MARKS
from flowplane_engine.view.history.tables.rows import to_json

if TYPE_CHECKING:
    import sqlite3

    from flowplane_engine.view.actions.repairs.actions import Retry

_SHOWN: Final = f"""
SELECT m.instance, n.key, n.instance FROM {INCIDENT_MARKS} m CROSS JOIN incidents n ON n.key = m.incident
WHERE m.instance IN (SELECT value FROM json_each(?)) AND ? IN ('', (SELECT element_id FROM steps WHERE id = m.step))"""


def follow_calls(database: sqlite3.Connection, action: Retry, instances: list[int]) -> tuple[Retry, list[int]]:
    """Return the retry and the instances to store. Each instance comes once, however many of its callers were chosen.

    Raises:
        Refused: the incidents are in too many instances.
    """
    owners: dict[int, list[int]] = {}
    incidents: set[int] = set()
    for chosen, incident, owner in database.execute(_SHOWN, (to_json(instances), action.element)):
        # A variable is set only in instances that the user has chosen.
        if action.includes(incident) and (owner == chosen or not action.sets_variables):
            owners.setdefault(chosen, []).append(owner)
            incidents.add(incident)
    retried = list(dict.fromkeys(owner for chosen in instances for owner in owners.get(chosen, [chosen])))
    if len(retried) > MAX_INSTANCES:
        raise Refused(f"The incidents are in more than {MAX_INSTANCES:,} instances. Retry fewer callers at a time.")
    has_called = any(owner != chosen for chosen, found in owners.items() for owner in found)
    if action.element and has_called:
        # The element is a call activity, which the called instances do not have.
        return msgspec.structs.replace(action, element="", incidents=frozenset(incidents)), retried
    if action.incidents is not None:
        return msgspec.structs.replace(action, incidents=frozenset(incidents)), retried
    return action, retried
