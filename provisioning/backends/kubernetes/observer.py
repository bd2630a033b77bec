"""Read a cluster's observed state with as few requests as possible.

A cluster that is being deleted takes one request. A starting cluster takes four, plus one for each running node. A
steady cluster is also checked for drift, with one request per kind.
"""

from __future__ import annotations

import random
import time
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from uuid import UUID

from provisioning import trust
from provisioning.backends.engine.endpoint import describe_rejection, find_client_failure
from provisioning.backends.engine.stores.encryption import SEALING_KEYS_DRIFT
from provisioning.backends.engine.tls import CERTIFICATE_DRIFT, Authority, is_reusable
from provisioning.backends.kubernetes import admission, apply, copies, fence, system
from provisioning.backends.kubernetes.charts import Charts, ClusterSecrets
from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.client.errors import explaining_unserved
from provisioning.backends.kubernetes.cluster_secret import cluster_secret_in
from provisioning.backends.kubernetes.namespaces import extra_metadata
from provisioning.backends.kubernetes.node_states import query_nodes
from provisioning.backends.kubernetes.objects.drift import (
    Key,
    first_difference,
    first_policy_difference,
    key_of,
    without_version,
)
from provisioning.backends.kubernetes.objects.kinds import (
    CONFIG_MAP,
    EVENT,
    NAMESPACE,
    SECRET,
    SERVICE,
    Kind,
    Object,
    annotations_in,
    kind_of,
    labels,
    meta,
    name_in,
)
from provisioning.backends.kubernetes.objects.names import (
    CLUSTER_SECRET,
    GATEWAY,
    KEYS_DIGEST,
    MANAGED_BY,
    MANAGER,
    TLS,
    TOKEN_KEYS,
    namespace_of,
    selector_of,
)
from provisioning.backends.kubernetes.observation import SERVICE_EDGES, Observation, ObservedObjects
from provisioning.backends.kubernetes.pod_settings import find_kept_kinds
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.backends.kubernetes.start_keys import SEALING_KEYS
from provisioning.backends.kubernetes.store_access import STORE_KEY, key_file_in
from provisioning.backends.kubernetes.workload import read_workload
from provisioning.domain.spec import DesiredCluster, Lifecycle, ObservedCluster

# A cluster that fails to start is observed every second. Its drift check takes a dozen requests, so it runs less often
# and backs off: when a machine fails, all engines on it are late at once.
COMPARE_LATE_SECONDS = 10.0
MAX_COMPARE_LATE_SECONDS = 300.0
# Every new cluster has this drift once. A field path would suggest that someone edited the object.
UNRECORDED_DATA_DRIFT = "StatefulSet engine does not record the engine's first successful start yet"
_NAMESPACE_DRIFT = "the namespace lacks labels or annotations"


@dataclass(frozen=True, slots=True)
class ClusterObserver:
    """Observes the clusters of one region. Thread-safe."""

    api: Api
    charts: Charts
    settings: KubernetesSettings
    authority: Callable[[], Authority]
    _drift_checks: dict[UUID, tuple[float, float]] = field(default_factory=dict)

    def observe(self, desired: DesiredCluster) -> ObservedCluster:
        """Return a cluster's observed state.

        Raises:
            Temporary: the region is not responding. The cluster is never reported as absent in that case.
            Permanent: a namespace has the cluster's name but does not belong to it.
        """
        name = namespace_of(desired.cluster_id)
        namespace = self.api.get(NAMESPACE, "", name)
        if namespace is None:
            return Observation(desired, ObservedObjects(), self.settings).report()
        fence.require_owned(namespace, desired.cluster_id)
        if desired.lifecycle is Lifecycle.DELETED:
            self._drift_checks.pop(desired.cluster_id, None)
            # The contents do not matter: they are deleted with the namespace.
            return Observation(desired, ObservedObjects(namespace=namespace), self.settings).report()
        objects = ObservedObjects(
            namespace=namespace,
            workload=read_workload(self.api, desired.cluster_id),
            service=self._read_service(name) if self.settings.edge in SERVICE_EDGES else None,
            now=self.api.now,
        )
        observed = Observation(desired, self._read_details(desired, objects), self.settings).report()
        return replace(observed, client_failure=self._find_client_failure(observed))

    def _find_client_failure(self, observed: ObservedCluster) -> str:
        if not observed.available or observed.endpoint is None or observed.frozen_for or observed.sleep.is_away:
            return ""
        if self.settings.checks_edge:
            return find_client_failure(observed.endpoint.grpc, self.settings.ca_cert)
        # Any other fault of the certificate is drift, and is repaired.
        expires_at = trust.read_expiry(self.settings.ca_cert)
        return describe_rejection("its authority has expired") if expires_at and expires_at < self.api.now else ""

    def _read_details(self, desired: DesiredCluster, objects: ObservedObjects) -> ObservedObjects:
        """Add warnings, node state and drift where the initial read shows that they are needed."""
        initial = Observation(desired, objects, self.settings)
        namespace = objects.namespace
        assert namespace is not None
        name = name_in(namespace)
        if initial.needs_warnings:
            objects = replace(objects, warnings=self.api.find(EVENT, name, fields="type=Warning").items)
        if initial.sleep_phase is None:
            objects = replace(objects, nodes=query_nodes(self.api, name, desired, objects.workload))
        is_terminating = bool(meta(namespace).get("deletionTimestamp"))
        if desired.lifecycle is Lifecycle.RUNNING and not is_terminating and self._is_drift_check_due(desired, initial):
            drift, may_lack_isolation = self._find_drift(desired, objects, name)
            objects = replace(objects, drift=drift, may_lack_isolation=may_lack_isolation)
        return objects

    def _read_service(self, namespace: str) -> Object | None:
        """Return the gateway Service. Flowplane's service account may list Services but not get them."""
        return next(iter(self.api.find(SERVICE, namespace, fields=f"metadata.name={GATEWAY}").items), None)

    def _is_drift_check_due(self, desired: DesiredCluster, initial: Observation) -> bool:
        if initial.is_steady or not initial.is_late:
            self._drift_checks.pop(desired.cluster_id, None)
            return initial.is_steady
        now = time.monotonic()
        soon = now + random.uniform(0, COMPARE_LATE_SECONDS)  # noqa: S311 - jitter, not a secret
        due_at, pause = self._drift_checks.setdefault(desired.cluster_id, (soon, COMPARE_LATE_SECONDS))
        if now < due_at:
            return False
        self._drift_checks[desired.cluster_id] = (now + pause, min(2 * pause, MAX_COMPARE_LATE_SECONDS))
        return True

    def _find_drift(self, desired: DesiredCluster, objects: ObservedObjects, namespace: str) -> tuple[str, bool]:
        """Compare the objects with the current rendering. Return `drift` and `may_lack_isolation` of the cluster."""
        assert objects.namespace is not None
        self.settings.require_image()
        workload = objects.workload
        inputs = workload.render_input(desired, 0 if workload.is_asleep else None)
        kept = find_kept_kinds(desired, workload, self.settings.start_digest)
        skipped = kept.unapplied
        # The set of kinds does not depend on cluster-specific values.
        kinds = {kind_of(obj) for obj in self.charts.render_placeholders(inputs) if obj["kind"] not in skipped}
        extra = extra_metadata(self.settings.values, desired.cluster_id)
        is_annotated = extra["annotations"].items() <= annotations_in(objects.namespace).items()
        if fence.missing_labels(desired.cluster_id, objects.namespace, extra["labels"]):
            # Pod security and network policies depend on these labels.
            return _NAMESPACE_DRIFT, True
        live = {key: obj for kind in kinds for key, obj in self._list_owned(kind, namespace, desired).items()}
        secret, keys = live.get((SECRET.name, TLS)), live.get((CONFIG_MAP.name, TOKEN_KEYS))
        pair = apply.key_pair_in(secret)
        if not is_reusable(pair, self.authority(), apply.names_in_certificate(desired)):
            return CERTIFICATE_DRIFT, True
        document = str(((keys or {}).get("data") or {}).get("certs", ""))
        if keys is None or annotations_in(keys).get(KEYS_DIGEST) != system.digest_of(document):
            return "the token keys differ from the published ones", True
        shared = cluster_secret_in(live.get((SECRET.name, CLUSTER_SECRET)))
        store_key = key_file_in(live.get((SECRET.name, STORE_KEY))) or "missing"
        rendered = self.charts.render(inputs, ClusterSecrets(pair, document, shared, store_key))
        finalized = apply.finalize(rendered, workload, starts=workload.starts)
        copied = copies.read_copies(self.api, self.settings, desired.cluster_id, rendered)
        wanted = (*copied, *(without_version(obj) for obj in finalized if obj["kind"] not in skipped))
        wanted_keys = set(map(key_of, wanted))
        live = {key: obj for key, obj in live.items() if key in wanted_keys or key[0] not in kept.unpruned}
        admitted = admission.find_admitted(annotations_in(objects.namespace), wanted, live)
        if policy_drift := first_policy_difference(wanted, live):
            return policy_drift, True
        if not is_annotated:
            return _NAMESPACE_DRIFT, False
        drift = first_difference(wanted, live, admitted)
        if drift and workload.is_asleep:
            # The keys come last, so that the node wakes with all other objects up to date.
            sealing_keys = (SECRET.name, SEALING_KEYS)
            others = [obj for obj in wanted if key_of(obj) != sealing_keys]
            live.pop(sealing_keys, None)
            return first_difference(others, live, admitted) or SEALING_KEYS_DRIFT, False
        if drift and not skipped and workload.has_unrecorded_data(desired):
            return UNRECORDED_DATA_DRIFT, False
        return drift, False

    def _list_owned(self, kind: Kind, namespace: str, desired: DesiredCluster) -> dict[Key, Object]:
        """Return this cluster's Flowplane-managed objects of a kind, without those that Kubernetes derived."""
        with explaining_unserved(kind):
            items = self.api.find(kind, namespace, selector=selector_of(desired.cluster_id)).items
        return {
            key_of(obj, kind.name): obj
            for obj in items
            if labels(obj).get(MANAGED_BY) == MANAGER and not meta(obj).get("ownerReferences")
        }
