"""Ask a cluster's nodes for their state, through the API server."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace

from provisioning.backends.engine.cluster import backup_nodes
from provisioning.backends.engine.node import Node, NodeReport, NodeStatus, Transfer
from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.client.node_client import PodProxyClient
from provisioning.backends.kubernetes.objects.names import cell_in
from provisioning.backends.kubernetes.objects.pods import Pod
from provisioning.backends.kubernetes.workload import Workload
from provisioning.domain.spec import DesiredCluster, TaskState

_NOT_SERVING = frozenset({NodeStatus.NO_RESPONSE, NodeStatus.STARTING, NodeStatus.LOG_UNAVAILABLE})
_NO_REPORT = NodeReport(NodeStatus.NO_RESPONSE)


@dataclass(frozen=True, slots=True)
class NodeState:
    """What one node has answered.

    Attributes:
        fetch: the state of the download, if the node runs on other data than desired.
        backup: the state of the requested backup.
    """

    report: NodeReport = _NO_REPORT
    fetch: Transfer = field(default_factory=Transfer)
    backup: tuple[TaskState, str] = (TaskState.ABSENT, "")


def query_nodes(api: Api, namespace: str, desired: DesiredCluster, workload: Workload) -> dict[int, NodeState]:
    """Return the state of each node whose process is running.

    The nodes are asked concurrently. One after another, the timeouts of unreachable ones could outlast the lease.
    """
    pods = workload.running_pods

    def query(node_id: int) -> NodeState:
        pod = pods[node_id]
        return _query_node(PodProxyClient(api, namespace, node_id, cell_in(pod.raw)), desired, pod)

    if len(pods) <= 1:
        return {node_id: query(node_id) for node_id in pods}
    with ThreadPoolExecutor(len(pods), thread_name_prefix="node-query") as pool:
        return dict(zip(pods, pool.map(query, pods), strict=True))


def _query_node(client: PodProxyClient, desired: DesiredCluster, pod: Pod) -> NodeState:
    state = NodeState(Node(client).report())
    if not pod.is_ready and state.report.status in _NOT_SERVING:
        # The node is not serving and may be about to exit again. Its replacement fetches the desired data at startup.
        return state
    if not pod.has_data(desired.data):
        # A lost response must not cause a serving node to be stopped before the backup is known to be good.
        node = Node(replace(client, must_respond=pod.is_ready))
        state = replace(state, fetch=node.restore_state(desired.data))
    has_responded = state.report.status is not NodeStatus.NO_RESPONSE
    if desired.backup is not None and has_responded and client.node_id in backup_nodes(desired.size):
        state = replace(state, backup=Node(client).backup_state(desired.backup))
    return state
