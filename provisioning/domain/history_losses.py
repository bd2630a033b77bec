"""Whether a cluster keeps its history for the whole retention."""

from __future__ import annotations

from datetime import timedelta
from enum import StrEnum

# The team reads of a loss for a week, and operators are alerted on its first day.
REPORTED_FOR = timedelta(days=7)
ALERTED_FOR = timedelta(days=1)


class HistoryState(StrEnum):
    """What the engine says. The last three are the reasons of the condition `HistoryKept`."""

    UNKNOWN = ""
    KEPT = "Kept"
    # At the size limit, which is the team's choice, or by a fault more than a day ago.
    DELETED_EARLY = "DeletedEarly"
    LOST = "HistoryLost"
    PAUSED = "HistoryPaused"
