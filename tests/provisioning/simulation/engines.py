"""A model of an engine cluster, which follows the manual and knows the truth that Flowplane only observes.

`tests/provisioning/backends/test_node_down_contract.py` holds it to real engines in both kinds of region.
"""

from dataclasses import dataclass, field
from enum import StrEnum, auto

from flowplane_shared.sleep import SleepPhase
from provisioning.backends.engine.node import NodeReport, NodeStatus, report_of_sleeper
from provisioning.domain.cells import cell_of, list_cells, log_nodes_of
from provisioning.domain.data_loss import DataLoss
from provisioning.domain.releases import Feature, data_format_of, supports
from provisioning.domain.sleep import ObservedSleep
from provisioning.domain.spec import STOP_GRACE_SECONDS, DesiredCluster

START_SECONDS = 1.0
STOP_SECONDS = 0.2
TRANSFER_SECONDS = 2.0
UNUSED_SECONDS = 900.0
MINUTE = 60.0


class NodeFault(StrEnum):
    """What can be wrong with a node. Only `HUNG` ends with a restart."""

    LOST_MACHINE = auto()  # it is silent, and its stop is never confirmed
    CANNOT_START = auto()  # the region accepts its start, but no process runs
    START_REFUSED = auto()  # the region raises an error, after starting the other nodes if they have their data
    CRASH_LOOP = auto()
    CUT_OFF = auto()  # it answers Flowplane, but reaches no other node
    HUNG = auto()
    UNSCHEDULED = auto()  # its zone is lost or full, so its pod gets neither a machine nor an address


@dataclass
class Node:
    """One node. `settings` are those of its last start, and `previous` is the release and timeline to go back to."""

    settings: DesiredCluster
    disk_mib: int
    is_running: bool = False
    starts: int = 0
    started_at: float = 0.0
    stopped_at: float | None = None
    has_crashed: bool = False
    fault: NodeFault | None = None
    previous: tuple[str, int] | None = None
    # By timeline and by number: when the transfer ends, or None if it has failed.
    downloads: dict = field(default_factory=dict)
    uploads: dict = field(default_factory=dict)
    revoked_through: int = 0
    revoked_below_version: int = 0
    may_doze: bool = False
    is_used: bool = True
    used_since: int = 0
    needed_until: float = 0.0
    is_asleep: bool = False
    is_waking: bool = False
    stored_history_limit_mib: int = 0
    # The pool of machines that its pod selects, and whether the region lacked that pool when the pod was created.
    pool: str = ""
    lacks_pool: bool = False
    master_key: str = ""

    @property
    def is_unscheduled(self):
        return self.is_running and (self.lacks_pool or self.fault is NodeFault.UNSCHEDULED)

    @property
    def history_limit_mib(self):
        return max(self.settings.disk_mib // 4, self.stored_history_limit_mib)

    @property
    def release(self):
        return self.settings.release.version

    @property
    def timeline(self):
        return self.settings.data.timeline

    @property
    def responds(self):
        is_up = self.is_running and not self.is_asleep and not self.lacks_pool
        return is_up and self.stopped_at is None and self.fault in (None, NodeFault.CUT_OFF)

    @property
    def exits_at(self):
        """When its stop is complete, or None."""
        if self.stopped_at is None or self.fault is NodeFault.LOST_MACHINE:
            return None
        return self.stopped_at + (STOP_GRACE_SECONDS if self.fault is NodeFault.HUNG else STOP_SECONDS)

    def exit(self, *, has_crashed):
        self.is_running = False
        self.stopped_at = None
        self.has_crashed = has_crashed
        self.is_asleep = False
        self.is_waking = False
        self.lacks_pool = False
        self.uploads.clear()
        if self.fault is NodeFault.HUNG:
            self.fault = None

    def accepts(self, token_version, revocation_number):
        """Return whether it accepts a token that was issued with this version, after this revocation."""
        started_with = int(self.settings.audience.rpartition("/")[2])
        if supports(self.release, Feature.LIVE_REVOCATION):
            return token_version >= max(started_with, self.revoked_below_version)
        return token_version >= started_with and revocation_number >= self.revoked_through


@dataclass
class Engine:
    """One cluster in one region. `work` has the acknowledged commands of each timeline."""

    clock: object
    # The pools of machines that its region has.
    pools: set[str] = field(default_factory=set)
    # What a new pod gets: the settings, the pool and the master key that Flowplane has last written.
    template: DesiredCluster | None = None
    template_pool: str = ""
    master_key: str = ""
    # The API server refuses Flowplane's requests for its nodes' figures.
    refuses_proxy: bool = False
    nodes: dict[int, Node] = field(default_factory=dict)
    work: dict[int, set] = field(default_factory=dict)
    # The logs that exist, as (cell, timeline, replicas). A new log needs all its nodes, and afterwards a majority.
    logs: set = field(default_factory=set)
    needed_memory_mib: int = 0
    needed_disk_mib: int = 0
    history_mib: int = 1
    open_partitions: int = 0
    # By timeline. Several nodes raise it by themselves once all of them serve with a later release.
    formats: dict[int, int] = field(default_factory=dict)
    frozen_for: int = 0
    awaits_backup: bool = False
    # By timeline.
    losses: dict[int, DataLoss] = field(default_factory=dict)
    # Its region has no memory for a wake.
    lacks_room: bool = False
    has_own_duties: bool = False
    has_senders: bool = False
    has_slept_with_webhooks: bool = False
    reports_lack_of_room: bool = False
    has_work: bool = False
    wakes: int = 0

    def create_pod(self, node):
        """Give a node the region's values as its template has them."""
        node.pool = self.template_pool
        node.lacks_pool = node.pool not in self.pools
        node.started_at = self.clock.seconds

    def wake(self):
        """Do what a connection does."""
        for node in self.nodes.values():
            if node.is_asleep and node.stopped_at is None:
                self.wakes += 1
                node.is_asleep = False
                node.is_waking = True
                self.create_pod(node)
                node.needed_until = self.clock.seconds + MINUTE
                if self.lacks_room:
                    node.fault = NodeFault.CANNOT_START

    def note_use(self):
        for node in self.nodes.values():
            node.is_used = True
            node.needed_until = self.clock.seconds + UNUSED_SECONDS

    def sleep_of(self, node_id):
        node = self.nodes[node_id]
        if node.settings.size.nodes > 1 or not supports(node.release, Feature.SLEEP) or node.stopped_at is not None:
            return ObservedSleep()
        status = self.status_of(node_id)
        node.is_waking &= status in (NodeStatus.STARTING, NodeStatus.NO_RESPONSE)
        is_unneeded = node.may_doze and status is NodeStatus.SERVING and self.clock.seconds >= node.needed_until
        checks = {
            SleepPhase.ASLEEP: node.is_asleep,
            SleepPhase.WAKING: node.is_waking and self.clock.seconds < node.started_at + MINUTE,
            SleepPhase.OFF: not node.may_doze,
            SleepPhase.READY: is_unneeded and not self.has_own_duties,
        }
        phase = next((it for it, applies in checks.items() if applies), SleepPhase.AWAKE)
        return ObservedSleep(phase, node.is_used, self.has_senders, node.used_since, is_unneeded=is_unneeded)

    def advance(self):
        """Let everything happen that is due by now."""
        for node in self.nodes.values():
            if node.exits_at is not None and node.exits_at <= self.clock.seconds:
                node.exit(has_crashed=False)
        for node_id, node in self.nodes.items():
            peers = self._list_log_nodes_seen_by(node_id)
            if len(peers) == node.settings.size.replication_factor:
                self.logs.add(self._log_of(node_id))
            if node.responds and supports(node.release, Feature.SEALING_KEY_FILE):
                node.master_key = self.master_key
            if supports(node.release, Feature.LIVE_REVOCATION):
                node.revoked_through = max(it.revoked_through for it in (node, *peers))
                node.revoked_below_version = max(it.revoked_below_version for it in (node, *peers))
        if len(self.serving_nodes) == len(self.nodes) > 1:
            self.formats[self.nodes[0].timeline] = min(data_format_of(node.release) for node in self.nodes.values())
        sizes = {node.settings.size for node in self.nodes.values() if node.responds}
        if len(sizes) == 1 and self._serves_cells(list_cells(size := sizes.pop())):
            self.open_partitions = size.partitions

    def list_event_times(self):
        """Return the times at which a node will change by itself."""
        times = [node.exits_at or node.started_at + START_SECONDS for node in self.nodes.values()]
        times += [node.needed_until for node in self.nodes.values() if node.may_doze]
        return [time for time in times if time > self.clock.seconds]

    @property
    def serving_nodes(self):
        """The nodes that are part of a working majority, by id."""
        return {node_id: node for node_id, node in self.nodes.items() if self._has_majority(node_id)}

    @property
    def serves(self):
        cells = {cell for cell, _, _ in self.logs}
        return bool(cells) and not self.frozen_for and self._serves_cells(cells)

    @property
    def is_short(self):
        """Whether all serving nodes of a cell reject new work."""
        cells = {self._log_of(node_id)[0] for node_id in self.serving_nodes}
        roomy = {self._log_of(it)[0] for it in self.serving_nodes if self.status_of(it) is NodeStatus.SERVING}
        return cells != roomy

    @property
    def current_work(self):
        """The acknowledged commands in the data that it serves."""
        return self.work[next(iter(self.serving_nodes.values())).timeline]

    def has_newer_data(self, node):
        return data_format_of(node.release) < self.formats.get(node.timeline, 0)

    def status_of(self, node_id):
        node = self.nodes[node_id]
        checks = {
            NodeStatus.NO_RESPONSE: not node.responds,
            NodeStatus.STARTING: self.clock.seconds < node.started_at + START_SECONDS,
            NodeStatus.AWAITING_BACKUP: self.awaits_backup,
            NodeStatus.MAJORITY_LOST: self._loss_of(node_id) is not None,
            NodeStatus.LOG_UNAVAILABLE: not self._has_majority(node_id),
            NodeStatus.MEMORY_LOW: node.settings.size.memory_mib < self.needed_memory_mib,
            NodeStatus.DISK_LOW: node.disk_mib < self.needed_disk_mib,
        }
        return next((status for status, applies in checks.items() if applies), NodeStatus.SERVING)

    def report_of(self, node_id):
        node, status = self.nodes[node_id], self.status_of(node_id)
        sleep = self.sleep_of(node_id)
        if sleep.is_away:
            return report_of_sleeper(sleep.phase, has_senders=self.has_slept_with_webhooks)
        if status is NodeStatus.NO_RESPONSE:
            return NodeReport(status, sleep=ObservedSleep(lacks_room=self.lacks_room and self.reports_lack_of_room))
        partitions = node.settings.size.partitions // node.settings.size.cells
        serves = self._has_majority(node_id)
        is_live = supports(node.release, Feature.LIVE_REVOCATION)
        return NodeReport(
            status,
            keeps_previous=node.previous is not None,
            partitions=partitions,
            healthy_partitions=partitions if serves else 0,
            open_partitions=self.open_partitions,
            has_caught_up=serves,
            sealed_for=self.frozen_for,
            is_sealed=serves and self.frozen_for > 0,
            revoked_through=node.revoked_through if supports(node.release, Feature.SCOPES) else None,
            revoked_below_version=node.revoked_below_version if is_live else None,
            data_loss=self._loss_of(node_id),
            has_monitors=False,
            history_limit_mib=node.history_limit_mib if supports(node.release, Feature.DISK_EXPANSION) else None,
            sleep=sleep,
            data_format=self.formats.get(node.timeline, 0),
        )

    def _serves_cells(self, cells):
        return set(cells) <= {self._log_of(node_id)[0] for node_id in self.serving_nodes}

    def _log_of(self, node_id):
        node = self.nodes[node_id]
        return cell_of(node.settings.size, node_id), node.timeline, node.settings.size.replication_factor

    def _loss_of(self, node_id):
        cell, timeline, _ = self._log_of(node_id)
        loss = self.losses.get(timeline)
        return loss if loss and loss.cell == cell else None

    def _is_connected(self, node_id):
        node = self.nodes.get(node_id)
        if node is None or not node.responds or node.fault or self.awaits_backup:
            return False
        return self.clock.seconds >= node.started_at + START_SECONDS

    def _list_log_nodes_seen_by(self, node_id):
        if not self._is_connected(node_id):
            return []
        log = self._log_of(node_id)
        members = log_nodes_of(self.nodes[node_id].settings.size, log[0])
        return [self.nodes[it] for it in members if self._is_connected(it) and self._log_of(it) == log]

    def _has_majority(self, node_id):
        log = self._log_of(node_id)
        if log not in self.logs or self._loss_of(node_id):
            return False
        return len(self._list_log_nodes_seen_by(node_id)) > log[2] // 2
