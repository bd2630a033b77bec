"""How a node tells the view who has cancelled all of a process's instances."""

from typing import Final

import msgspec

# No client can reach it.
REPORT_ROUTE: Final = "POST /cancellation-reports"


class CancellationReport(msgspec.Struct):
    """It happened between the two times."""

    process_id: str
    actor_id: str | None
    since: int
    until: int
