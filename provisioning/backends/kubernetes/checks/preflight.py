"""Check a region's values before a customer's cluster depends on them. Read-only."""

from __future__ import annotations

import random
from collections.abc import Iterator
from uuid import UUID

from common.errors import Permanent
from provisioning.backends.engine.node import Node, NodeStatus
from provisioning.backends.kubernetes.charts import Charts, RenderInput
from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.client.errors import explaining_unserved
from provisioning.backends.kubernetes.client.node_client import PodProxyClient
from provisioning.backends.kubernetes.copies import find_references, read_original
from provisioning.backends.kubernetes.objects.kinds import POD, kinds_in, meta, name_in
from provisioning.backends.kubernetes.objects.names import MANAGED_SELECTOR, SYSTEM, cell_in, node_of
from provisioning.backends.kubernetes.objects.pods import Pod
from provisioning.backends.kubernetes.objects.values import RETIRED_INGRESS, uses_retired_ingress
from provisioning.backends.kubernetes.observation import MANAGEMENT_ADVICE
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.domain.spec import DesiredCluster, DesiredRelease, DesiredSize, Lifecycle

# An unreachable pod takes up to three seconds, and the whole check has thirty.
MAX_PROBED_PODS = 5
_SIZE = DesiredSize(nodes=1, partitions=1, replication_factor=1, memory_mib=640, heap_mib=0, disk_mib=1024)
SAMPLE = DesiredCluster(UUID(int=0), 1, Lifecycle.RUNNING, DesiredRelease("1.2.0"), _SIZE, "", "")


def check_region(api: Api, charts: Charts, settings: KubernetesSettings) -> Iterator[str]:
    """Yield warnings about the region's values.

    Raises:
        Permanent: the chart refuses the values, or the region does not serve or allow a kind that they enable.
    """
    rendered = charts.render_placeholders(RenderInput(SAMPLE))
    for kind in kinds_in(settings.values):
        with explaining_unserved(kind):
            api.find(kind, SYSTEM, is_metadata_only=True)
    if uses_retired_ingress(settings.values):
        yield RETIRED_INGRESS
    if settings.values.get("updateStrategy") == "RollingUpdate":
        yield "updateStrategy has no effect in a region's values: Flowplane restarts engines itself."
    for reference in find_references(rendered):
        subject = f"the {reference.kind.name} {reference.name}"
        if (original := read_original(api, settings, reference)) is None:
            yield (
                f"Engine pods reference {subject}. Create it in the namespace "
                f"{' or '.join(settings.source_namespaces)}, unless another tool copies it into their namespaces."
            )
        elif missing := reference.keys - {*original.get("data", ()), *original.get("binaryData", ())}:
            yield f"Engine pods read {', '.join(sorted(missing))} from {subject}, which has no such key."


def check_management_port(api: Api) -> Iterator[str]:
    """Ask a few ready engine pods for their status. Yield a warning if there are none.

    Raises:
        Permanent: one does not answer. Others may, because a pod on the API server's own machine is always reachable.
    """
    running = api.find(POD, selector=MANAGED_SELECTOR, fields="status.phase=Running", is_metadata_only=True).items
    nodes = [(obj, node_id) for obj in running if (node_id := node_of(obj)) is not None]
    has_answer = False
    for obj, node_id in random.sample(nodes, min(len(nodes), MAX_PROBED_PODS)):
        namespace = str(meta(obj)["namespace"])
        if Node(PodProxyClient(api, namespace, node_id, cell_in(obj))).status() is not NodeStatus.NO_RESPONSE:
            has_answer = True
        elif _is_ready(api, namespace, name_in(obj)):
            raise Permanent(
                f"The pod {namespace}/{name_in(obj)} is ready, but its management port does not answer. "
                f"{MANAGEMENT_ADVICE}"
            )
    if not has_answer:
        yield "No engine is ready, so the management port was not tested. The option --self-test starts one."


def _is_ready(api: Api, namespace: str, name: str) -> bool:
    """Flowplane's account may list pods, but not get them."""
    return any(Pod(found).is_ready for found in api.find(POD, namespace, fields=f"metadata.name={name}").items)
