"""Immutable snapshots of a cluster's desired and observed state, which are the planner's input.

Pure: no Django, no clock, no input or output.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from enum import StrEnum
from hashlib import sha256
from uuid import UUID

from provisioning.domain.cells import FIRST_CELL, cell_of, monitors_need_one_cell
from provisioning.domain.client_limits import NodeClients
from provisioning.domain.data_loss import DataLoss
from provisioning.domain.releases import Feature, supports
from provisioning.domain.sleep import ObservedSleep

# A node writes a snapshot when it stops. After this time it is killed, which loses no data.
STOP_GRACE_SECONDS = 30.0
# A node that is still there this long after its stop cannot be reached, as on a lost machine.
UNREACHABLE_SECONDS = 3 * STOP_GRACE_SECONDS
# An engine that archives its log extends the archive this often.
ARCHIVE_INTERVAL_SECONDS = 60
# The CPU share of a node whose size names none, as in the engine's chart. Digests omit it, so it must never change.
DEFAULT_CPU_MILLIS = 200


class Lifecycle(StrEnum):
    """A cluster's desired lifecycle. Only services change it, and every change increments `spec_generation`."""

    RUNNING = "running"
    SUSPENDED = "suspended"
    DELETED = "deleted"


class Gateway(StrEnum):
    """Whether clients connect to the nodes themselves, or to separate processes in front of them."""

    EMBEDDED = "embedded"
    STANDALONE = "standalone"


class ReleaseState(StrEnum):
    """A region's progress in preparing an engine release."""

    ABSENT = "absent"
    PREPARING = "preparing"
    READY = "ready"
    FAILED = "failed"


class RestoreFault(StrEnum):
    """The cause of a failed restore, as far as it decides whether the backup can still be trusted."""

    BACKUP_UNUSABLE = "backup_unusable"  # the restore would fail again on any node
    STORE_UNAVAILABLE = "store_unavailable"  # this says nothing about the backup
    KEY_MISSING = "key_missing"  # the backup works again once its master key is back
    HISTORY_INCOMPLETE = "history_incomplete"  # no release could bring the whole history back
    HISTORY_UNCHECKED = "history_unchecked"  # this says nothing about the backup either


class TaskState(StrEnum):
    """The progress of a region's background task, such as a backup."""

    ABSENT = "absent"
    RUNNING = "running"
    DONE = "done"
    FAILED = "failed"


@dataclass(frozen=True, slots=True)
class DesiredRelease:
    """An engine release, as a region needs it.

    Attributes:
        version: such as "1.2.0"; `is_managed` holds for it.
        rolls_from: earlier and later releases whose nodes can run next to this release's during a rolling restart.
        upgrades_from: other releases whose data this release can read.
    """

    version: str
    rolls_from: tuple[str, ...] = ()
    upgrades_from: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class DesiredSize:
    """Resources and layout of one cluster.

    The capacity check reserves `memory_mib` for each node, and requires `disk_mib` to be free before it starts. The
    engine ignores `heap_mib`, but running nodes' digests contain it. `layouts` says how a layout can change.
    `cpu_millis` is a node's weight while its machine is busy, and no limit. `nodes` and `partitions` are those of all
    cells together.
    """

    nodes: int
    partitions: int
    replication_factor: int
    memory_mib: int
    heap_mib: int
    disk_mib: int
    cpu_millis: int = DEFAULT_CPU_MILLIS
    cells: int = 1


@dataclass(frozen=True, slots=True)
class BackupRef:
    """A backup's location in the store. `cluster_id` names the folder, and `number` increases within it."""

    cluster_id: UUID
    number: int


@dataclass(frozen=True, slots=True)
class DesiredData:
    """The data that the engine should run on.

    `timeline` is 0 for the cluster's original data. Each restore raises it, and sets `source` to the restored backup.
    """

    timeline: int = 0
    source: BackupRef | None = None


@dataclass(frozen=True, slots=True)
class DesiredPlacement:
    """What moves and recoveries add to a cluster's desired state.

    Design: docs/design/backups.md#the-control-planes-part

    Attributes:
        number: the generation of the move that brought it here, or 0. The engine stops when it learns of a higher one.
        owner_url: where the engine asks for that number while its store does not answer.
        client_port: the port that clients know from the previous region, or 0.
        earlier_audiences: those of the tokens from before a recovery.
        frozen_for: the number of the move for which the engine must do nothing, or 0.
        starts_frozen: it must not even run briefly, because the cluster is suspended.
        prefetch: the backup that a move's target downloads while it waits for the final one, or 0.
    """

    number: int = 0
    owner_url: str = ""
    client_port: int = 0
    earlier_audiences: tuple[str, ...] = ()
    frozen_for: int = 0
    starts_frozen: bool = False
    prefetch: int = 0


@dataclass(frozen=True, slots=True)
class DesiredRevocation:
    """The last *Revoke access*: the token version that it began, and its number among the revocations. 0 if none."""

    version: int = 0
    number: int = 0


@dataclass(frozen=True, slots=True)
class DesiredCluster:
    """Everything that a backend needs to run one cluster.

    Attributes:
        lifecycle: the effective lifecycle. A cluster inside its undo window is SUSPENDED.
        audience: the audience that access tokens must carry. A change restarts only engines before 1.9.0.
        data: the data to run on.
        requires_data: the cluster has served this data, so an empty folder or volume means data loss. A change restarts
            nothing.
        backup: the pending backup, if any.
        gateway: has no effect, but running nodes' digests contain it.
        manifest: the cluster's names and ids in Flowplane's database. It is stored next to the engine, so that a
            cluster whose row was lost can be found and adopted. A change restarts nothing.
        archives_log: the engine copies its log to the backup store, for a restore to a point in time.
        requested_restarts: raising it restarts the nodes, and changes nothing else.
        message_partitions: the partitions with which the data was first created, if there are more now; otherwise 0.
        keeps_connector_jobs: the engine must be told that its connectors are off until a person chooses.
        console_url: the cluster's page, for the links in its alerts. A change restarts nothing.
        token_url: where the engine gets tokens for clients that use HTTP Basic. A change restarts nothing.
        loss_accepted_at: when an operator decided to continue without lost data, until that is carried out.
        loss_accepted_cell: the cell that this decision was about.
        continues_without_erasures: the decision also holds while that cell cannot learn what was erased.
        new_cells: how many of the last cells a resize is still adding. A change restarts nothing.
        delayed_cells: the cells that were started too recently to start again now.
        may_roll_back: a rollout or a resize is not final yet.
        is_stalled: a permanent failure waits for a user, so no node is stopped for a change.
        is_resizing: a resize is open, which is complete only when all partitions take instances.
        gains_room: that resize gives each node more memory or disk, and less of neither.
        succeeds_with_majority: the open change, if there is one, does not wait for nodes that are down or short.
        sleeps_when_unused: its owner wants that, and it is able and allowed to. A change restarts nothing.
        sleeps_with_webhooks: its owner accepts that a sender may give up during a slow wake.
        is_revoking: a revocation of all tokens is open.
        expanded_disk_mib: each node's disk, if that is more than the size's. A change restarts nothing.
        tried_settings: the digest of the region's last settings with which a node has served, and could in this
            cluster's zones. Other settings reach it only if it cannot start with its own. None: all count as tried.
        tries_settings: its open restart is meant to give it the region's present settings, tried or not.
        unsuited_settings: the digest of settings that are known to select no machine in a zone of this cluster.
    """

    cluster_id: UUID
    spec_generation: int
    lifecycle: Lifecycle
    release: DesiredRelease
    size: DesiredSize
    audience: str
    host_name: str
    data: DesiredData = DesiredData()
    backup: BackupRef | None = None
    gateway: Gateway = Gateway.EMBEDDED
    manifest: Mapping[str, str] = field(default_factory=dict)
    requires_data: bool = False
    archives_log: bool = False
    requested_restarts: int = 0
    message_partitions: int = 0
    placement: DesiredPlacement = DesiredPlacement()
    revocation: DesiredRevocation = DesiredRevocation()
    keeps_connector_jobs: bool = False
    console_url: str = ""
    token_url: str = ""
    loss_accepted_at: datetime | None = None
    loss_accepted_cell: int = FIRST_CELL
    continues_without_erasures: bool = False
    new_cells: int = 0
    delayed_cells: frozenset[int] = frozenset()
    may_roll_back: bool = False
    is_stalled: bool = False
    is_resizing: bool = False
    gains_room: bool = False
    succeeds_with_majority: bool = False
    sleeps_when_unused: bool = False
    sleeps_with_webhooks: bool = False
    is_revoking: bool = False
    expanded_disk_mib: int = 0
    tried_settings: str | None = None
    tries_settings: bool = False
    unsuited_settings: str | None = None

    @property
    def digest(self) -> str:
        """A hash of the settings that require a node restart. Name and lifecycle are not among them.

        The node count is left out too, because running nodes need no change when one joins or leaves.
        """
        size = self.size
        # This text is a stored format: any change to it restarts every engine.
        layout = (
            f"DesiredSize(brokers={size.replication_factor}, partitions={size.partitions}, "
            f"replication_factor={size.replication_factor}, memory_mib={size.memory_mib}, heap_mib={size.heap_mib}, "
            f"disk_mib={size.disk_mib})"
        )
        gateway = "" if self.gateway is Gateway.EMBEDDED else f", {self.gateway.value!r}"
        archive = ", 'archive'" if self.archives_log else ""
        cpu = "" if size.cpu_millis == DEFAULT_CPU_MILLIS else f", cpu={size.cpu_millis}"
        audience = "" if supports(self.release.version, Feature.LIVE_REVOCATION) else self.audience
        text = f"({self.release.version!r}, {layout}, {audience!r}, {self.host_name!r}{gateway}{archive}{cpu})"
        if self.requested_restarts:
            text += f" restart {self.requested_restarts}"
        if self.placement.number:
            text += f" placement {self.placement.number}"
        if size.cells > 1:
            text += f" cells {size.cells}"
        return sha256(text.encode()).hexdigest()[:16]

    @property
    def disk_mib(self) -> int:
        """The disk of each node."""
        return max(self.size.disk_mib, self.expanded_disk_mib)

    @property
    def node_ids(self) -> range:
        """The ids of the desired nodes."""
        return range(self.size.nodes)

    @property
    def cells_with_data(self) -> range:
        """The cells without which the cluster does not serve. A creation or a restore fills all cells at once."""
        new_cells = self.new_cells if self.requires_data else 0
        return range(FIRST_CELL, self.size.cells - new_cells + 1)

    def is_in_new_cell(self, node_id: int) -> bool:
        """Return whether a node may start empty although the cluster requires its data."""
        return cell_of(self.size, node_id) not in self.cells_with_data

    def decision_about(self, loss: DataLoss) -> datetime | None:
        """Return `loss_accepted_at` if it concerns this loss. Each cell's loss needs its own decision."""
        if loss.lacks_erasures and not self.continues_without_erasures:
            return None
        return self.loss_accepted_at if loss.cell == self.loss_accepted_cell else None


@dataclass(frozen=True, slots=True)
class Endpoint:
    """Where a client reaches an engine. `grpc` is host:port without a scheme; `rest` a URL, or "" when not served."""

    grpc: str
    rest: str = ""

    @classmethod
    def of_nodes(cls, address: str, releases: Collection[str]) -> Endpoint:
        """Return the endpoint of nodes with these releases, which serve REST on the port of gRPC.

        A client may reach any node, so a cluster in a rolling upgrade has REST only once all of them serve it.
        """
        serves_rest = releases and all(supports(release, Feature.REST) for release in releases)
        return cls(address, f"https://{address}" if serves_rest else "")


@dataclass(frozen=True, slots=True)
class ObservedNode:
    """The observed state of one node.

    Attributes:
        node_id: its number in the cluster, from 0.
        running: its process or pod is running.
        stopping: a stop was requested `stopping_seconds` ago, and it has not exited yet.
        digest, release: the values it was last started with; "" if it never started.
        is_single: it was last started without replicas or other cells, so no other node can run beside it.
        cells: the number of cells that it was last started with.
        responds: its management interface responds.
        healthy: it serves, and it and its log server have caught up.
        has_desired_data: its data belongs to the desired timeline, or it has no data yet.
        lacks_memory: it rejects work for lack of memory.
        has_fault: it reports a problem of its own, such as a full disk, and does not just wait for other nodes.
        has_caught_up: it would be healthy if it had enough memory and disk.
        frozen_for: the number of the move for which it takes no clients, or 0.
        is_frozen: the whole cluster has come to rest for that move.
        awaits_backup: it is a move's target, and has all but the final backup.
        run: tells its current process from its earlier ones; "" if no process of it is known to run.
        may_hold_only_copy: its memory may have records that no disk has, because its files or its log's are gone.
        lacks_disk: its volume is smaller than the desired size says.
        data_format: the format of its data; 0 if it does not say.
        history_limit_mib: the history's share of its disk; None if it does not say.
        disk_mib: the disk that its volume has room for; 0 without a volume of its own.
        has_failed_start: it has not come up with settings from before its region's changed. A restart loses nothing.
    """

    node_id: int
    running: bool = False
    stopping: bool = False
    stopping_seconds: float = 0.0
    digest: str = ""
    release: str = ""
    responds: bool = False
    healthy: bool = False
    is_single: bool = False
    has_desired_data: bool = True
    lacks_memory: bool = False
    has_fault: bool = False
    has_caught_up: bool = False
    frozen_for: int = 0
    is_frozen: bool = False
    awaits_backup: bool = False
    # The number of the last revocation that it has; None if it does not respond, or its release takes none.
    revoked_through: int | None = None
    # It was told to refuse the tokens below this version. None as above.
    revoked_below_version: int | None = None
    unaudited_changes: int = 0
    cells: int = 1
    run: str = ""
    may_hold_only_copy: bool = False
    lacks_disk: bool = False
    data_format: int = 0
    history_limit_mib: int | None = None
    disk_mib: int = 0
    has_failed_start: bool = False

    @property
    def is_short(self) -> bool:
        """Whether it serves, but rejects new work for lack of memory or disk."""
        return self.responds and self.has_caught_up and self.has_fault and not self.may_hold_only_copy

    @property
    def is_unreachable(self) -> bool:
        """Whether it outlasts its stop, and even being killed."""
        return self.stopping and self.stopping_seconds >= UNREACHABLE_SECONDS


@dataclass(frozen=True, slots=True)
class NodeExit:
    """An exit that Flowplane did not request.

    Attributes:
        run: tells it from the node's other exits.
        has_newer_data: the node is still down, because a later release wrote its data.
    """

    node_id: int
    run: str
    cause: str
    has_newer_data: bool = False


@dataclass(frozen=True, slots=True)
class ObservedCluster:
    """The observed state of one cluster.

    Attributes:
        exists: any of its resources exist in the region (folder, namespace, volume).
        nodes: every node that has any resources, ordered by id.
        drift: a description of the first object that is missing, changed or extra; "" if none was found. Users read
            it, so it names objects and fields but never their values.
        may_lack_isolation: the drift affects what protects tenants from each other, or has prevented that comparison.
        available: the engine reports that every partition has a leader and is healthy, in every cell with data.
        serving_cells: the cells in which that is so, whatever the state of the others.
        healthy_partitions: the number of such partitions.
        open_partitions: how many take instances, which added ones do only once all nodes run them; 0 if unknown.
        client_failure: why clients cannot connect although the engine is `available`, or "". No restart cures that.
        clients: by node id, the limits at which the node refuses clients, and who holds its connections.
        shortage: why all nodes of a cell reject new work although the engine is `available`, or "".
        management_failure: why Flowplane cannot manage a node that takes clients, or "".
        release: the region's progress in preparing the desired release.
        release_detail: a progress or error message for `release`.
        data: DONE if the desired data is ready in the region, otherwise the state of its restore.
        data_detail: a message for `data`.
        restore_fault: why `data` is FAILED, if the cause is known to be the backup or its store.
        backup: the state of the pending backup; ABSENT if there is none.
        backup_detail: a message for `backup`.
        keeps_previous: rollback data from before a restore or an upgrade exists.
        has_outdated_settings: a running or sleeping node has settings from before its region's changed.
        has_present_settings: nodes are running, and each is known to have the region's present settings.
        has_reservation: the region holds capacity for a restart of this cluster.
        damage: a message about unreadable data that keeps the engine from starting, or "".
        damaged_cells: the cells that have that damage.
        data_loss: what is left if most of a cell's nodes with a log server have lost their data, or None.
        archive_failure: why the engine's last attempt to archive its log failed, or "".
        attention: 0 if the view has no open alert, otherwise a number that is higher for a later alert. None if the
            view cannot tell. It is all that Flowplane learns about alerts.
        has_monitors: the view has a monitor, or None if it cannot tell. Before engine 1.10.0, one rules out more cells.
        history: a `HistoryState`, and a message about what the history has lost.
        damaged_backups: the number of each backup that the engine has found damaged, with the time in ms since 1970.
        waits_for: a message that says what the cluster is waiting for, or "".
        endpoint: the address for clients; None until the cluster has one.
        age_seconds: the age of this observation; 0 if it is fresh.
        observe_requests: how many requests to the region's shared API server it takes to observe an idle cluster; 0
            without such a server.
        restarts: how often the engine was started, for detecting a crash loop.
        failed_starts: how often the engine has exited, in regions that restart it automatically; 0 while it runs.
        last_exit: a message about the last unexpected exit, or "".
        exits: the exits that the region still shows, at most one for each node.
        sleep: a sleeping node counts as running, responding and healthy. Only this tells it from one that is awake.
        can_sleep: the region can wake the cluster without Flowplane.
        repairs_asleep: the `drift` can be repaired without a wake.
        wakes_slowly: that may take longer than the sender of a webhook waits.
    """

    exists: bool = False
    nodes: tuple[ObservedNode, ...] = ()
    drift: str = ""
    may_lack_isolation: bool = False
    available: bool = False
    serving_cells: frozenset[int] = frozenset()
    healthy_partitions: int = 0
    open_partitions: int = 0
    client_failure: str = ""
    clients: Mapping[int, NodeClients] = field(default_factory=dict)
    shortage: str = ""
    management_failure: str = ""
    release: ReleaseState = ReleaseState.ABSENT
    release_detail: str = ""
    data: TaskState = TaskState.DONE
    data_detail: str = ""
    restore_fault: RestoreFault | None = None
    backup: TaskState = TaskState.ABSENT
    backup_detail: str = ""
    keeps_previous: bool = False
    has_outdated_settings: bool = False
    has_present_settings: bool = False
    has_reservation: bool = False
    damage: str = ""
    damaged_cells: tuple[int, ...] = ()
    data_loss: DataLoss | None = None
    archive_failure: str = ""
    attention: int | None = None
    has_monitors: bool | None = None
    history: tuple[str, str] = ("", "")
    damaged_backups: tuple[tuple[int, int], ...] = ()
    waits_for: str = ""
    endpoint: Endpoint | None = None
    age_seconds: float = 0.0
    observe_requests: int = 0
    restarts: int = 0
    failed_starts: int = 0
    last_exit: str = ""
    exits: tuple[NodeExit, ...] = ()
    sleep: ObservedSleep = field(default_factory=ObservedSleep)
    can_sleep: bool = False
    repairs_asleep: bool = False
    wakes_slowly: bool = False

    @property
    def running(self) -> bool:
        """Whether any node is running."""
        return any(node.running for node in self.nodes)

    @property
    def lacks_disk(self) -> bool:
        """Whether a node that responds has a smaller volume than the desired size says."""
        return any(node.lacks_disk and node.responds for node in self.nodes)

    @property
    def frozen_for(self) -> int:
        """The number of the latest move for which any node takes no clients, or 0."""
        return max((node.frozen_for for node in self.nodes), default=0)

    def lets_sleep(self, desired: DesiredCluster) -> bool:
        """Return whether the cluster's settings, its region and its senders allow a sleep."""
        may_lose_calls = self.wakes_slowly and self.sleep.has_senders and not desired.sleeps_with_webhooks
        return desired.sleeps_when_unused and self.can_sleep and not may_lose_calls

    def is_held_by_monitors(self, desired: DesiredCluster) -> bool:
        """Return whether the engine adds its further cells only after a person has deleted its monitors."""
        lacks_cells = desired.size.cells > 1 and 0 < self.open_partitions < desired.size.partitions
        return lacks_cells and bool(self.has_monitors) and monitors_need_one_cell(desired.release.version)

    def is_frozen_for(self, number: int) -> bool:
        """Return whether the whole cluster has come to rest for this move."""
        return bool(self.nodes) and all(node.is_frozen and node.frozen_for == number for node in self.nodes)

    def node(self, node_id: int) -> ObservedNode:
        """Return the node with this id, or an empty observation if it does not exist."""
        return next((candidate for candidate in self.nodes if candidate.node_id == node_id), ObservedNode(node_id))


@dataclass(frozen=True, slots=True)
class ObservedActivity:
    """Whether a cell has running instances or start timers, and a number that changes with any other use."""

    has_work: bool
    issued_keys: int


@dataclass(frozen=True, slots=True)
class ObservedUsage:
    """A cluster's started instances by hour since 1970, as one of its nodes has them.

    Attributes:
        inherited: the part of `started` that the timeline got from its backup. None if the node does not know it.
        activity: None before release 1.9.0.
    """

    timeline: int
    started: Mapping[int, int]
    inherited: Mapping[int, int] | None
    activity: ObservedActivity | None = None


@dataclass(frozen=True, slots=True)
class ClusterRequest:
    """A request to create a cluster. An empty `release` means the channel's default.

    Without a `region`, the service chooses one that has all `labels`, preferring the backup's region if there is a
    backup. `from_backup` clones another cluster's data. That needs at least its partitions and a compatible release.
    """

    name: str
    stage: str
    region: str
    size: str
    channel: str
    release: str = ""
    from_backup: UUID | None = None
    labels: tuple[str, ...] = ()
    is_protected: bool = False
    alerts_creator: bool = False
    tags: tuple[tuple[str, str], ...] = ()
    disk_gib: int | None = None
    max_disk_gib: int = 0
    max_size: str = ""
    sleeps_when_unused: bool = False
    sleeps_with_webhooks: bool = False
