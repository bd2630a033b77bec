"""What a node and the control plane agree on about an unused cluster.

Design: docs/design/sleep.md#dozing-and-sleeping
"""

from __future__ import annotations

from enum import StrEnum, auto
from typing import Final

# Flowplane adds this to the tokens with which it only watches a cluster. Such a call does not count as use.
PASSIVE_SCOPE: Final = "passive"
# A sleeping process has the first file in its data folder. From its wake until it serves, the file has the second name.
# The content is JSON with the process's `pid` and `start_time`, and with `wake_at` in seconds since 1970.
ASLEEP_FILE: Final = "asleep"
WAKING_FILE: Final = "waking"
# It has this name while its wake is overdue for lack of memory.
NO_ROOM_FILE: Final = "no-room"
# This one is JSON too. Its `doze_seconds` is above 0 while the node may doze and sleep.
RECORD_FILE: Final = "sleep.json"
# The control plane leaves this file for a node that it cannot tell: JSON with the revocations' `numbers` by subject.
LEFT_REVOCATIONS_FILE: Final = "left-revocations"


class SleepPhase(StrEnum):
    """How far an unused node has come to rest."""

    OFF = auto()  # it was not told that it may
    AWAKE = auto()
    DOZING = auto()  # it serves without its view and its log server
    READY = auto()  # it dozes, and would agree to sleep
    CLOSED = auto()  # it has agreed to sleep, and takes no connections
    ASLEEP = auto()
    WAKING = auto()

    @property
    def is_away(self) -> bool:
        """Whether a client would have to wait for the node to wake."""
        return self in (SleepPhase.CLOSED, SleepPhase.ASLEEP, SleepPhase.WAKING)
