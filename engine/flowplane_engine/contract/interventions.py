"""How a node tells the view who has used a route that the node answers itself."""

from typing import Final

import msgspec

# No client can reach it.
INTERVENTION_ROUTE: Final = "POST /interventions"


class InterventionReport(msgspec.Struct):
    """`name` is a task's key, or for the kind "cancel" a process's id. It happened between the two times."""

    kind: str
    name: str
    actor_id: str | None
    since: int
    until: int
