"""Reports the view itself when it does not keep up with the log, because it then misses every other stall."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.support.times import MINUTE, describe_duration
from flowplane_engine.view.history.follower import ViewState
from flowplane_engine.view.stalls.stall import Reason, Stall

if TYPE_CHECKING:
    from flowplane_engine.view.history.follower import Follower

_MAX_AGE_MS: Final = MINUTE
_NAMED: Final = 3


def find_own_lag(follower: Follower) -> list[Stall]:
    """Return the view's own stall, if it has one."""
    progress = follower.progress
    since = follower.as_of or follower.progress.now
    if follower.state is ViewState.NO_SPACE:
        summary = "The history is paused"
        explanation = "The disk is nearly full, so the history stores nothing new. It keeps what it has."
        advice = "Give the cluster a larger disk, or let instances finish. The history then catches up."
    elif progress.now - since < _MAX_AGE_MS:
        return []
    elif progress.is_current:
        summary = f"The history is {describe_duration(progress.now - since)} behind"
        explanation = "The engine writes its log faster than the history reads it. If that goes on, starts slow down."
        advice = "If a process is running away, pause it or cancel its instances. Otherwise give the cluster more CPU."
        if stopped := sorted(set(progress.stopped.values()))[:_NAMED]:
            explanation += (
                " The engine has stopped instances at a limit, in these processes: "
                f"{', '.join(f'“{it[:100]}”' for it in stopped)}."
            )
    else:
        summary = f"The history is {describe_duration(progress.now - since)} behind"
        explanation = "The node that keeps the history cannot read the log."
        advice = "Check the cluster's nodes."
    return [Stall(Reason.LAGGING_VIEW, summary, explanation, advice, 0, since)]
