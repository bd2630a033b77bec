"""Find and delete the claims that earlier values of their region keep from getting a volume.

Neither a claim's StorageClass nor a StatefulSet's claim template can change. But an unbound claim holds no data.
"""

from __future__ import annotations

from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.failed_starts import LATE_SECONDS
from provisioning.backends.kubernetes.fence import FencedNamespace, require_held
from provisioning.backends.kubernetes.objects.claims import Claim, volume_mib
from provisioning.backends.kubernetes.objects.kinds import CLAIM, POD, STATEFUL_SET, meta, name_in
from provisioning.backends.kubernetes.objects.names import cell_in
from provisioning.backends.kubernetes.objects.pods import parse_time
from provisioning.backends.kubernetes.objects.values import value_at
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.backends.kubernetes.workload import Workload
from provisioning.domain.spec import DesiredCluster, Lifecycle

UNBOUND_CLAIM_DRIFT = "a claim has got no volume with the region's earlier values"


def find_outdated_claims(desired: DesiredCluster, workload: Workload, settings: KubernetesSettings) -> list[int]:
    """Return the nodes whose pods have long waited for a volume of another class or size than the present ones."""
    if desired.lifecycle is not Lifecycle.RUNNING:
        return []
    storage_class = str(value_at(settings.values, "storage.className") or "")
    mib = max(volume_mib(desired.disk_mib), int(value_at(settings.values, "storage.minimumMiB") or 0))
    outdated = []
    for node_id, claim in workload.node_claims.items():
        cell = workload.of_cell(cell_in(claim))
        pod = cell.staying_pods.get(node_id)
        if not Claim(claim).is_blank or pod is None or pod.machine or not cell.template_mib:
            continue
        assert cell.stateful_set is not None
        # The template tells best, because a platform may change each claim, and fills in its default class.
        is_template_outdated = (cell.template_class, cell.template_mib) != (storage_class, mib)
        created_at = parse_time(str(meta(claim)["creationTimestamp"]))
        # Only a claim that an earlier StatefulSet has left must speak for itself.
        is_inherited = created_at < parse_time(str(meta(cell.stateful_set)["creationTimestamp"]))
        is_outdated = is_template_outdated or (is_inherited and Claim(claim).lacks_class(storage_class))
        if is_outdated and (workload.read_at - created_at).total_seconds() > LATE_SECONDS:
            outdated.append(node_id)
    return outdated


def delete_claims(api: Api, fenced: FencedNamespace, workload: Workload, node_ids: list[int]) -> None:
    """Delete these nodes' claims, pods and StatefulSets. Other pods keep running, and the next start adopts them.

    Raises:
        ObjectChanged: a claim has changed, and may have a volume now.
    """
    for node_id in node_ids:
        claim, pod = workload.node_claims[node_id], workload.pods[node_id]
        stateful_set = workload.of_cell(cell_in(claim)).stateful_set
        assert stateful_set is not None
        namespace, version = fenced.namespace, str(meta(claim)["resourceVersion"])
        require_held(api, fenced)
        # This comes first, or Kubernetes would create the same claim again.
        api.delete(STATEFUL_SET, namespace, name_in(stateful_set), uid=meta(stateful_set)["uid"], propagation="Orphan")
        api.delete(CLAIM, namespace, name_in(claim), uid=meta(claim)["uid"], version=version)
        api.delete(POD, namespace, name_in(pod.raw), uid=pod.uid)
