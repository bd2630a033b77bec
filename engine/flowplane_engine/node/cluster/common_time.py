"""The time that most nodes agree on, so that one wrong clock neither ends locks nor fires timers early."""

from __future__ import annotations

from statistics import median_low

from flowplane_engine.support import clock


class CommonTime:
    """The median of the nodes' system clocks. Of two middle ones it is the earlier, because being late is safe."""

    def __init__(self) -> None:
        # For each node that was ever heard: its system clock minus this node's steady clock. A node that is cut off
        # keeps them, so it is still outvoted. None stands for an earlier release, which does not tell its time.
        self._offsets: dict[int, int | None] = {}

    @property
    def has_other_clocks(self) -> bool:
        """Whether another node has been heard."""
        return bool(self._offsets)

    def hear(self, node_id: int, wall_ms: int) -> None:
        """Record the time in a node's heartbeat; 0 if it has none."""
        if wall_ms:
            self._offsets[node_id] = wall_ms - clock.read_steady_ms()
        else:
            self._offsets[node_id] = None

    def read_ms(self) -> int:
        """Return the milliseconds since 1970."""
        own = clock.read_wall_ms()
        steady = clock.read_steady_ms()
        times = [own]
        for offset in self._offsets.values():
            times.append(own if offset is None else steady + offset)
        median = median_low(times)
        # The other clocks seem slow by the time that their heartbeats take.
        if 0 <= own - median <= clock.TOLERANCE_MS:
            return own
        return median
