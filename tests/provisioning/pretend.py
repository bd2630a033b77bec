"""An in-memory region with fault injection, for testing the reconciler.

It behaves as the contract suite requires of every backend, without running an engine.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any
from uuid import UUID

from provisioning.backends.base import Find
from provisioning.backends.former import FormerEngine
from provisioning.errors import Fenced
from provisioning.spec import (
    BackupRef,
    DesiredCluster,
    DesiredRelease,
    Endpoint,
    ObservedBroker,
    ObservedCluster,
    ReleaseState,
    Work,
)


@dataclass
class PretendBroker:
    """One node: a process and its data."""

    running: bool = False
    stopping: bool = False
    digest: str = ""
    release: str = ""
    healthy: bool = False
    data_epoch: int = 0
    # (release, timeline) of the rollback data.
    former: tuple[str, int] | None = None


@dataclass
class PretendCluster:
    """One engine cluster."""

    brokers: dict[int, PretendBroker] = field(default_factory=dict)
    members: tuple[int, ...] = ()
    is_balanced: bool = True
    restored: dict[int, Work] = field(default_factory=dict)
    backups: dict[int, Work] = field(default_factory=dict)
    endpoint: Endpoint | None = None
    starts: int = 0
    last_exit: str = ""
    card: Mapping[str, str] = field(default_factory=dict)
    entrance: bool | None = None
    damage: str = ""


@dataclass
class PretendRegion:
    """A backend whose engines are entries in a dictionary.

    Attributes:
        calls: every call, in order, as `(verb, fencing token)`.
        faults: verb -> errors to raise before the call takes effect, one per call.
        faults_after: verb -> errors to raise after the call took effect, as when a response is lost.
        slow: starts, stops, backups, restores and releases stay in progress until `finish()`.
        crash_on_start: engines exit right after they start.
        crashing_release: engines of this release exit right after they start.
        damaged: the timeline whose data is unreadable. Engines on it report damage and never become healthy.
        failing: the tasks that fail: "backup", "restore".
        age_seconds: the age of every observation.
    """

    clusters: dict[UUID, PretendCluster] = field(default_factory=dict)
    release: ReleaseState = ReleaseState.ABSENT
    release_detail: str = ""
    epochs: dict[UUID, int] = field(default_factory=dict)
    calls: list[tuple[str, int]] = field(default_factory=list)
    faults: dict[str, list[Exception]] = field(default_factory=dict)
    after: dict[str, list[Exception]] = field(default_factory=dict)
    slow: bool = False
    crash_on_start: bool = False
    crashing_release: str = ""
    damaged: int | None = None
    failing: set[str] = field(default_factory=set)
    age_seconds: float = 0.0
    jwks: Mapping[str, Any] | None = None
    register: Mapping[str, Any] = field(default_factory=dict)
    dropped: list[BackupRef] = field(default_factory=list)
    strays: list[Find] = field(default_factory=list)
    former_engines: dict[UUID, FormerEngine] = field(default_factory=dict)

    @property
    def former(self) -> PretendFormerEngines:
        return PretendFormerEngines(self)

    @property
    def starts(self) -> int:
        """How often any engine was started."""
        return sum(cluster.starts for cluster in self.clusters.values())

    def observe(self, desired: DesiredCluster) -> ObservedCluster:
        self._raise("observe", self.faults)
        base = ObservedCluster(release=self.release, release_detail=self.release_detail)
        cluster = self.clusters.get(desired.cluster_id)
        if cluster is None:
            data = Work.ABSENT if desired.data.epoch else Work.DONE
            return replace(base, data=data)
        nodes = tuple(self._observe_node(node_id, node, desired) for node_id, node in sorted(cluster.brokers.items()))
        members = cluster.members if any(node.running for node in nodes) else ()
        member_nodes = [node for node in nodes if node.node in (members or desired.nodes)]
        return replace(
            base,
            exists=True,
            brokers=nodes,
            available=bool(member_nodes) and sum(node.healthy for node in member_nodes) > len(member_nodes) // 2,
            members=members,
            is_balanced=cluster.is_balanced,
            data=self._data_of(cluster, desired),
            data_detail="The backup cannot be read." if "restore" in self.failing else "",
            backup=cluster.backups.get(desired.backup.number, Work.ABSENT) if desired.backup else Work.ABSENT,
            backup_detail="The store does not answer." if "backup" in self.failing else "",
            keeps_former=any(node.former for node in cluster.brokers.values()),
            endpoint=cluster.endpoint,
            age_seconds=self.age_seconds,
            restarts=cluster.starts,
            last_exit=cluster.last_exit,
            damage=cluster.damage
            if all(node.data_epoch == desired.data.epoch for node in cluster.brokers.values())
            else "",
            entrance=cluster.entrance,
        )

    @staticmethod
    def _observe_node(node_id: int, node: PretendBroker, desired: DesiredCluster) -> ObservedBroker:
        return ObservedBroker(
            node=node_id,
            running=node.running,
            stopping=node.stopping,
            digest=node.digest,
            release=node.release,
            answers=node.running and not node.stopping,
            healthy=node.running and node.healthy,
            has_wished_data=node.data_epoch == desired.data.epoch,
        )

    @staticmethod
    def _data_of(cluster: PretendCluster, desired: DesiredCluster) -> Work:
        timelines = {node.data_epoch for node in cluster.brokers.values()}
        previous_timelines = {node.former[1] for node in cluster.brokers.values() if node.former}
        if desired.data.epoch in timelines | previous_timelines or (not timelines and not desired.data.epoch):
            return Work.DONE
        return cluster.restored.get(desired.data.epoch, Work.ABSENT)

    def prepare(self, release: DesiredRelease) -> None:
        self._enter("prepare", 0)
        self.release = ReleaseState.PREPARING if self.slow else ReleaseState.READY
        self._raise("prepare", self.after)

    def check_move(self, desired: DesiredCluster) -> None:
        self.prepare(desired.release)

    def start(self, desired: DesiredCluster, nodes: Iterable[int], *, epoch: int) -> None:
        assert not self.former.look(desired.cluster_id).is_running, "the former engine still has the endpoint"
        cluster = self._enter_cluster("start", desired.cluster_id, epoch)
        for node_id in nodes:
            node = cluster.brokers.setdefault(node_id, PretendBroker(data_epoch=desired.data.epoch))
            if not node.running:
                self._launch(cluster, node, desired)
        cluster.endpoint = Endpoint(f"{desired.host_name}:26500")
        cluster.entrance = None if cluster.entrance is None else True
        cluster.card = desired.card
        cluster.members = cluster.members or tuple(sorted(cluster.brokers))
        self._raise("start", self.after)

    def _launch(self, cluster: PretendCluster, node: PretendBroker, desired: DesiredCluster) -> None:
        previous = (node.release, node.data_epoch)
        current = (desired.release.version, desired.data.epoch)
        if node.former == current:
            node.former = None
        elif node.release and previous != current:
            node.former = previous
        crashes = self.crash_on_start or self.crashing_release == desired.release.version
        node.release, node.data_epoch = current
        node.digest, node.running, node.stopping = desired.digest, not crashes, False
        is_damaged = node.data_epoch == self.damaged
        node.healthy = not crashes and not self.slow and not is_damaged
        cluster.damage = "Files are damaged." if is_damaged else ""
        cluster.starts += 1
        cluster.last_exit = "The engine exited right after it started." if crashes else cluster.last_exit
        cluster.is_balanced = len(cluster.brokers) == 1

    def stop(self, desired: DesiredCluster, nodes: Iterable[int], *, epoch: int) -> None:
        cluster = self._enter_cluster("stop", desired.cluster_id, epoch)
        cluster.card = desired.card
        cluster.damage = ""
        for node_id in nodes:
            node = cluster.brokers[node_id]
            node.running, node.stopping, node.healthy = self.slow, self.slow, False
        self._raise("stop", self.after)

    def rescale(self, desired: DesiredCluster, *, epoch: int) -> None:
        cluster = self._enter_cluster("rescale", desired.cluster_id, epoch)
        cluster.members = tuple(desired.nodes)
        for node in cluster.brokers.values():
            node.healthy = node.running
        self._raise("rescale", self.after)

    def retire(self, desired: DesiredCluster, nodes: Iterable[int], *, epoch: int) -> None:
        cluster = self._enter_cluster("retire", desired.cluster_id, epoch)
        for node_id in nodes:
            assert node_id not in cluster.members, "a node was retired while it was still a member"
            cluster.brokers.pop(node_id, None)
        self._raise("retire", self.after)

    def rebalance(self, desired: DesiredCluster, *, epoch: int) -> None:
        self._enter_cluster("rebalance", desired.cluster_id, epoch).is_balanced = True
        self._raise("rebalance", self.after)

    def back_up(self, desired: DesiredCluster, *, epoch: int) -> None:
        cluster = self._enter_cluster("back_up", desired.cluster_id, epoch)
        assert desired.backup is not None
        final_state = Work.FAILED if "backup" in self.failing else Work.DONE
        cluster.backups.setdefault(desired.backup.number, Work.RUNNING if self.slow else final_state)
        self._raise("back_up", self.after)

    def restore(self, desired: DesiredCluster, *, epoch: int) -> None:
        cluster = self._enter_cluster("restore", desired.cluster_id, epoch)
        final_state = Work.FAILED if "restore" in self.failing else Work.DONE
        cluster.restored[desired.data.epoch] = Work.RUNNING if self.slow else final_state
        self._raise("restore", self.after)

    def let_go(self, desired: DesiredCluster, *, epoch: int) -> None:
        for node in self._enter_cluster("let_go", desired.cluster_id, epoch).brokers.values():
            node.former = None
        self._raise("let_go", self.after)

    def delete(self, cluster_id: UUID, *, epoch: int) -> bool:
        self._fence(cluster_id, epoch)
        self._enter("delete", epoch)
        self.clusters.pop(cluster_id, None)
        self.former_engines.pop(cluster_id, None)
        self._raise("delete", self.after)
        return True

    def belongings(self, cluster_id: UUID) -> tuple[str, ...]:
        self._raise("belongings", self.faults)
        nodes = self.clusters.get(cluster_id, PretendCluster()).brokers
        return (*(f"Broker {node_id}" for node_id in sorted(nodes)), *self.former.look(cluster_id).places)

    def drop_backup(self, backup: BackupRef) -> bool:
        self._enter("drop_backup", 0)
        self.dropped.append(backup)
        return True

    def publish_keys(self, jwks: Mapping[str, Any]) -> None:
        self._enter("publish_keys", 0)
        self.jwks = jwks

    def write_register(self, register: Mapping[str, Any]) -> None:
        self.register = register

    def read_register(self) -> Mapping[str, Any]:
        self._raise("read_register", self.faults)
        return self.register

    def inventory(self) -> Iterator[Find]:
        self._raise("inventory", self.faults)
        for cluster_id, cluster in self.clusters.items():
            yield Find(cluster_id, card=cluster.card, parts=("an engine",), epoch=self.epochs.get(cluster_id, 0))
        yield from self.strays

    def changes(self, hears: Callable[[float], None]) -> Iterator[UUID]:
        hears(0.0)
        yield from list(self.clusters)

    def finish(self) -> None:
        """Complete all tasks in progress."""
        if self.release is ReleaseState.PREPARING:
            self.release = ReleaseState.READY
        for cluster in self.clusters.values():
            for node in cluster.brokers.values():
                node.running = node.running and not node.stopping
                node.stopping, node.healthy = False, node.running
            for tasks in (cluster.backups, cluster.restored):
                tasks.update({key: Work.DONE for key, state in tasks.items() if state is Work.RUNNING})

    def kill(self, cluster_id: UUID, node: int = 0) -> None:
        """Simulate a node crash."""
        target = self.clusters[cluster_id].brokers[node]
        target.running, target.healthy = False, False

    def is_running(self, cluster_id: UUID) -> bool:
        """Return whether any node of the cluster is running."""
        return any(node.running for node in self.clusters[cluster_id].brokers.values())

    def verbs(self) -> list[str]:
        """Return the verbs of all calls, in order."""
        return [verb for verb, _ in self.calls]

    def _enter_cluster(self, verb: str, cluster_id: UUID, epoch: int) -> PretendCluster:
        self._fence(cluster_id, epoch)
        self._enter(verb, epoch)
        return self.clusters.setdefault(cluster_id, PretendCluster())

    def _enter(self, verb: str, epoch: int) -> None:
        self.calls.append((verb, epoch))
        self._raise(verb, self.faults)

    def _fence(self, cluster_id: UUID, epoch: int) -> None:
        if epoch < self.epochs.get(cluster_id, 0):
            raise Fenced("A newer reconciliation has taken over.")
        self.epochs[cluster_id] = epoch

    @staticmethod
    def _raise(verb: str, planned: dict[str, list[Exception]]) -> None:
        if planned.get(verb):
            raise planned[verb].pop(0)


@dataclass
class PretendFormerEngines:
    """The region's former engines. In a `slow` region, their actions never complete."""

    region: PretendRegion

    def look(self, cluster_id: UUID) -> FormerEngine:
        self.region._raise("look", self.region.faults)
        return self.region.former_engines.get(cluster_id, FormerEngine())

    def stop(self, cluster_id: UUID, *, epoch: int) -> bool:
        return self._change("stop_former", cluster_id, epoch, replace(self.look(cluster_id), is_running=False))

    def delete_data(self, cluster_id: UUID, *, epoch: int) -> bool:
        return self._change("delete_former", cluster_id, epoch, FormerEngine())

    def _change(self, verb: str, cluster_id: UUID, epoch: int, after: FormerEngine) -> bool:
        self.region._fence(cluster_id, epoch)
        self.region._enter(verb, epoch)
        if not self.region.slow:
            self.region.former_engines[cluster_id] = after
        self.region._raise(verb, self.region.after)
        return self.look(cluster_id) == after
