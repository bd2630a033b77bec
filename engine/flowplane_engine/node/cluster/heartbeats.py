"""What each node tells the others four times a second, and which nodes are alive.

Heartbeats only decide how soon a node takes over and where calls are sent. Who may write is decided by the log.

While all nodes say that they may idle, they send fewer heartbeats, and none counts as dead. A node that has work or
misses a heartbeat withdraws that, so the others must answer at the usual rate, and are judged by it.
"""

from __future__ import annotations

from collections import Counter
from time import monotonic
from typing import Final

import msgspec
from msgspec.structs import replace

from flowplane_engine.core.records.freeze import NO_FREEZE, Freeze
from flowplane_engine.node.cluster.census import DataReport
from flowplane_engine.protocol.messages import Defect, Tracing
from flowplane_engine.protocol.roles import ViewReport
from flowplane_engine.support.idling import IDLE_TICK_SECONDS

TICK_SECONDS: Final = 0.25
# A node is dead after this many of the observer's own ticks without a heartbeat. Counting ticks instead of time keeps a
# node that was stalled itself from suspecting all others.
DEAD_TICKS: Final = 5
_OVERDUE_SECONDS: Final = IDLE_TICK_SECONDS + 1
HEARTBEAT_SUBJECT: Final = "heartbeats"


# Nodes of neighbouring releases exchange these, so new fields have a default.
class ReplicaReport(msgspec.Struct, frozen=True):
    """A node's replica of one partition.

    Attributes:
        position: the last record that the node has ever seen.
        is_current: it follows the log's end, and can take over.
        term: the position of the record with which it took over; 0 unless it leads.
        snapshot_position: the position of its newest snapshot.
        covered_position: the position up to which the node does not need the log.
        kept_position: set if the log has lost records that the node has seen: how far the state that it keeps goes.
        archived_position: the last record that it knows to be archived.
    """

    position: int = 0
    is_current: bool = False
    term: int = 0
    snapshot_position: int = 0
    covered_position: int = 0
    kept_position: int | None = None
    archived_position: int = 0


class Heartbeat(msgspec.Struct, frozen=True):
    """What one node reports about itself.

    Attributes:
        token: names its process, so that a call never reaches a successor or a second node of that id.
        pauses_appends: it asks all leaders to wait with their appends, until it has found the ends of all logs.
        is_short_of_disk: it would reject commands as a leader. Memory is no reason, because all nodes need the same.
        max_format: the highest data format that it reads.
        wall_ms: the time of its system clock.
        holes: its log server lacks records before these positions, so all nodes take snapshots beyond them.
        has_view: it takes requests for the view.
        tracing: how it traces instances. The others follow the active view's node.
        load: the share of a core that it has used lately.
        served_jobs, kept_jobs: see `list_served` and `list_kept_in_cell` of `ReadyJobs`.
        freeze, quiet_for: `current` and `quiet_for` of `FreezeSwitch`.
        replaced_by: see `Node`.
        shares_access, measures_load: it has `Node.serve_access`, and `Node.serve_load`.
        may_idle: it needs no heartbeats at the usual rate. Releases before 1.8.0 always do.
        is_whole: it serves, and knows of no damage or loss. Releases before 1.9.0 never say so.
        defects: those of the partitions that it leads.
        extra_ticks: how much longer it may be silent, because it is short of CPU (`node.cluster.starvation`).
    """

    node_id: int
    token: str
    replicas: dict[int, ReplicaReport]
    is_leaving: bool = False
    host: str = ""
    port: int = 0
    version: str = ""
    pauses_appends: bool = False
    is_short_of_disk: bool = False
    max_format: int = 2
    wall_ms: int = 0
    has_view: bool = False
    tracing: Tracing | None = None
    shortage: str = ""
    view: ViewReport | None = None
    view_lag: float | None = None
    holes: dict[int, int] = {}
    load: float = 0.0
    served_jobs: frozenset[int] = frozenset()
    freeze: Freeze = msgspec.field(default=NO_FREEZE, name="seal")
    quiet_for: int = 0
    replaced_by: int = 0
    shares_access: bool = False
    data: DataReport = DataReport()
    may_idle: bool = False
    kept_jobs: frozenset[int] = frozenset()
    is_whole: bool = False
    measures_load: bool = False
    defects: dict[int, Defect] = {}
    extra_ticks: int = 0

    def replica(self, partition: int) -> ReplicaReport:
        """Return its replica, which is empty until the node has been restarted with that many partitions."""
        return self.replicas.get(partition) or ReplicaReport()

    def without_routine(self) -> Heartbeat:
        """Return it without what also changes on a node that has no work, such as by polls and restore points."""
        data = replace(self.data, complete_until=0)
        without_workers = replace(self, served_jobs=frozenset(), kept_jobs=frozenset())
        return replace(
            without_workers, wall_ms=0, load=0, extra_ticks=0, pauses_appends=False, data=data, may_idle=False
        )


encode_heartbeat = msgspec.msgpack.Encoder().encode
decode_heartbeat = msgspec.msgpack.Decoder(Heartbeat).decode


class Peers:
    """The other nodes that are alive, by id, with their latest heartbeats."""

    def __init__(self) -> None:
        self.alive: dict[int, Heartbeat] = {}
        self._silent_ticks: Counter[int] = Counter()
        self._heard_at: dict[int, float] = {}

    @property
    def may_idle(self) -> bool:
        """Whether all of them agree to fewer heartbeats."""
        return all(peer.may_idle for peer in self.alive.values())

    @property
    def has_overdue(self) -> bool:
        """Whether one has been silent for longer than idling explains."""
        return any(monotonic() - self._heard_at[node_id] > _OVERDUE_SECONDS for node_id in self.alive)

    @property
    def are_all_silent(self) -> bool:
        """Whether none was heard in the time that they would take to find this node dead."""
        return all(monotonic() - self._heard_at[node_id] > DEAD_TICKS * TICK_SECONDS for node_id in self.alive)

    def hear(self, heartbeat: Heartbeat) -> Heartbeat | None:
        """Record a heartbeat, and return the node's previous one."""
        previous = self.alive.get(heartbeat.node_id)
        self.alive[heartbeat.node_id] = heartbeat
        self._silent_ticks[heartbeat.node_id] = -heartbeat.extra_ticks
        self._heard_at[heartbeat.node_id] = monotonic()
        return previous

    def keep(self, token: str) -> None:
        """Go on waiting for a node that is too busy to send a heartbeat (`node.cluster.keepalive`)."""
        for node_id, heartbeat in self.alive.items():
            if heartbeat.token == token:
                self._silent_ticks[node_id] = -heartbeat.extra_ticks

    def tick(self) -> list[Heartbeat]:
        """Count a tick, and return the nodes that are dead from now on."""
        self._silent_ticks.update(list(self.alive))
        return [self.alive.pop(node_id) for node_id in list(self.alive) if self._silent_ticks[node_id] > DEAD_TICKS]
