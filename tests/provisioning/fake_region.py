"""An in-memory region with fault injection, for testing the reconciler.

It behaves as the contract suite requires of every backend, without running an engine.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from types import SimpleNamespace
from typing import Any
from uuid import UUID

from provisioning.backends.base import FoundCluster, FoundVolume
from provisioning.backends.engine.cluster import with_loss
from provisioning.backends.engine.figures import NodeFigures
from provisioning.backends.engine.node import NodeStatus, Transfer
from provisioning.backends.engine.stores.archive import LogArchive
from provisioning.backends.engine.stores.store_access import StoreAccess
from provisioning.domain.cells import FIRST_CELL, list_cells, log_nodes_of
from provisioning.domain.data_loss import DataLoss
from provisioning.domain.former import FormerEngine
from provisioning.domain.releases import Feature, supports
from provisioning.domain.spec import (
    BackupRef,
    DesiredCluster,
    DesiredRelease,
    Endpoint,
    NodeExit,
    ObservedCluster,
    ObservedNode,
    ObservedUsage,
    ReleaseState,
    TaskState,
)
from provisioning.errors import Fenced
from tests.provisioning.fake_bucket import FakeBucket, chain_of, manifest_of, segment_key, write_point


def _manifest_key(backup: BackupRef) -> str:
    return f"{backup.cluster_id}/1/{backup.number}/manifest.json"


@dataclass
class FakeNode:
    """One node: a process and its data."""

    running: bool = False
    stopping: bool = False
    digest: str = ""
    release: str = ""
    healthy: bool = False
    is_hung: bool = False
    timeline: int = 0
    is_single: bool = False
    cells: int = 1
    settings_digest: str = ""
    # It has served with replicas, so it refuses to run alone.
    has_joined: bool = False
    figures: NodeFigures = field(default_factory=lambda: NodeFigures(NodeStatus.SERVING))
    # (release, timeline) of the rollback data.
    previous: tuple[str, int] | None = None
    revoked_through: int = 0
    revoked_below_version: int = 0

    def describe_revocations(self) -> dict[str, Any]:
        """Return their part of its status, or nothing if it does not respond."""
        if not self.running or self.is_hung or not supports(self.release, Feature.SCOPES):
            return {}
        status = {"revoked_through": self.revoked_through}
        if supports(self.release, Feature.LIVE_REVOCATION):
            status["revoked_below_version"] = self.revoked_below_version
        return status

    def request(self, _method: str, path: str, **_: Any) -> Any:
        """Answer the management requests about revocations, and report no changes."""
        if not self.describe_revocations():
            return None
        if through := re.search("through=([0-9]+)", path):
            self.revoked_through = int(through[1])
        if version := re.search("version-([0-9]+)", path):
            self.revoked_below_version = max(self.revoked_below_version, int(version[1]))
        return SimpleNamespace(status=200, content={**self.describe_revocations(), "items": []})


@dataclass
class FakeCluster:
    """One engine cluster."""

    nodes: dict[int, FakeNode] = field(default_factory=dict)
    restored: dict[int, TaskState] = field(default_factory=dict)
    backups: dict[int, TaskState] = field(default_factory=dict)
    address: str = ""
    starts: int = 0
    last_exit: str = ""
    exits: tuple[NodeExit, ...] = ()
    manifest: Mapping[str, str] = field(default_factory=dict)
    drift: str = ""
    damage: str = ""
    data_loss: DataLoss | None = None
    frozen_for: int = 0
    # The final backup for which a move's target waits.
    awaited: BackupRef | None = None
    # Node id -> the fault of the log that it reports.
    blocked: dict[int, NodeStatus] = field(default_factory=dict)
    has_caught_up: bool = False
    # By timeline. One that is absent has neither started nor inherited any instances.
    usage: dict[int, ObservedUsage] = field(default_factory=dict)
    # By node. It replaces `usage`.
    node_usage: dict[int, ObservedUsage | None] = field(default_factory=dict)


class FakeStoreAccess(StoreAccess):
    """Engines with a fixed key. Those in `outdated` were started with another store."""

    def __init__(self) -> None:
        super().__init__(None, has_fixed_key=True)
        self.outdated: set[UUID] = set()

    def require_usable(self, release: str) -> None:
        pass

    def uses_other_store(self, cluster_id: UUID) -> bool:
        return cluster_id in self.outdated

    def _read_file(self, cluster_id: UUID) -> None:
        pass

    def _write_file(self, cluster_id: UUID, content: str) -> None:
        pass


@dataclass
class FakeRegion:
    """A backend whose engines are entries in a dictionary.

    Attributes:
        calls: every call, in order, as `(verb, fencing token)`.
        faults: verb -> errors to raise before the call takes effect, one per call.
        faults_after: verb -> errors to raise after the call took effect, as when a response is lost.
        slow: starts, stops, backups, restores and releases stay in progress until `finish()`.
        crash_on_start: engines exit right after they start.
        crashing_release: engines of this release exit right after they start.
        crashing_nodes: the nodes with these ids do so too.
        damaged: the timeline whose data is unreadable. Engines on it report damage and never become healthy.
        failing: the tasks that fail: "backup", "restore".
        archive_failure: why every engine fails to archive its log.
        attention: what every view reports about its alerts.
        age_seconds: the age of every observation.
        store: the backup store. The verb for its faults is "store".
    """

    clusters: dict[UUID, FakeCluster] = field(default_factory=dict)
    release: ReleaseState = ReleaseState.ABSENT
    release_detail: str = ""
    releases: list[str] | None = None
    fencing_tokens: dict[UUID, int] = field(default_factory=dict)
    calls: list[tuple[str, int]] = field(default_factory=list)
    faults: dict[str, list[Exception]] = field(default_factory=dict)
    faults_after: dict[str, list[Exception]] = field(default_factory=dict)
    slow: bool = False
    has_leaders: bool = True
    other_settings: str = "first"
    settings_digest: str = ""
    writes_backups: bool = False
    crash_on_start: bool = False
    crashing_release: str = ""
    crashing_nodes: set[int] = field(default_factory=set)
    damaged: int | None = None
    failing: set[str] = field(default_factory=set)
    volumes: list[FoundVolume] = field(default_factory=list)
    restore_failure: Transfer = field(default_factory=lambda: Transfer(TaskState.FAILED, "The backup cannot be read."))
    archive_failure: str = ""
    history: tuple[str, str] = ("", "")
    damaged_backups: tuple[tuple[int, int], ...] = ()
    client_failure: str = ""
    management_failure: str = ""
    archived_ends: list[int] | None = None
    attention: int | None = None
    has_monitors: bool | None = False
    open_partitions: int = 0
    age_seconds: float = 0.0
    jwks: Mapping[str, Any] | None = None
    region_record: Mapping[str, Any] = field(default_factory=dict)
    dropped: list[BackupRef] = field(default_factory=list)
    orphans: list[FoundCluster] = field(default_factory=list)
    former_engines: dict[UUID, FormerEngine] = field(default_factory=dict)
    store: FakeBucket = field(default_factory=FakeBucket)
    store_access: FakeStoreAccess = field(default_factory=FakeStoreAccess, compare=False)

    @property
    def former(self) -> FakeFormerEngines:
        return FakeFormerEngines(self)

    def fill_memory(self, cluster_id: UUID) -> None:
        """Make all nodes of a cluster reject new work, until `blocked` is emptied."""
        cluster = self.clusters[cluster_id]
        cluster.blocked = dict.fromkeys(cluster.nodes, NodeStatus.MEMORY_LOW)
        cluster.has_caught_up = True

    @property
    def starts(self) -> int:
        """How often any engine was started."""
        return sum(cluster.starts for cluster in self.clusters.values())

    def observe(self, desired: DesiredCluster) -> ObservedCluster:
        self._raise("observe", self.faults)
        base = ObservedCluster(release=self.release, release_detail=self.release_detail)
        cluster = self.clusters.get(desired.cluster_id)
        if cluster is None:
            data = TaskState.ABSENT if desired.data.timeline else TaskState.DONE
            return replace(base, data=data)
        nodes = tuple(self._observe_node(node_id, node, desired) for node_id, node in sorted(cluster.nodes.items()))
        nodes = tuple(
            _as_blocked(node, cluster.blocked[node.node_id]) if node.node_id in cluster.blocked else node
            for node in nodes
        )
        nodes = tuple(replace(node, has_caught_up=cluster.has_caught_up) for node in nodes)
        if cluster.awaited and _manifest_key(cluster.awaited) not in self.store.objects:
            nodes = tuple(replace(node, healthy=False, awaits_backup=node.running) for node in nodes)
        elif cluster.frozen_for:
            frozen = {"frozen_for": cluster.frozen_for, "is_frozen": True}
            nodes, cluster.awaited = tuple(replace(node, **frozen) if node.running else node for node in nodes), None
        replicas = 1 if any(node.is_single for node in nodes) else desired.size.replication_factor
        # A replica that is only short of memory or disk still serves its partitions.
        may_serve = {node.node_id for node in nodes if node.running and node.has_caught_up and replicas > 1}
        short = {node_id for node_id, status in cluster.blocked.items() if status.is_shortage} & may_serve
        serving = {node.node_id for node in nodes if node.healthy} | short
        serving_cells = frozenset(
            cell
            for cell in list_cells(desired.size)
            if len(serving.intersection(log_nodes_of(desired.size, cell)[:replicas])) > replicas // 2
        )
        has_majority = serving_cells.issuperset(desired.cells_with_data)
        observed = replace(
            base,
            exists=True,
            nodes=nodes,
            available=has_majority and self.has_leaders and NodeStatus.LOG_LOST_RECORDS not in cluster.blocked.values(),
            serving_cells=serving_cells,
            waits_for=next((status.message for status in cluster.blocked.values()), ""),
            data=self._data_of(cluster, desired),
            data_detail=self.restore_failure.message if "restore" in self.failing else "",
            restore_fault=self.restore_failure.fault if "restore" in self.failing else None,
            backup=cluster.backups.get(desired.backup.number, TaskState.ABSENT) if desired.backup else TaskState.ABSENT,
            backup_detail="The store does not answer." if "backup" in self.failing else "",
            keeps_previous=any(node.previous for node in cluster.nodes.values()),
            endpoint=Endpoint.of_nodes(cluster.address, [node.release for node in nodes]) if cluster.address else None,
            age_seconds=self.age_seconds,
            restarts=cluster.starts,
            last_exit=cluster.last_exit,
            exits=cluster.exits,
            damage=cluster.damage
            if all(node.timeline == desired.data.timeline for node in cluster.nodes.values())
            else "",
            drift=cluster.drift,
            may_lack_isolation=cluster.drift.startswith("NetworkPolicy"),
            has_outdated_settings=any(node.settings_digest != self.settings_digest for node in cluster.nodes.values()),
            has_present_settings={node.settings_digest for node in cluster.nodes.values()} == {self.settings_digest},
            history=self.history,
            damaged_backups=self.damaged_backups,
            archive_failure=self.archive_failure,
            client_failure=self.client_failure,
            shortage=cluster.blocked[0].message if len(short) == len(nodes) > 0 else "",
            management_failure=self.management_failure,
            attention=self.attention,
            has_monitors=self.has_monitors,
            open_partitions=self.open_partitions,
        )
        return with_loss(observed, desired, cluster.data_loss)

    @staticmethod
    def _observe_node(node_id: int, node: FakeNode, desired: DesiredCluster) -> ObservedNode:
        return ObservedNode(
            node_id=node_id,
            running=node.running,
            stopping=node.stopping,
            digest=node.digest,
            release=node.release,
            is_single=node.is_single,
            cells=node.cells,
            responds=node.running and not node.stopping and not node.is_hung,
            healthy=node.running and node.healthy and not node.is_hung,
            has_desired_data=node.timeline == desired.data.timeline,
            **node.describe_revocations(),
        )

    @staticmethod
    def _data_of(cluster: FakeCluster, desired: DesiredCluster) -> TaskState:
        timelines = {node.timeline for node in cluster.nodes.values()}
        previous_timelines = {node.previous[1] for node in cluster.nodes.values() if node.previous}
        if desired.data.timeline in timelines | previous_timelines or (not timelines and not desired.data.timeline):
            return TaskState.DONE
        return cluster.restored.get(desired.data.timeline, TaskState.ABSENT)

    def read_usage(self, cluster_id: UUID, node_id: int, cell: int = FIRST_CELL) -> ObservedUsage | None:
        self._raise("read_usage", self.faults)
        cluster = self.clusters.get(cluster_id, FakeCluster())
        node = cluster.nodes.get(node_id, FakeNode())
        if node.healthy and node_id in cluster.node_usage:
            return cluster.node_usage[node_id]
        return cluster.usage.get(node.timeline, ObservedUsage(node.timeline, {}, {})) if node.healthy else None

    def reach_node(self, cluster_id: UUID, node_id: int, cell: int = FIRST_CELL) -> Any:
        if self.management_failure:
            return FakeNode()
        return self.clusters.get(cluster_id, FakeCluster()).nodes.get(node_id, FakeNode())

    def read_figures(self, cluster_id: UUID, node_id: int, cell: int = FIRST_CELL) -> NodeFigures:
        self._raise("read_figures", self.faults)
        node = self.clusters.get(cluster_id, FakeCluster()).nodes.get(node_id, FakeNode())
        return node.figures if node.healthy else NodeFigures(NodeStatus.NO_RESPONSE)

    def read_log(self, cluster_id: UUID, node_id: int, cell: int = FIRST_CELL) -> list[str]:
        self._raise("read_log", self.faults)
        return [f"2026-01-01 12:00:00 INFO node_seen node={node_id}"]

    def installed_releases(self) -> list[str] | None:
        return self.releases

    def verify_releases(self, versions):
        return [version for version in versions if version not in (self.releases or ())]

    def prepare(self, release: DesiredRelease) -> None:
        self._enter("prepare", 0)
        self.release = ReleaseState.PREPARING if self.slow else ReleaseState.READY
        self._raise("prepare", self.faults_after)

    def check_move(self, desired: DesiredCluster) -> None:
        self.prepare(desired.release)

    def reserve(self, desired: DesiredCluster, nodes: Iterable[int], *, fencing_token: int) -> str:
        self._raise("reserve", self.faults)
        return ""

    def expand_disks(self, desired: DesiredCluster, awaited: Iterable[int], *, fencing_token: int) -> str:
        self._raise("expand_disks", self.faults)
        return ""

    def end_reservation(self, desired: DesiredCluster, *, fencing_token: int) -> None:
        self._fence(desired.cluster_id, fencing_token)

    def start(self, desired: DesiredCluster, nodes: Iterable[int], *, fencing_token: int) -> None:
        assert not self.former.observe(desired.cluster_id).is_running, "the former engine still has the endpoint"
        cluster = self._enter_cluster("start", desired.cluster_id, fencing_token)
        for node_id in nodes:
            node = cluster.nodes.setdefault(node_id, FakeNode(timeline=desired.data.timeline))
            if not node.running:
                self._launch(cluster, node, desired, crashes=node_id in self.crashing_nodes)
        if desired.placement.prefetch:
            cluster.awaited, cluster.frozen_for = desired.data.source, desired.data.timeline
        elif desired.placement.starts_frozen:
            cluster.frozen_for = desired.placement.frozen_for
        cluster.address = f"{desired.host_name}:26500"
        cluster.drift = ""
        cluster.manifest = {**desired.manifest, "audience": desired.audience}
        self._raise("start", self.faults_after)

    def _launch(self, cluster: FakeCluster, node: FakeNode, desired: DesiredCluster, *, crashes: bool) -> None:
        previous = (node.release, node.timeline)
        current = (desired.release.version, desired.data.timeline)
        keeps_copy = desired.size.nodes == 1 or node.timeline != desired.data.timeline
        if node.previous == current:
            node.previous = None
        elif node.release and previous != current and keeps_copy:
            node.previous = previous
        crashes |= self.crash_on_start or self.crashing_release == desired.release.version
        node.is_single = desired.size.nodes == 1
        node.cells = desired.size.cells
        crashes |= node.is_single and node.has_joined
        if node.timeline != desired.data.timeline:
            cluster.blocked = {}
            cluster.data_loss = None
        node.release, node.timeline = current
        node.settings_digest = self.settings_digest
        node.digest, node.running, node.stopping = desired.digest, not crashes, False
        is_damaged = node.timeline == self.damaged
        node.healthy = not crashes and not self.slow and not is_damaged
        node.has_joined |= node.healthy and not node.is_single
        cluster.damage = "Files are damaged." if is_damaged else ""
        cluster.starts += 1
        cluster.last_exit = "The engine exited right after it started." if crashes else cluster.last_exit

    def stop(self, desired: DesiredCluster, nodes: Iterable[int], *, fencing_token: int) -> None:
        cluster = self._enter_cluster("stop", desired.cluster_id, fencing_token)
        cluster.manifest = {**desired.manifest, "audience": desired.audience}
        cluster.damage = ""
        for node_id in nodes:
            node = cluster.nodes[node_id]
            node.running, node.stopping, node.healthy = self.slow, self.slow, False
        self._raise("stop", self.faults_after)

    def repair(self, desired: DesiredCluster, *, fencing_token: int) -> None:
        self._fence(desired.cluster_id, fencing_token)
        self._enter("repair", fencing_token)
        if cluster := self.clusters.get(desired.cluster_id):
            cluster.drift = ""
        self._raise("repair", self.faults_after)

    def retire(self, desired: DesiredCluster, nodes: Iterable[int], *, fencing_token: int) -> None:
        cluster = self._enter_cluster("retire", desired.cluster_id, fencing_token)
        for node_id in nodes:
            assert node_id not in desired.node_ids, "a desired node was retired"
            cluster.nodes.pop(node_id, None)
        self._raise("retire", self.faults_after)

    def back_up(self, desired: DesiredCluster, *, fencing_token: int) -> None:
        cluster = self._enter_cluster("back_up", desired.cluster_id, fencing_token)
        assert desired.backup is not None
        final_state = TaskState.FAILED if "backup" in self.failing else TaskState.DONE
        cluster.backups.setdefault(desired.backup.number, TaskState.RUNNING if self.slow else final_state)
        if self.writes_backups and final_state is TaskState.DONE:
            now = datetime.now(UTC)
            self.store.write(segment_key(desired.cluster_id, chain_of(now), 0), b"log")
            self.store.write(_manifest_key(desired.backup), manifest_of(now, since=now))
        self._raise("back_up", self.faults_after)

    def set_freeze(self, desired: DesiredCluster, node_id: int, number: int, *, fencing_token: int) -> None:
        self._enter_cluster("set_freeze", desired.cluster_id, fencing_token).frozen_for = desired.placement.frozen_for
        self._raise("set_freeze", self.faults_after)

    def restore(self, desired: DesiredCluster, *, fencing_token: int) -> None:
        cluster = self._enter_cluster("restore", desired.cluster_id, fencing_token)
        final_state = TaskState.FAILED if "restore" in self.failing else TaskState.DONE
        cluster.restored[desired.data.timeline] = TaskState.RUNNING if self.slow else final_state
        self._raise("restore", self.faults_after)

    def continue_after_loss(self, desired: DesiredCluster, node_id: int, *, fencing_token: int) -> None:
        cluster = self._enter_cluster("continue_after_loss", desired.cluster_id, fencing_token)
        if not cluster.nodes[node_id].running:
            # A node that is exiting accepts the same request again.
            return
        loss = cluster.data_loss
        assert loss is not None
        assert node_id == loss.next_node
        cluster.nodes[node_id].running = False
        others = loss.surviving_nodes[:-1]
        cluster.data_loss = replace(loss, surviving_nodes=others, next_node=others[-1]) if others else None
        self._raise("continue_after_loss", self.faults_after)

    def discard_previous(self, desired: DesiredCluster, *, fencing_token: int) -> None:
        for node in self._enter_cluster("discard_previous", desired.cluster_id, fencing_token).nodes.values():
            node.previous = None
        self._raise("discard_previous", self.faults_after)

    def delete(self, cluster_id: UUID, *, fencing_token: int) -> bool:
        self._fence(cluster_id, fencing_token)
        self._enter("delete", fencing_token)
        self.clusters.pop(cluster_id, None)
        self.former_engines.pop(cluster_id, None)
        self._raise("delete", self.faults_after)
        return True

    def list_resources(self, cluster_id: UUID) -> tuple[str, ...]:
        self._raise("list_resources", self.faults)
        nodes = self.clusters.get(cluster_id, FakeCluster()).nodes
        return (*(f"Node {node_id}" for node_id in sorted(nodes)), *self.former.observe(cluster_id).locations)

    def list_volumes(self, cluster_id: UUID | None = None) -> list[FoundVolume]:
        return [volume for volume in self.volumes if cluster_id in (None, volume.cluster_id)]

    def delete_backup(self, backup: BackupRef) -> bool:
        self._enter("delete_backup", 0)
        self.dropped.append(backup)
        self.store.delete(list(self.store.versions(f"{backup.cluster_id}/1/{backup.number}/")))
        return True

    def archive(self, cluster_id: UUID) -> LogArchive:
        return LogArchive(self.bucket(), cluster_id)

    def bucket(self) -> FakeBucket:
        self._raise("store", self.faults)
        return self.store

    def add_point(self, cluster_id: UUID, taken_at: datetime, **content: Any) -> str:
        """Write a restore point as an engine would, and return its key. See `write_point` for the content."""
        return write_point(self.store, cluster_id, taken_at, **content)

    def publish_keys(self, jwks: Mapping[str, Any]) -> None:
        self._enter("publish_keys", 0)
        self.jwks = jwks

    def write_region_record(self, record: Mapping[str, Any]) -> None:
        self.region_record = record

    def read_start_digest(self) -> str:
        return self.settings_digest

    def read_full_digest(self) -> str:
        return self.read_start_digest() + self.other_settings

    def read_region_record(self) -> Mapping[str, Any]:
        self._raise("read_region_record", self.faults)
        return self.region_record

    def inventory(self) -> Iterator[FoundCluster]:
        self._raise("inventory", self.faults)
        for cluster_id, cluster in self.clusters.items():
            yield FoundCluster(
                cluster_id,
                manifest=cluster.manifest,
                parts=("an engine",),
                fencing_token=self.fencing_tokens.get(cluster_id, 0),
            )
        yield from self.orphans

    def changes(self, report_age: Callable[[float], None]) -> Iterator[UUID]:
        report_age(0.0)
        yield from list(self.clusters)

    def finish(self) -> None:
        """Complete all tasks in progress."""
        if self.release is ReleaseState.PREPARING:
            self.release = ReleaseState.READY
        for cluster in self.clusters.values():
            for node in cluster.nodes.values():
                node.running = node.running and not node.stopping
                node.stopping, node.healthy = False, node.running
            for tasks in (cluster.backups, cluster.restored):
                tasks.update({key: TaskState.DONE for key, state in tasks.items() if state is TaskState.RUNNING})

    def kill(self, cluster_id: UUID, node: int = 0) -> None:
        """Simulate a node crash."""
        target = self.clusters[cluster_id].nodes[node]
        target.running, target.healthy = False, False
        self.clusters[cluster_id].exits = (NodeExit(node, str(self.starts), "It was killed."),)

    def is_running(self, cluster_id: UUID) -> bool:
        """Return whether any node of the cluster is running."""
        return any(node.running for node in self.clusters[cluster_id].nodes.values())

    def verbs(self) -> list[str]:
        """Return the verbs of all calls, in order."""
        return [verb for verb, _ in self.calls]

    def _enter_cluster(self, verb: str, cluster_id: UUID, fencing_token: int) -> FakeCluster:
        self._fence(cluster_id, fencing_token)
        self._enter(verb, fencing_token)
        return self.clusters.setdefault(cluster_id, FakeCluster())

    def _enter(self, verb: str, fencing_token: int) -> None:
        self.calls.append((verb, fencing_token))
        self._raise(verb, self.faults)

    def _fence(self, cluster_id: UUID, fencing_token: int) -> None:
        if fencing_token < self.fencing_tokens.get(cluster_id, 0):
            raise Fenced("A newer reconciliation has taken over.")
        self.fencing_tokens[cluster_id] = fencing_token

    @staticmethod
    def _raise(verb: str, planned: dict[str, list[Exception]]) -> None:
        if planned.get(verb):
            raise planned[verb].pop(0)


@dataclass
class FakeFormerEngines:
    """The region's former engines. In a `slow` region, their actions never complete."""

    region: FakeRegion

    def observe(self, cluster_id: UUID) -> FormerEngine:
        self.region._raise("observe_former", self.region.faults)
        return self.region.former_engines.get(cluster_id, FormerEngine())

    def stop(self, cluster_id: UUID, *, fencing_token: int) -> bool:
        return self._change(
            "stop_former", cluster_id, fencing_token, replace(self.observe(cluster_id), is_running=False)
        )

    def delete_data(self, cluster_id: UUID, *, fencing_token: int) -> bool:
        return self._change("delete_former", cluster_id, fencing_token, FormerEngine())

    def _change(self, verb: str, cluster_id: UUID, fencing_token: int, after: FormerEngine) -> bool:
        self.region._fence(cluster_id, fencing_token)
        self.region._enter(verb, fencing_token)
        if not self.region.slow:
            self.region.former_engines[cluster_id] = after
        self.region._raise(verb, self.region.faults_after)
        return self.observe(cluster_id) == after


def _as_blocked(node: ObservedNode, status: NodeStatus) -> ObservedNode:
    node = replace(node, healthy=False, has_fault=True, lacks_memory=status.lacks_memory)
    if status is NodeStatus.LOG_LOST_RECORDS:
        return replace(node, run="first", may_hold_only_copy=True)
    return node
