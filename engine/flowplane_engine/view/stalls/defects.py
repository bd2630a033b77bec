"""Reports the partitions on which work keeps failing that has no instance to show an incident."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.view.stalls.stall import Reason, Stall

if TYPE_CHECKING:
    from flowplane_engine.protocol.messages import Progress


def find_defects(progress: Progress) -> list[Stall]:
    """Return a stall for each partition."""
    advice = (
        "If that is a version, delete it, because its later versions may wait too. "
        "If it is a setting, change it again. "
        "Also tell an operator, who finds the reason in the node's log under command_failed."
    )
    stalls = []
    for partition, defect in sorted(progress.defects.items()):
        summary = f"Partition {partition} cannot apply a change"
        explanation = f"The engine fails unexpectedly at {defect.work}, and keeps trying. All other work goes on."
        subject = f"partition {partition}"
        stalls.append(Stall(Reason.UNREADABLE_DATA, summary, explanation, advice, 0, defect.since, subject))
    return stalls
