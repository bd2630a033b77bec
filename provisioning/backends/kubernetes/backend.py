"""The Kubernetes backend: one region whose engines are pods.

Design: docs/design/regions.md#engines-on-kubernetes
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Generator, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from dataclasses import replace
from datetime import timedelta
from functools import cached_property, partial
from typing import Any
from uuid import UUID

from common.errors import Permanent, Temporary
from provisioning.backends.base import FoundCluster, FoundVolume
from provisioning.backends.engine.client import NodeClient
from provisioning.backends.engine.cluster import choose_backup_node
from provisioning.backends.engine.figures import NodeFigures, read_figures
from provisioning.backends.engine.log_excerpt import build_excerpt
from provisioning.backends.engine.node import Node, NodeReport, NodeStatus, find_restore_failure
from provisioning.backends.engine.start_settings import digest_settings
from provisioning.backends.engine.stores.archive import LogArchive
from provisioning.backends.engine.stores.bucket import Bucket
from provisioning.backends.engine.stores.store import RECONCILE_TIMEOUT, StoreClient, require_store
from provisioning.backends.engine.tls import Authority, KeyPair, load_authority
from provisioning.backends.engine.usage import read_usage
from provisioning.backends.kubernetes import apply, fence, new_clusters, reservation, sleep, system, unbound_claims
from provisioning.backends.kubernetes.charts import Charts, ClusterSecrets
from provisioning.backends.kubernetes.checks.image_checks import find_unverified
from provisioning.backends.kubernetes.checks.probes import KubernetesProbes
from provisioning.backends.kubernetes.checks.zone_checks import find_lacking_zones
from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.client.connection import connect
from provisioning.backends.kubernetes.client.node_client import PodProxyClient
from provisioning.backends.kubernetes.client.throttle import Throttle
from provisioning.backends.kubernetes.client.watch import ALWAYS_WATCHED, KubernetesWatch
from provisioning.backends.kubernetes.data_checks import (
    is_rolling_stop,
    require_safe_restart,
    require_safe_start,
)
from provisioning.backends.kubernetes.earlier_values import EarlierValues
from provisioning.backends.kubernetes.failed_starts import FailedStarts
from provisioning.backends.kubernetes.fence import FencedNamespace
from provisioning.backends.kubernetes.inventory import list_cluster_resources, take_inventory
from provisioning.backends.kubernetes.left_revocations import leave_revocations
from provisioning.backends.kubernetes.node_states import query_nodes
from provisioning.backends.kubernetes.objects.events import ENGINE_WARNINGS, find_warned_clusters
from provisioning.backends.kubernetes.objects.kinds import (
    CLAIM,
    EVENT,
    NAMESPACE,
    POD,
    SECRET,
    STATEFUL_SET,
    Object,
    kinds_in,
    meta,
    name_in,
    unused_kinds_in,
)
from provisioning.backends.kubernetes.objects.names import (
    FORMER_STOPPED,
    REMOVING,
    RESERVED,
    TLS,
    WAKE_AT,
    cell_in,
    namespace_of,
    pod_of,
)
from provisioning.backends.kubernetes.objects.pods import Pod
from provisioning.backends.kubernetes.observer import ClusterObserver
from provisioning.backends.kubernetes.pod_settings import find_kept_kinds
from provisioning.backends.kubernetes.repair_limit import RepairLimit
from provisioning.backends.kubernetes.retained_volumes import list_all_volumes, list_claimed_volumes
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.backends.kubernetes.start_keys import SEALING_KEYS, find_start_key
from provisioning.backends.kubernetes.store_access import KubernetesStoreAccess
from provisioning.backends.kubernetes.volumes import VolumeGrowth
from provisioning.backends.kubernetes.workload import Workload, read_workload
from provisioning.backends.kubernetes.writer import ClusterWriter, desired_annotations, require_not_terminating
from provisioning.domain import layouts
from provisioning.domain.cells import FIRST_CELL, cell_of
from provisioning.domain.former import FormerHook
from provisioning.domain.spec import (
    BackupRef,
    DesiredCluster,
    DesiredRelease,
    Lifecycle,
    ObservedCluster,
    ObservedUsage,
)


class KubernetesBackend:
    """A `ClusterBackend` for Kubernetes. It caches rendered charts, but no cluster state."""

    def __init__(self, settings: KubernetesSettings) -> None:
        self._settings = settings
        self._api = Api(partial(connect, settings.kubeconfig), Throttle(settings.budget))
        self._repair_limit = RepairLimit()
        self._keys = system.TokenKeys(self._api)
        self.store_access = KubernetesStoreAccess(self._api, settings)
        self._earlier_values = EarlierValues(self._api, settings)
        self._writer = ClusterWriter(
            self._api, settings, self.store_access, lambda: self._charts, lambda: self._authority, self._earlier_values
        )
        self.probes = KubernetesProbes(self._api, settings, lambda: self._charts)
        self.former = FormerHook.KUBERNETES_ENGINES(self._api)

    @property
    def requests(self) -> int:
        """The number of requests that this process has sent to the region."""
        return self._api.requests

    def observe(self, desired: DesiredCluster) -> ObservedCluster:
        """See `ClusterBackend`.

        Takes one request if the cluster is absent or being deleted, four while it starts, and about a dozen once it is
        healthy.

        Raises:
            RegionUnreachable: the API server is not responding.
            Permanent: a namespace has the cluster's name but does not belong to it.
        """
        return self._observer.observe(desired)

    def read_usage(self, cluster_id: UUID, node_id: int, cell: int = FIRST_CELL) -> ObservedUsage | None:
        """See `ClusterBackend`. Takes one request, and two for a release before 1.5.0."""
        namespace = namespace_of(cluster_id)

        def find_timeline() -> int | None:
            # The documented role may list pods, but not get one.
            pods = self._api.find(POD, namespace, fields=f"metadata.name={pod_of(node_id, cell)}").items
            return Pod(pods[0]).timeline if pods else None

        return read_usage(PodProxyClient(self._api, namespace, node_id, cell), find_timeline)

    def check_configuration(self) -> list[str]:
        """Return warnings about the region's values; raise `Permanent` if engines cannot start or be managed."""
        return [*self.probes.check_values(), *self.probes.check_running_engines()]

    def reach_node(self, cluster_id: UUID, node_id: int, cell: int = FIRST_CELL) -> NodeClient:
        """See `ClusterBackend`."""
        return PodProxyClient(self._api, namespace_of(cluster_id), node_id, cell)

    def read_figures(self, cluster_id: UUID, node_id: int, cell: int = FIRST_CELL) -> NodeFigures:
        """See `ClusterBackend`. Takes one request."""
        return read_figures(self.reach_node(cluster_id, node_id, cell))

    def read_chain(self, cluster_id: UUID) -> bytes:
        """See `HasCertificates`. Takes one request."""
        return apply.key_pair_in(self._api.get(SECRET, namespace_of(cluster_id), TLS)).chain

    def read_start_digest(self) -> str:
        """See `HasStartSettings`."""
        return self._settings.start_digest

    def read_full_digest(self) -> str:
        """See `HasStartSettings`."""
        return digest_settings(None, {"start": self._settings.start_digest, "values": self._settings.values})

    def store_settings(self) -> None:
        """See `KeepsEarlierSettings` and `earlier_values`."""
        self._earlier_values.store_present()

    def find_lacking_zones(self) -> Mapping[UUID, str]:
        """See `HasZones` and `zone_checks`."""
        return find_lacking_zones(self._api, lambda: self._charts, self._settings)

    def read_start_key(self, cluster_id: UUID, node_id: int, uptime: timedelta) -> str:
        """See `HasStartKeys`. Takes one request."""
        started_at = self._api.now - uptime
        return find_start_key(self._api.get(SECRET, namespace_of(cluster_id), SEALING_KEYS), started_at)

    def list_warned(self) -> set[UUID]:
        """See `HasWarnings`. Takes one request for the whole region, and another for each 500 warnings."""
        return find_warned_clusters(self._api.find(EVENT, fields=ENGINE_WARNINGS).items, self._api.now)

    def read_log(self, cluster_id: UUID, node_id: int, cell: int = FIRST_CELL) -> Sequence[str]:
        """See `ClusterBackend`. Takes two requests. A log goes with its pod."""
        read = partial(self._api.read_log, namespace_of(cluster_id), pod_of(node_id, cell))
        return build_excerpt(read(is_previous=True), read(is_previous=False))

    def installed_releases(self) -> None:
        """See `ClusterBackend`. Only a kubelet can tell whether an image exists."""

    def verify_releases(self, versions: Sequence[str]) -> Sequence[str]:
        """See `ClusterBackend` and `image_checks`."""
        return find_unverified(self._api, self._charts, self._settings, versions)

    def prepare(self, release: DesiredRelease) -> None:
        """See `ClusterBackend`. Only checks that an image is configured: the kubelet pulls it on demand."""
        self._settings.require_image()

    def check_move(self, desired: DesiredCluster) -> None:
        """See `ClusterBackend`. Makes no request.

        Raises:
            Permanent: the region has no image, or the size or the region's values are refused.
        """
        self._check_rendering(desired, self._charts)

    def _check_start(self, desired: DesiredCluster) -> None:
        """Like `check_move`, but a cluster that keeps its earlier values does not depend on the present ones."""
        self._settings.require_image()
        try:
            self.check_move(desired)
        except Permanent:
            workload = read_workload(self._api, desired.cluster_id)
            if (charts := self._earlier_values.find_charts(desired, workload)) is None:
                raise
            self._check_rendering(desired, charts)

    def _check_rendering(self, desired: DesiredCluster, charts: Charts) -> None:
        self._settings.require_image()
        if reason := layouts.refusal_reason(desired.size, desired.release.version):
            raise Permanent(reason)
        charts.render_placeholders(Workload().render_input(desired, desired.size.nodes))

    def reserve(self, desired: DesiredCluster, nodes: Iterable[int], *, fencing_token: int) -> str:
        """See `ClusterBackend`, `reservation` and `volumes`. A node that does not serve waits only for a growth."""
        self._check_start(desired)
        _ = self._authority  # a start fails if it cannot be read
        workload, node_ids = read_workload(self._api, desired.cluster_id), frozenset(nodes)
        require_safe_restart(desired, workload, node_ids)
        grows = workload.grows_to(desired)
        placed = {node_id: pod for node_id, pod in workload.pods.items() if (pod.machine if grows else pod.is_ready)}
        pod = next((pod for node_id, pod in placed.items() if node_id in node_ids), Pod({}))
        charts = self._writer.choose_charts(desired, workload)
        rendered = charts.render(workload.render_input(desired), ClusterSecrets(KeyPair(b"", b""), ""))
        added = max(0, desired.size.nodes - len(placed)) if grows else 0
        sets = {cell_in(obj): obj for obj in rendered if obj["kind"] == STATEFUL_SET.name}
        by_kind = {obj["kind"]: obj for obj in rendered} | {STATEFUL_SET.name: sets[cell_in(pod.raw)]}
        replacement = reservation.Replacement(pod, by_kind, added, sets[desired.size.cells])
        if replacement.needs_placeholder:
            fenced = fence.acquire(self._api, desired.cluster_id, fencing_token, {RESERVED: "true"})
            if fenced and (waits_for := reservation.reserve(self._api, fenced, replacement)):
                return waits_for
        # Last, because it cannot be undone.
        if (volumes := VolumeGrowth(self._api, desired, workload, rendered)).small_claims:
            volumes.expand(self._writer.acquire(desired, fencing_token))
        waits_for = volumes.explain_wait()
        return waits_for if grows or pod.raw else ""

    def expand_disks(self, desired: DesiredCluster, awaited: Iterable[int], *, fencing_token: int) -> str:
        """See `ClusterBackend`. The StatefulSet follows by a repair, once the cluster has this disk."""
        workload = read_workload(self._api, desired.cluster_id)
        rendered = self._charts.render(workload.render_input(desired), ClusterSecrets(KeyPair(b"", b""), ""))
        volumes = VolumeGrowth(self._api, replace(desired, is_resizing=True), workload, rendered)
        # The manifest stays as it is, because the expansion may still fail.
        if volumes.small_claims and (fenced := fence.acquire(self._api, desired.cluster_id, fencing_token, {})):
            volumes.expand(fenced)
        return volumes.explain_wait_in_place(awaited)

    def end_reservation(self, desired: DesiredCluster, *, fencing_token: int) -> None:
        """See `ClusterBackend`. Also removes a used wake time, with which a later outage would pass for a wake."""
        fenced = self._writer.acquire(desired, fencing_token)
        if (workload := read_workload(self._api, desired.cluster_id)).has_woken:
            apply.patch_stateful_set(self._api, fenced, workload, {WAKE_AT: None}, replicas=workload.replicas)
        if workload.stateful_set is None:
            new_clusters.delete_trials(self._api, fenced)
        reservation.delete_placeholders(self._api, fenced)
        fence.acquire(self._api, desired.cluster_id, fencing_token, {RESERVED: None})

    def start(self, desired: DesiredCluster, nodes: Iterable[int], *, fencing_token: int) -> None:
        """See `ClusterBackend`. Applies all objects, but never restarts a running pod, even an outdated one.

        A StatefulSet has no gaps, so any missing node with a lower id is started too.

        Raises:
            NoCapacity: an object exceeds a quota in the region, or a new cluster would take the room for wakes.
            Fenced: a newer reconciliation has taken over.
            Permanent: the failure needs manual intervention.
        """
        # Check first, so that a refusal does not leave an empty namespace behind.
        self._check_start(desired)
        fenced = self._writer.acquire_or_create(desired, fencing_token)
        needed = max(nodes, default=0) + 1
        if fenced.is_new:
            with self._admit(desired, fenced, Workload()):
                self._writer.apply_all(desired, fenced, Workload(), starts=1, replicas=needed)
            return
        workload = read_workload(self._api, desired.cluster_id)
        require_safe_start(desired, workload)
        is_start = not workload.replicas
        # A node whose pod has not ended yet then comes back as soon as that pod is gone.
        ending = [node_id + 1 for node_id in workload.live_pods if node_id in desired.node_ids]
        replicas = max(workload.replicas_to_keep(desired), needed, *ending)
        starts = max(workload.starts + is_start, 1)
        with self._admit(desired, fenced, workload):
            finalized = self._writer.apply_all(desired, fenced, workload, starts=starts, replicas=replicas)
        if workload.stateful_set is None and FORMER_STOPPED in fenced.annotations:
            apply.prune(self._api, fenced, kinds_in(self._settings.values), finalized)
        apply.prune(self._api, fenced, unused_kinds_in(self._settings.values), finalized, skip_unavailable=True)

    def _admit(
        self, desired: DesiredCluster, fenced: FencedNamespace, workload: Workload
    ) -> AbstractContextManager[None]:
        if workload.stateful_set is not None or workload.pods:
            return nullcontext()
        inputs = workload.render_input(desired, desired.size.nodes)
        render = partial(self._charts.render, inputs, ClusterSecrets(KeyPair(b"", b""), ""))
        return new_clusters.admitted(self._api, self._settings.waker_namespace, desired, fenced, render)

    def repair(self, desired: DesiredCluster, *, fencing_token: int) -> None:
        """See `ClusterBackend`. Applies all objects, and prunes those that are not desired. Raises like `start`."""
        self.check_move(desired)
        self._repair_limit.run(desired.cluster_id, lambda: self._repair(desired, fencing_token))

    def _repair(self, desired: DesiredCluster, fencing_token: int) -> None:
        fenced = self._writer.acquire_and_label(desired, fencing_token)
        if fenced is None:
            fence.require_not_deleted(self._api, desired.cluster_id, fencing_token)
            return
        require_not_terminating(fenced)
        workload = read_workload(self._api, desired.cluster_id)
        is_sleeper = workload.is_asleep and workload.template.is_current(desired)
        if workload.is_stopped and not is_sleeper:
            # Applying the StatefulSet would start the engine without the reconciler's checks for a start.
            return
        if node_ids := unbound_claims.find_outdated_claims(desired, workload, self._settings):
            unbound_claims.delete_claims(self._api, fenced, workload, node_ids)
            return
        failed_starts = FailedStarts(desired, workload, self._settings.start_digest)
        if failed_starts.need_repair:
            self._writer.apply_all(failed_starts.started_state, fenced, workload, starts=max(workload.starts, 1))
            self._writer.delete_pods(fenced, failed_starts.pods.values())
            return
        kept = find_kept_kinds(desired, workload, self._settings.start_digest)
        if is_sleeper or kept.unapplied:
            self._prune(
                fenced, self._writer.apply_around_pods(desired, fenced, workload, kept.unapplied), kept.unpruned
            )
            return
        if workload.has_unrecorded_data(desired):
            # Every cluster gets here once, when it first serves. Any other drift is left to the next comparison.
            sets = self._writer.choose_charts(desired, workload).render_stateful_sets(workload.render_input(desired))
            apply.apply_objects(self._api, fenced, apply.finalize(sets, workload, starts=workload.starts))
            return
        self._prune(fenced, self._writer.apply_all(desired, fenced, workload, starts=max(workload.starts, 1)))

    def _prune(self, fenced: FencedNamespace, finalized: tuple[Object, ...], kept_kinds: Collection[str] = ()) -> None:
        kinds = [kind for kind in kinds_in(self._settings.values) if kind.name not in kept_kinds]
        apply.prune(self._api, fenced, kinds, finalized)
        apply.prune(self._api, fenced, unused_kinds_in(self._settings.values), finalized, skip_unavailable=True)

    def stop(self, desired: DesiredCluster, nodes: Iterable[int], *, fencing_token: int) -> None:
        """See `ClusterBackend`. Scales the StatefulSets to zero, unless the other nodes can keep serving.

        In that case it deletes these pods, and the StatefulSet replaces them at once with the desired configuration.

        The kubelet kills a pod that does not exit in time. A pod on an unreachable machine is not force deleted: two
        engines on one volume would be worse than none.
        """
        fenced = fence.acquire(self._api, desired.cluster_id, fencing_token, desired_annotations(desired))
        node_ids = frozenset(nodes)
        if fenced is None or not node_ids:
            return
        workload = read_workload(self._api, desired.cluster_id)
        named = [pod for node_id, pod in workload.staying_pods.items() if node_id in node_ids]
        if is_rolling_stop(desired, workload, node_ids):
            if named:
                self._writer.apply_all(desired, fenced, workload, starts=max(workload.starts, 1))
                self._writer.delete_pods(fenced, named)
        else:
            for cell in workload.cells:
                self._writer.stop_cell(fenced, cell, is_restart=desired.lifecycle is Lifecycle.RUNNING)

    def can_wake(self) -> bool:
        """See `CanSleep`."""
        return bool(self._settings.waker_namespace)

    def sleep(self, desired: DesiredCluster, *, fencing_token: int) -> bool:
        """See `CanSleep`. Nothing falls asleep while the waker is down."""
        if not sleep.has_ready_waker(self._api, self._settings.waker_namespace):
            return False
        fenced = self._writer.acquire(desired, fencing_token)
        workload = read_workload(self._api, desired.cluster_id)
        node = self._node(desired, fenced, 0)
        return sleep.put_to_sleep(self._api, fenced, workload, node, with_webhooks=desired.sleeps_with_webhooks)

    def wake(self, desired: DesiredCluster, *, fencing_token: int) -> None:
        """See `CanSleep`. A node that has only closed its port opens it again within a minute."""
        fenced = self._writer.acquire(desired, fencing_token)
        sleep.wake(self._api, fenced, read_workload(self._api, desired.cluster_id))

    def leave_revocations(self, cluster_id: UUID, content: str) -> None:
        """See `KeepsRevocations`."""
        leave_revocations(self._api, cluster_id, content)

    def retire(self, desired: DesiredCluster, nodes: Iterable[int], *, fencing_token: int) -> None:
        """See `ClusterBackend`. Desired nodes are left alone. A deleted claim stays until its pod is gone."""
        surplus = set(nodes) - set(desired.node_ids)
        fenced = fence.acquire(self._api, desired.cluster_id, fencing_token, desired_annotations(desired))
        if fenced is None or not surplus:
            return
        workload = read_workload(self._api, desired.cluster_id)
        if workload.replicas > desired.size.nodes:
            self._writer.apply_all(desired, fenced, workload, starts=workload.starts, replicas=desired.size.nodes)
        elif workload.stateful_set is None:
            self._writer.delete_pods(fenced, [pod for node_id, pod in workload.pods.items() if node_id in surplus])
        for node_id, claim in workload.node_claims.items():
            if node_id in surplus and not meta(claim).get("deletionTimestamp"):
                fence.require_held(self._api, fenced)
                self._api.delete(CLAIM, fenced.namespace, name_in(claim), uid=str(meta(claim)["uid"]))

    def back_up(self, desired: DesiredCluster, *, fencing_token: int) -> None:
        """See `ClusterBackend`.

        Raises:
            Permanent: the region has no backup store, or the engine was started without it.
            Temporary: the engine is not responding.
        """
        assert desired.backup is not None
        self.store_access.require_usable(desired.release.version)
        fenced = self._writer.acquire(desired, fencing_token)
        node_id = choose_backup_node(desired.size, self._find_reports(desired, fenced))
        self._node(desired, fenced, node_id).back_up(desired.backup)

    def restore(self, desired: DesiredCluster, *, fencing_token: int) -> None:
        """See `ClusterBackend`. Raises the same errors as `back_up`.

        Each running node downloads the backup next to its current data. A pod whose download failed at startup is
        replaced.
        """
        self.store_access.require_usable(desired.release.version)
        fenced = self._writer.acquire(desired, fencing_token)
        workload = read_workload(self._api, desired.cluster_id)
        for node_id, pod in workload.running_pods.items():
            if not pod.has_data(desired.data):
                # A node that is not serving may refuse. It then fetches the backup when it is restarted.
                with nullcontext() if pod.is_ready else suppress(Temporary):
                    self._node(desired, fenced, node_id).restore(desired.data)
        pods = workload.live_pods.values()
        if failed := [
            pod for pod in pods if pod.has_data(desired.data) and find_restore_failure(pod.exit_status, desired)
        ]:
            # The store's settings may have been corrected, and the kubelet would wait for up to five minutes.
            self._writer.apply_all(
                desired, fenced, workload, starts=workload.starts + sum(pod.restarts + 1 for pod in failed)
            )
            self._writer.delete_pods(fenced, failed)

    def set_freeze(self, desired: DesiredCluster, node_id: int, number: int, *, fencing_token: int) -> None:
        """See `ClusterBackend`."""
        self._node(desired, self._writer.acquire(desired, fencing_token), node_id).set_freeze(desired.placement, number)

    def continue_after_loss(self, desired: DesiredCluster, node_id: int, *, fencing_token: int) -> None:
        """See `ClusterBackend`. The kubelet starts the node again."""
        self._node(desired, self._writer.acquire(desired, fencing_token), node_id).continue_after_loss(desired)

    def discard_previous(self, desired: DesiredCluster, *, fencing_token: int) -> None:
        """See `ClusterBackend`."""
        fenced = self._writer.acquire(desired, fencing_token)
        for node_id in self._find_reports(desired, fenced).keys() & desired.node_ids:
            self._node(desired, fenced, node_id).delete_previous()

    def delete(self, cluster_id: UUID, *, fencing_token: int) -> bool:
        """See `ClusterBackend`. Deletes the namespace with all its contents, and never strips finalizers.

        Raises:
            Permanent: a namespace has the cluster's name but does not belong to it.
            Temporary: the namespace was modified concurrently, so its owner may have changed.
        """
        fenced = fence.acquire(self._api, cluster_id, fencing_token, {REMOVING: "true"})
        if fenced is not None and fenced.is_terminating:
            # Nothing can be created in a terminating namespace, and `delete` is called again once it is gone.
            return False
        # Record the deletion first, even if there is no namespace. See `fence`.
        fence.record_deletion(self._api, cluster_id, fencing_token, is_first=fenced is not None)
        if fenced is None:
            return self._api.get(NAMESPACE, "", namespace_of(cluster_id)) is None
        self._api.delete(NAMESPACE, "", fenced.namespace, uid=fenced.uid, version=fenced.version)
        return False

    def list_resources(self, cluster_id: UUID) -> Sequence[str]:
        """See `ClusterBackend`. Objects that Kubernetes derives from these are deleted too, but not listed."""
        return tuple(list_cluster_resources(self._api, kinds_in(self._settings.values), cluster_id))

    def list_volumes(self, cluster_id: UUID | None = None) -> Sequence[FoundVolume]:
        """See `ClusterBackend`."""
        return list_claimed_volumes(self._api, cluster_id) if cluster_id else list_all_volumes(self._api)

    def delete_backup(self, backup: BackupRef) -> bool:
        """See `ClusterBackend`.

        Raises:
            Permanent: the region has no store.
            Temporary: the store is not responding or refused the request.
        """
        return StoreClient(require_store(self._settings.store)).remove(backup)

    def archive(self, cluster_id: UUID) -> LogArchive:
        """See `ClusterBackend`."""
        return LogArchive(StoreClient(require_store(self._settings.store), RECONCILE_TIMEOUT), cluster_id)

    def bucket(self) -> Bucket:
        """See `ClusterBackend`."""
        return StoreClient(require_store(self._settings.store))

    def publish_keys(self, jwks: Mapping[str, Any]) -> None:
        """See `ClusterBackend`. Takes one request if the keys are unchanged."""
        self._keys.publish(jwks)

    def write_region_record(self, record: Mapping[str, Any]) -> None:
        """See `ClusterBackend`."""
        system.write_region_record(self._api, record)

    def read_region_record(self) -> Mapping[str, Any]:
        """See `ClusterBackend`."""
        return system.read_region_record(self._api)

    def inventory(self) -> Iterator[FoundCluster]:
        """See `ClusterBackend`. Lists three kinds."""
        return take_inventory(self._api)

    def changes(self, report_age: Callable[[float], None]) -> Generator[UUID]:
        """See `ClusterBackend`. Closing the generator stops the watch. One process per region is enough."""
        return KubernetesWatch(self._api, (*ALWAYS_WATCHED, *kinds_in(self._settings.values)), report_age).run()

    @cached_property
    def _charts(self) -> Charts:
        return Charts(self._settings)

    @cached_property
    def _observer(self) -> ClusterObserver:
        return ClusterObserver(self._api, self._charts, self._settings, lambda: self._authority)

    @cached_property
    def _authority(self) -> Authority:
        return load_authority(self._settings.ca_cert, self._settings.ca_key)

    def _find_reports(self, desired: DesiredCluster, fenced: FencedNamespace) -> dict[int, NodeReport]:
        """Return the status of each node that responds."""
        states = query_nodes(self._api, fenced.namespace, desired, read_workload(self._api, desired.cluster_id))
        reports = {node_id: state.report for node_id, state in states.items()}
        return {node_id: report for node_id, report in reports.items() if report.status is not NodeStatus.NO_RESPONSE}

    def _node(self, desired: DesiredCluster, fenced: FencedNamespace, node_id: int) -> Node:
        return Node(PodProxyClient(self._api, fenced.namespace, node_id, cell_of(desired.size, node_id)))
