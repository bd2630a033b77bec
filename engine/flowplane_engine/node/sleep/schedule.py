"""When an unused node may rest, and when it must be back. Pure. Times are seconds since 1970."""

from __future__ import annotations

import zlib
from dataclasses import dataclass
from typing import Final

from flowplane_engine.protocol.duties import Obstacle

_HOUR: Final = 3600
_DAY: Final = 24 * _HOUR
# No deadline tells when a wait becomes unusual, so the view looks after this many hours without work.
_QUIET_HOURS: Final = (1, 2, 4, 8, 16)

# These are minutes if the node dozes after five, and keep their proportion to that time otherwise.
DOZE_MINUTES: Final = 5
SLEEP_MINUTES: Final = 15
# The view starts this long before a deadline, because it reports no problem in its first two minutes.
WARM_UP_MINUTES: Final = 2
CHECK_MINUTES: Final = 4
_SHORTEST_SLEEP_MINUTES: Final = 30
_LEAST_LEAD_MINUTES: Final = 2
_SPREAD_MINUTES: Final = 7


@dataclass(frozen=True, slots=True)
class Facts:
    """What decides whether a node may sleep. `needed_for` is what has set `needed_until`."""

    needed_until: float
    check_at: float
    timer_at: float
    needed_for: Obstacle = Obstacle.CLIENTS
    has_workers: bool = False
    has_connections: bool = False
    is_archived: bool = True


def find_next_check(*, worked_at: float, checked_at: float, deadline: float, has_waits: bool) -> float:
    """Return when the view must run next. Its daily run deletes expired history."""
    last = max(worked_at, checked_at)
    times = [last + _DAY, deadline]
    if has_waits:
        times += [time for hours in _QUIET_HOURS if (time := worked_at + hours * _HOUR) > last]
    return min(times)


def find_need(facts: Facts, now: float, minute: float) -> Obstacle | None:
    """Return why the node's team needs it. Unlike the node's own duties, such a need is billed."""
    if facts.has_workers:
        return Obstacle.WORKERS
    if facts.timer_at < now + _SHORTEST_SLEEP_MINUTES * minute:
        return Obstacle.TIMER
    if now < facts.needed_until:
        return facts.needed_for
    return None


def find_next_duty(facts: Facts, now: float, minute: float) -> Obstacle | float:
    """Return why the node may not sleep, or else the time at which it is needed again."""
    if need := find_need(facts, now, minute):
        return need
    obstacles = {
        Obstacle.CHECK: facts.check_at < now + _SHORTEST_SLEEP_MINUTES * minute,
        Obstacle.ARCHIVE: not facts.is_archived,
        Obstacle.CLIENTS: facts.has_connections,
    }
    for obstacle, applies in obstacles.items():
        if applies:
            return obstacle
    return min(facts.timer_at, facts.check_at)


def find_wake_time(duty_at: float, name: str, minute: float) -> int:
    """Return a time two to ten minutes earlier. The name spreads the clusters whose timers are all due at midnight."""
    share = zlib.crc32(name.encode()) / 2**32
    return int((duty_at // minute - _LEAST_LEAD_MINUTES - _SPREAD_MINUTES * share) * minute)
