"""Acquire a cluster's namespace, and write the objects in it."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, replace

from common.errors import Temporary
from provisioning.backends.engine.tls import Authority
from provisioning.backends.kubernetes import apply, copies, fence, reservation
from provisioning.backends.kubernetes.charts import Charts, ClusterSecrets
from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.client.errors import ObjectChanged
from provisioning.backends.kubernetes.cluster_secret import ensure_cluster_secret, lost_secret_error
from provisioning.backends.kubernetes.earlier_values import EarlierValues
from provisioning.backends.kubernetes.fence import FencedNamespace
from provisioning.backends.kubernetes.namespaces import extra_metadata
from provisioning.backends.kubernetes.objects.drift import key_of
from provisioning.backends.kubernetes.objects.kinds import (
    POD,
    SECRET,
    STATEFUL_SET,
    Object,
    name_in,
)
from provisioning.backends.kubernetes.objects.manifest import encode_manifest
from provisioning.backends.kubernetes.objects.names import (
    CLUSTER_SECRET,
    MANIFEST,
    REMOVING,
    RESERVED,
    STOPPED_FOR_RESTART_AT,
    WAKE_AT,
    namespace_of,
)
from provisioning.backends.kubernetes.objects.pods import Pod
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.backends.kubernetes.start_keys import SEALING_KEYS
from provisioning.backends.kubernetes.store_access import KubernetesStoreAccess
from provisioning.backends.kubernetes.volumes import VolumeGrowth
from provisioning.backends.kubernetes.workload import Workload
from provisioning.domain.spec import (
    DesiredCluster,
)


@dataclass
class ClusterWriter:
    """Changes the clusters of one region. Charts and authority are loaded late, because a stop needs neither."""

    api: Api
    settings: KubernetesSettings
    store_access: KubernetesStoreAccess
    charts: Callable[[], Charts]
    authority: Callable[[], Authority]
    earlier_values: EarlierValues

    def choose_charts(self, desired: DesiredCluster, workload: Workload) -> Charts:
        """Return the charts with the values that the cluster's next pods get."""
        return self.earlier_values.find_charts(desired, workload) or self.charts()

    def apply_all(
        self,
        desired: DesiredCluster,
        fenced: FencedNamespace,
        workload: Workload,
        *,
        starts: int,
        replicas: int | None = None,
    ) -> tuple[Object, ...]:
        """Apply all objects of a running cluster, and return them. By default the number of pods stays the same.

        Raises:
            Permanent: the cluster secret is lost. All other objects have been applied.
        """
        charts = self.choose_charts(desired, workload)
        secrets, rendered, copied = self._render(charts, desired, fenced, workload, replicas)
        volumes = VolumeGrowth(self.api, desired, workload, rendered)
        is_expanded = volumes.expand(fenced)
        copies.delete_retyped(self.api, desired.cluster_id, copied)
        finalized = (*copied, *apply.finalize(rendered, workload, starts=starts))
        if RESERVED in fenced.annotations:
            reservation.delete_placeholders(self.api, fenced)
        self._require_cluster_secret(desired, fenced, secrets, finalized)
        if is_expanded:
            finalized = tuple(
                volumes.renew_template(fenced, obj) if obj["kind"] == STATEFUL_SET.name else obj for obj in finalized
            )
        apply.apply_objects(self.api, fenced, finalized)
        return finalized

    def apply_around_pods(
        self, desired: DesiredCluster, fenced: FencedNamespace, workload: Workload, skipped_kinds: Collection[str] = ()
    ) -> tuple[Object, ...]:
        """Apply the objects without starting a pod, and return all that are desired. Raises like `apply_all`.

        A sleeper keeps its sealing keys, because their drift is what has it woken.
        """
        replicas = 0 if workload.is_asleep else None
        secrets, rendered, copied = self._render(self.charts(), desired, fenced, workload, replicas)
        copies.delete_retyped(self.api, desired.cluster_id, copied)
        finalized = (*copied, *apply.finalize(rendered, workload, starts=workload.starts))
        applied = [obj for obj in finalized if obj["kind"] not in skipped_kinds]
        if workload.is_asleep:
            applied = [obj for obj in applied if key_of(obj) != (SECRET.name, SEALING_KEYS)]
        self._require_cluster_secret(desired, fenced, secrets, applied)
        apply.apply_objects(self.api, fenced, applied, is_asleep=workload.is_asleep)
        return finalized

    def _render(
        self, charts: Charts, desired: DesiredCluster, fenced: FencedNamespace, workload: Workload, replicas: int | None
    ) -> tuple[ClusterSecrets, tuple[Object, ...], tuple[Object, ...]]:
        """Return the cluster's secrets, its rendered objects, and copies of the objects that these name."""
        secrets = self._ensure_secrets(desired, fenced, workload)
        rendered = charts.render(workload.render_input(desired, replicas), secrets)
        return secrets, rendered, tuple(copies.read_copies(self.api, self.settings, desired.cluster_id, rendered))

    def _ensure_secrets(self, desired: DesiredCluster, fenced: FencedNamespace, workload: Workload) -> ClusterSecrets:
        secrets = apply.ensure_secrets(self.api, fenced, desired, self.authority())
        secrets = replace(secrets, store_key=self.store_access.prepare_apply(fenced, desired.release.version))
        if desired.size.nodes > 1:
            secrets = replace(secrets, cluster_secret=ensure_cluster_secret(self.api, fenced, workload))
        return secrets

    def _require_cluster_secret(
        self, desired: DesiredCluster, fenced: FencedNamespace, secrets: ClusterSecrets, finalized: Iterable[Object]
    ) -> None:
        """If the cluster secret is lost, apply the other objects and raise."""
        if desired.size.nodes > 1 and not secrets.cluster_secret:
            others = (obj for obj in finalized if key_of(obj) != (SECRET.name, CLUSTER_SECRET))
            apply.apply_objects(self.api, fenced, others)
            raise lost_secret_error()

    def stop_cell(self, fenced: FencedNamespace, cell: Workload, *, is_restart: bool) -> None:
        """Stop all pods of a cell, and keep their volumes."""
        if cell.stateful_set is None:
            # The StatefulSet was deleted manually, so nothing else would stop the pods.
            self.delete_pods(fenced, cell.pods.values())
            return
        if cell.replicas or cell.wake_at is not None:
            # Without its wake time, the waker never starts it. The edge holds new connections through a restart.
            stopped_at = str(int(self.api.now.timestamp())) if is_restart else None
            annotations = {WAKE_AT: None, STOPPED_FOR_RESTART_AT: stopped_at}
            apply.patch_stateful_set(self.api, fenced, cell, annotations, replicas=0)

    def delete_pods(self, fenced: FencedNamespace, pods: Iterable[Pod]) -> None:
        """Delete these pods, unless they have been replaced."""
        for pod in pods:
            fence.require_held(self.api, fenced)
            self.api.delete(POD, fenced.namespace, name_in(pod.raw), uid=pod.uid)

    def acquire(self, desired: DesiredCluster, fencing_token: int) -> FencedNamespace:
        """Acquire the namespace. Raises `Temporary` if it does not exist."""
        fenced = fence.acquire(self.api, desired.cluster_id, fencing_token, desired_annotations(desired))
        if fenced is None:
            fence.require_not_deleted(self.api, desired.cluster_id, fencing_token)
            raise Temporary("The cluster does not exist in the region.", internal=namespace_of(desired.cluster_id))
        return fenced

    def acquire_and_label(self, desired: DesiredCluster, fencing_token: int) -> FencedNamespace | None:
        """Acquire the namespace, if it exists, and restore the labels and annotations from the region's values."""
        extra = extra_metadata(self.settings.values, desired.cluster_id)
        annotations = {**extra["annotations"], **desired_annotations(desired)}
        return fence.acquire(self.api, desired.cluster_id, fencing_token, annotations, extra_labels=extra["labels"])

    def acquire_or_create(self, desired: DesiredCluster, fencing_token: int) -> FencedNamespace:
        """Acquire the namespace, and create it first if it is missing."""
        fenced = self.acquire_and_label(desired, fencing_token)
        if fenced is None:
            extra = extra_metadata(self.settings.values, desired.cluster_id)
            try:
                fenced = fence.create_namespace(self.api, desired, fencing_token, extra)
            except ObjectChanged:
                fenced = self.acquire(desired, fencing_token)
        require_not_terminating(fenced)
        return fenced


def desired_annotations(desired: DesiredCluster) -> Mapping[str, str | None]:
    """Return the namespace annotations of a cluster that should exist. They clear any deletion marker."""
    return {MANIFEST: encode_manifest(desired), REMOVING: None}


def require_not_terminating(fenced: FencedNamespace) -> None:
    """Raise `Temporary` while the namespace is being deleted."""
    if fenced.is_terminating:
        raise Temporary("Waiting for the cluster's previous namespace to be deleted.", retry_after_seconds=2.0)
