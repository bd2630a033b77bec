"""The sleep of an unused cluster. Unlike a calendar's sleep, it is no suspension. Pure.

Design: docs/design/sleep.md#dozing-and-sleeping
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from flowplane_shared.sleep import SleepPhase
from provisioning.domain.releases import FIRST_RELEASE_WITH, Feature, supports

# A node dozes after this long without work. It derives its other times from this one.
DOZE_SECONDS = 300
# A wake that takes longer, or has not begun this long after its time, is an outage.
MAX_WAKE_SECONDS = 60.0
NO_WAKER = (
    "This region cannot wake clusters, so an unused one only dozes, and is billed as usual. Ask an operator whether "
    "the region can get a waker."
)


class Room(StrEnum):
    """What a node needs of its region in order to start."""

    MEMORY = "memory"
    CPU = "cpu"
    DISK_SLOT = "disk_slot"
    # Some machines lack a slot for a disk, and the others lack memory or CPU.
    SLOT_BESIDE_ROOM = "disk_slot_beside_room"
    POD_SLOT = "pod_slot"
    QUOTA = "quota"


@dataclass(frozen=True, slots=True)
class ObservedSleep:
    """What is known of a single node's rest.

    Attributes:
        phase: None if the node does not respond, or cannot doze.
        is_used: it has had an authenticated call or a timer since its last sleep.
        has_senders: it has inbound webhooks or sender keys. For a sleeper: it was allowed to fall asleep with those.
        used_since: when that use began, in seconds since 1970 by the node's clock; 0 if that is unknown.
        lacks_room: its wake is overdue, and waits for room in its region.
        missing_room: what the region lacks for that.
        lacks_data: its data is gone, but the region would still wake it, on an empty disk.
        is_unneeded: at most its own duties keep it awake. A request to sleep then resets `is_used`, even if refused.
    """

    phase: SleepPhase | None = None
    is_used: bool = False
    has_senders: bool = False
    used_since: int = 0
    lacks_room: bool = False
    missing_room: Room = Room.MEMORY
    lacks_data: bool = False
    is_unneeded: bool = False

    @property
    def is_away(self) -> bool:
        """Whether it counts as healthy, but must be woken before anything is asked of it."""
        return self.phase is not None and self.phase.is_away

    @property
    def is_due(self) -> bool:
        """Whether a request to sleep would put it to sleep, or at least end its billed use."""
        return self.phase in (SleepPhase.READY, SleepPhase.CLOSED) or (self.is_used and self.is_unneeded)

    @property
    def is_dozing(self) -> bool:
        """Whether it serves without its view and its log server."""
        return self.phase in (SleepPhase.DOZING, SleepPhase.READY)


def explain_inability(release: str, nodes: int) -> str:
    """Return why such a cluster can neither doze nor sleep, or ""."""
    if nodes > 1:
        return "Only a cluster with one node can sleep when it is unused."
    if not supports(release, Feature.SLEEP):
        return f"Sleeping when unused needs release {FIRST_RELEASE_WITH[Feature.SLEEP]} or later, not {release}."
    return ""
