"""A backend for simulated engines. It sums up their nodes' reports with the same code as the real backends."""

import json
import re
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from urllib.parse import parse_qs, urlsplit

from django.conf import settings

from common.errors import Permanent
from flowplane_shared.sleep import SleepPhase
from provisioning.backends.engine import cluster as summary
from provisioning.backends.engine.client import NodeResponse
from provisioning.backends.engine.figures import NodeFigures, read_figures
from provisioning.backends.engine.node import NodeStatus, Transfer
from provisioning.backends.engine.stores.encryption import SEALING_KEYS_DRIFT, derive_key_id
from provisioning.domain.releases import Feature, supports
from provisioning.domain.spec import (
    Endpoint,
    Lifecycle,
    NodeExit,
    ObservedActivity,
    ObservedCluster,
    ObservedNode,
    ObservedUsage,
    ReleaseState,
    TaskState,
)
from provisioning.errors import PortTaken, RegionUnreachable, ResizeFailed
from tests.provisioning.fake_bucket import chain_of, manifest_of, segment_key
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.simulation import kubernetes
from tests.provisioning.simulation.engines import TRANSFER_SECONDS, UNUSED_SECONDS, Engine, Node, NodeFault

_STORE_FAILURE = "The engine cannot reach the backup store. Try again when an operator has checked it."
_EXIT = "The engine exited with status 1."


@dataclass
class SimulatedRegion(FakeRegion):
    """It keeps the fake region's store, fencing and former engines. Regions share `backups`, which has their work."""

    clock: object = None
    engines: dict = field(default_factory=dict)
    backups: dict = field(default_factory=dict)
    is_unreachable: bool = False
    is_store_down: bool = False
    can_grow_disks: bool = True
    refuses_expansions: bool = False
    has_waker: bool = True
    wakes_slowly: bool = False
    observe_requests: int = 0
    observations: int = 0
    wakes: int = 0
    drift: str = ""
    repairs_asleep: bool = True
    # The pool of machines that its values select, and the pools that exist.
    pool: str = "first"
    pools: set[str] = field(default_factory=lambda: {"first"})
    stored_pools: set[str] = field(default_factory=set)
    # This value concerns no pod, but the API server refuses its object.
    has_rejected_value: bool = False

    def read_start_digest(self):
        return kubernetes.settings_with(self.pool).start_digest

    def read_full_digest(self):
        return f"{self.pool} {self.has_rejected_value}"[:16]

    def store_settings(self):
        self.stored_pools.add(self.pool)

    def _renew_values(self, engine, desired):
        may_keep = engine.template is not None and engine.template_pool in self.stored_pools - {self.pool}
        if not may_keep or not kubernetes.KubernetesView(engine, desired, self.pool).keeps_values():
            engine.template_pool = self.pool

    def advance(self):
        for engine in self.engines.values():
            if engine.awaits_backup and (data := engine.nodes[0].settings.data).source in self.backups:
                engine.awaits_backup = False
                engine.work[data.timeline] = set(self.backups[data.source])
            engine.advance()

    def break_node(self, cluster_id, node_id, fault):
        """Give a node a fault, or with None let it crash once."""
        node = self.engines[cluster_id].nodes[node_id]
        if fault in (None, NodeFault.CRASH_LOOP, NodeFault.START_REFUSED) and node.is_running:
            node.exit(has_crashed=True)
        if fault is not NodeFault.HUNG or node.is_running:
            node.fault = fault

    def observe(self, desired):
        if self.is_unreachable:
            raise RegionUnreachable("The region is not responding.")
        self.observations += 1
        self.advance()
        engine = self.engines.get(desired.cluster_id)
        if engine is None:
            return ObservedCluster(release=ReleaseState.READY)
        reports = {node_id: engine.report_of(node_id) for node_id, node in engine.nodes.items() if node.is_running}
        responding = [node for node in engine.nodes.values() if node.responds]
        download = summary.least_advanced(self._download_of(node, desired) for node in responding)
        number = desired.backup.number if desired.backup else None
        uploads = [self._progress(node.uploads, number) for node in responding]
        backup, backup_detail = summary.most_advanced((it.state, it.message) for it in uploads)
        exits = tuple(
            NodeExit(it, f"{it}/{node.starts}", _EXIT, engine.has_newer_data(node))
            for it, node in engine.nodes.items()
            if node.has_crashed
        )
        observed = ObservedCluster(
            exists=True,
            release=ReleaseState.READY,
            nodes=tuple(self._observe(engine, it, reports.get(it), desired) for it in sorted(engine.nodes)),
            data=download.state,
            data_detail=download.message,
            backup=backup,
            backup_detail=backup_detail,
            keeps_previous=any(
                node.previous for node in engine.nodes.values() if node.responds or desired.size.nodes == 1
            ),
            waits_for=summary.choose_message(desired.size, ((it, reports[it].status.message) for it in reports)),
            endpoint=Endpoint(f"{desired.host_name}:26500"),
            age_seconds=0.1,
            observe_requests=self.observe_requests,
            restarts=max((node.starts for node in engine.nodes.values()), default=0),
            last_exit=summary.choose_message(desired.size, ((it.node_id, it.cause) for it in exits)),
            exits=exits,
            drift=self.drift,
            repairs_asleep=self.repairs_asleep,
            can_sleep=self.has_waker,
            wakes_slowly=self.wakes_slowly,
        )
        observed = self._compare_with_values(observed, engine, desired)
        is_replicated = desired.size.replication_factor > 1
        for_clients = {
            node_id: report
            for node_id, report in reports.items()
            if report.status is NodeStatus.SERVING or (is_replicated and report.status.is_shortage)
        }
        observed = summary.with_health(summary.with_reports(observed, desired, reports), desired, for_clients)
        return summary.with_loss(observed, desired, summary.choose_loss(desired, reports))

    def _compare_with_values(self, observed, engine, desired):
        """Add what the Kubernetes backend makes of earlier values and keys."""
        running = {node.pool for node in engine.nodes.values() if node.is_running and not node.is_asleep}
        observed = replace(observed, has_present_settings=running == {self.pool})
        pools = {engine.template_pool, *(node.pool for node in engine.nodes.values())}
        has_earlier_key = engine.master_key != settings.MASTER_KEYS[0]
        if engine.template is None or (pools == {self.pool} and not has_earlier_key):
            return observed
        drift = SEALING_KEYS_DRIFT if has_earlier_key else ""
        view = kubernetes.KubernetesView(engine, desired, self.pool)
        if engine.template_pool != self.pool and not view.keeps_template():
            drift = "StatefulSet engine differs"
        found = view.observe(drift).report()
        return replace(
            observed,
            nodes=tuple(replace(it, has_failed_start=found.node(it.node_id).has_failed_start) for it in observed.nodes),
            drift=observed.drift or found.drift,
            has_outdated_settings=found.has_outdated_settings,
            repairs_asleep=found.repairs_asleep,
        )

    def _observe(self, engine, node_id, report, desired):
        node = engine.nodes[node_id]
        observed = ObservedNode(
            node_id,
            digest=node.settings.digest,
            release=node.release,
            is_single=node.settings.size.nodes == 1,
            cells=node.settings.size.cells,
            has_desired_data=node.timeline == desired.data.timeline,
            lacks_disk=node.disk_mib < desired.disk_mib,
            disk_mib=node.disk_mib,
        )
        if report is None:
            return observed
        return replace(
            report.add_to(observed),
            running=True,
            run="" if node.fault is NodeFault.CANNOT_START or node.is_unscheduled else f"{node_id}/{node.starts}",
            stopping=node.stopped_at is not None,
            stopping_seconds=0.0 if node.stopped_at is None else self.clock.seconds - node.stopped_at,
            responds=node.responds or report.sleep.is_away,
            healthy=report.status is NodeStatus.SERVING,
            lacks_memory=report.status.lacks_memory,
            has_caught_up=report.has_caught_up,
        )

    def _download_of(self, node, desired):
        timeline = desired.data.timeline
        # A node has the data from before a restore until that restore is final.
        return Transfer() if timeline <= node.timeline else self._progress(node.downloads, timeline)

    def _progress(self, transfers, key):
        if key not in transfers:
            return Transfer(TaskState.ABSENT)
        if transfers[key] is None:
            return Transfer(TaskState.FAILED, _STORE_FAILURE)
        return Transfer(TaskState.DONE if transfers[key] <= self.clock.seconds else TaskState.RUNNING)

    def _end_of_transfer(self):
        return None if self.is_store_down else self.clock.seconds + TRANSFER_SECONDS

    def _engine_of(self, desired, fencing_token):
        self._fence(desired.cluster_id, fencing_token)
        return self.engines.setdefault(desired.cluster_id, Engine(self.clock, self.pools))

    def start(self, desired, nodes, *, fencing_token):
        engine = self._engine_of(desired, fencing_token)
        if self.has_rejected_value:
            raise Permanent("The region rejected a NetworkPolicy. Check the chart's values for this region.")
        is_refused = any(node.fault is NodeFault.START_REFUSED for it, node in engine.nodes.items() if it in nodes)
        if is_refused and not desired.requires_data:
            raise PortTaken("A node's port is in use.")
        if desired.placement.prefetch and not engine.nodes:
            engine.awaits_backup = True
            engine.frozen_for = desired.data.timeline
        elif desired.placement.starts_frozen:
            engine.frozen_for = desired.placement.frozen_for
        engine.work.setdefault(desired.data.timeline, set(self.backups.get(desired.data.source, ())))
        self._renew_values(engine, desired)
        engine.template = desired
        engine.master_key = settings.MASTER_KEYS[0]
        for node_id in nodes:
            node = engine.nodes.setdefault(node_id, Node(desired, desired.disk_mib))
            if not node.is_running and node.fault is not NodeFault.START_REFUSED:
                self._start_node(engine, node, desired)
        if is_refused:
            raise PortTaken("A node's port is in use.")

    def _start_node(self, engine, node, desired):
        before, after = (node.release, node.timeline), (desired.release.version, desired.data.timeline)
        is_single = desired.size.nodes == 1
        if node.previous == after:
            node.previous = None
        elif after[1] > before[1] or (is_single and after[0] > before[0]):
            node.previous = before
        if self.can_grow_disks:
            node.disk_mib = max(node.disk_mib, desired.disk_mib)
        node.settings = desired
        node.starts += 1
        node.needed_until = self.clock.seconds + UNUSED_SECONDS
        engine.create_pod(node)
        has_left_replicas = is_single and any(replicas > 1 for _, _, replicas in engine.logs)
        is_unreadable = has_left_replicas or engine.has_newer_data(node)
        node.has_crashed = node.fault is NodeFault.CRASH_LOOP or node.release == self.crashing_release or is_unreadable
        node.is_running = not node.has_crashed
        node.lacks_pool &= node.is_running
        if node.responds or not node.master_key:
            node.master_key = engine.master_key

    def expand_disks(self, desired, awaited, *, fencing_token):
        if self.refuses_expansions:
            raise ResizeFailed("The region cannot expand the volumes.")
        nodes = self._engine_of(desired, fencing_token).nodes
        for node in nodes.values():
            if self.can_grow_disks:
                node.disk_mib = max(node.disk_mib, desired.disk_mib)
        has_arrived = all(it in nodes and nodes[it].disk_mib >= desired.disk_mib for it in awaited)
        return "" if has_arrived else "The region has not expanded the volume yet."

    def read_figures(self, cluster_id, node_id, cell=1):
        engine = self.engines[cluster_id]
        node = engine.nodes.get(node_id)
        if engine.refuses_proxy:
            return read_figures(kubernetes.reach_through_proxy(kubernetes.FORBIDDEN))
        if node is None or not node.responds:
            return read_figures(self.reach_node(cluster_id, node_id, cell))
        return NodeFigures(
            engine.status_of(node_id),
            data_bytes=engine.needed_disk_mib * 2**20,
            history_bytes=engine.history_mib * 2**20,
            # A node rejects new work at 80 %.
            memory_percent=80 * engine.needed_memory_mib // node.settings.size.memory_mib,
            sealing_key_ids=[derive_key_id(node.master_key, cluster_id)],
        )

    def stop(self, desired, nodes, *, fencing_token):
        engine = self._engine_of(desired, fencing_token)
        if desired.size.replication_factor > 1 and desired.lifecycle is Lifecycle.RUNNING:
            self._renew_values(engine, desired)
        for node in (engine.nodes[node_id] for node_id in nodes):
            if node.is_running and node.stopped_at is None:
                node.stopped_at = self.clock.seconds

    def repair(self, desired, *, fencing_token):
        self._raise("repair", self.faults)
        self.drift = ""
        engine = self._engine_of(desired, fencing_token)
        if engine.template is None:
            return
        view = kubernetes.KubernetesView(engine, desired, self.pool)
        failed = view.list_failed_nodes()
        if failed or not view.keeps_template():
            engine.template_pool = self.pool
        if not any(node.is_asleep for node in engine.nodes.values()):
            engine.master_key = settings.MASTER_KEYS[0]
        for node_id, state in failed.items():
            self._start_node(engine, engine.nodes[node_id], state)

    def can_wake(self):
        return self.has_waker

    def sleep(self, desired, *, fencing_token):
        engine = self._engine_of(desired, fencing_token)
        if engine.sleep_of(0).is_unneeded:
            engine.nodes[0].is_used = False
        if engine.sleep_of(0).phase is not SleepPhase.READY:
            return False
        engine.nodes[0].is_asleep = True
        engine.has_slept_with_webhooks = desired.sleeps_with_webhooks
        return True

    def wake(self, desired, *, fencing_token):
        self.wakes += 1
        self._engine_of(desired, fencing_token).wake()

    def leave_revocations(self, cluster_id, content):
        engine = self.engines.get(cluster_id)
        version = re.search(r"version-(\d+)", content)
        if (
            engine
            and version
            and not self.is_unreachable
            and (engine.nodes[0].is_asleep or not engine.nodes[0].is_running)
        ):
            engine.nodes[0].revoked_below_version = int(version[1])

    def retire(self, desired, nodes, *, fencing_token):
        self.stop(desired, nodes, fencing_token=fencing_token)
        engine = self.engines[desired.cluster_id]
        engine.nodes = {it: node for it, node in engine.nodes.items() if it not in nodes or node.is_running}

    def back_up(self, desired, *, fencing_token):
        engine = self._engine_of(desired, fencing_token)
        node = engine.nodes[summary.choose_backup_node(desired.size, {it: engine.report_of(it) for it in engine.nodes})]
        if node.uploads.setdefault(desired.backup.number, self._end_of_transfer()) is None:
            return
        self.backups[desired.backup] = frozenset(engine.work[node.timeline])
        now = datetime.now(UTC)
        self.store.write(segment_key(desired.cluster_id, chain_of(now), 0), b"log")
        self.store.write(f"{desired.cluster_id}/1/{desired.backup.number}/manifest.json", manifest_of(now, since=now))

    def restore(self, desired, *, fencing_token):
        for node in self._engine_of(desired, fencing_token).nodes.values():
            if node.responds and node.downloads.get(desired.data.timeline) is None:
                node.downloads[desired.data.timeline] = self._end_of_transfer()

    def set_freeze(self, desired, node_id, number, *, fencing_token):
        self._engine_of(desired, fencing_token).frozen_for = desired.placement.frozen_for

    def continue_after_loss(self, desired, node_id, *, fencing_token):
        engine = self._engine_of(desired, fencing_token)
        engine.losses.pop(desired.data.timeline)
        engine.nodes[node_id].exit(has_crashed=False)

    def discard_previous(self, desired, *, fencing_token):
        for node in self._engine_of(desired, fencing_token).nodes.values():
            if node.responds:
                node.previous = None

    def delete(self, cluster_id, *, fencing_token):
        super().delete(cluster_id, fencing_token=fencing_token)
        engine = self.engines.pop(cluster_id, Engine(self.clock))
        lost = {
            it: node for it, node in engine.nodes.items() if node.is_running and node.fault is NodeFault.LOST_MACHINE
        }
        if lost:
            self.engines[cluster_id] = replace(engine, nodes=lost)
        return not lost

    def read_usage(self, cluster_id, node_id, cell=1):
        node = self.engines[cluster_id].serving_nodes.get(node_id)
        activity = ObservedActivity(self.engines[cluster_id].has_work, issued_keys=1)
        return ObservedUsage(node.timeline, {}, {}, activity) if node else None

    def reach_node(self, cluster_id, node_id, cell=1):
        engine = self.engines.get(cluster_id)
        node = engine.nodes.get(node_id) if engine and not self.is_unreachable else None
        if node is not None and node.is_unscheduled:
            return kubernetes.reach_through_proxy(kubernetes.NO_ADDRESS)
        return _ManagementPort(node)


@dataclass
class _ManagementPort:
    """The routes with which Flowplane delivers revocations and collects changes."""

    node: Node | None

    def request(self, method, path, *, timeouts):
        node = self.node
        if node is None or not node.responds:
            return None
        is_live = supports(node.release, Feature.LIVE_REVOCATION)
        query = parse_qs(urlsplit(path).query)
        if path.startswith("doze"):
            node.may_doze = query["after"] != ["0"]
        if path.startswith("revocations"):
            node.revoked_through = int(query["through"][0])
            if is_live and (version := re.search(r"version-(\d+)", query["items"][0])):
                node.revoked_below_version = int(version[1])
        if path.startswith("history-limit"):
            node.stored_history_limit_mib = int(query["megabytes"][0])
        body = {"items": [], "revoked_through": node.revoked_through}
        if is_live:
            body["revoked_below_version"] = node.revoked_below_version
        return NodeResponse(200, json.dumps(body).encode())
