"""What a Kubernetes region reports and allows while one node of three stays down."""

from dataclasses import replace

import pytest

from common.errors import Temporary
from provisioning.backends.engine.node import NodeReport, NodeStatus
from provisioning.backends.kubernetes.data_checks import is_rolling_stop, require_safe_start
from provisioning.backends.kubernetes.node_states import NodeState
from provisioning.backends.kubernetes.objects.pods import Pod
from provisioning.backends.kubernetes.observation import Observation, ObservedObjects
from provisioning.backends.kubernetes.workload import Workload
from provisioning.domain.spec import DesiredData, TaskState
from tests.provisioning.backends import kubernetes_objects as objects
from tests.provisioning.backends.kubernetes_harness import REPLICATED, SMALL

DESIRED = replace(objects.DESIRED, size=REPLICATED)
RESTORED = replace(DESIRED, data=DesiredData(1))
SERVING = NodeState(NodeReport(NodeStatus.SERVING, healthy_partitions=3))
READY = objects.ready(DESIRED)
CREATING = objects.pod(DESIRED, phase="Pending")


def unready(*, containers, reason=""):
    pod = objects.ready(DESIRED)
    pod["status"]["conditions"] = [
        {"type": "Ready", "status": "False", "reason": reason},
        {"type": "ContainersReady", "status": containers},
    ]
    return pod


def with_metadata(pod, **metadata):
    return pod | {"metadata": pod["metadata"] | metadata}


def deleted(pod, seconds=600):
    return with_metadata(pod, deletionTimestamp=objects.stamp(seconds))


def workload_of(*pods):
    return Workload(objects.workload(len(pods)), dict(enumerate(map(Pod, pods))), read_at=objects.NOW)


def observe(*pods, warnings=(), state=SERVING):
    nodes = {node_id: state for node_id, pod in enumerate(pods) if pod is READY}
    found = ObservedObjects(objects.namespace(), workload_of(*pods), warnings, nodes, now=objects.NOW)
    return Observation(DESIRED, found, objects.SETTINGS).report()


@pytest.mark.parametrize(
    ("pod", "cause"),
    [
        (unready(containers="True"), "machine is not responding"),
        (deleted(unready(containers="True")), "machine is not responding"),
        (deleted(CREATING), "machine has not confirmed its stop"),
        (deleted(READY, seconds=5), "is stopping"),
        (unready(containers="False"), NodeStatus.NO_RESPONSE.message),
        (objects.exited(4, DESIRED), "cannot write to its folder"),
    ],
)
def test_the_status_names_the_node_and_the_cause(pod, cause):
    observed = observe(READY, READY, pod)

    assert observed.available
    assert observed.waits_for.startswith("Node 2: ")
    assert cause in observed.waits_for


def test_a_volume_that_cannot_be_mounted_is_named_while_other_pods_start():
    warning = {"reason": "FailedMount", "message": "bad disk", "involvedObject": {"kind": "Pod", "uid": "broken"}}

    observed = observe(CREATING, CREATING, with_metadata(CREATING, uid="broken"), warnings=(warning,))

    assert observed.waits_for.startswith("Node 2: A volume of the engine cannot be mounted")


def test_a_pod_on_a_silent_machine_is_not_asked():
    gated = unready(containers="True", reason="ReadinessGatesNotReady")

    assert list(workload_of(unready(containers="True"), unready(containers="False"), gated).running_pods) == [1, 2]


def test_only_a_process_that_is_known_to_run_has_a_run():
    observed = observe(unready(containers="False"), unready(containers="True"), objects.exited(1, DESIRED))

    assert [bool(node.run) for node in observed.nodes] == [True, False, False]


def test_each_container_and_each_pod_is_another_run():
    restarted = objects.ready(DESIRED)
    restarted["status"]["containerStatuses"][0]["restartCount"] = 1

    observed = observe(READY, restarted, with_metadata(READY, uid="next"))

    assert len({node.run for node in observed.nodes}) == 3


@pytest.mark.parametrize(("deleted_claims", "is_protected"), [(1, False), (2, True)])
def test_a_hung_pod_holds_the_only_copy_if_most_claims_end_with_their_pods(deleted_claims, is_protected):
    claims = tuple(deleted({"metadata": {"name": f"data-engine-{node_id}"}}) for node_id in range(deleted_claims))
    workload = replace(workload_of(unready(containers="False"), READY, READY), claims=claims)
    workload.stateful_set["spec"]["template"] = READY
    found = ObservedObjects(objects.namespace(), workload, now=objects.NOW)

    observed = Observation(replace(DESIRED, requires_data=True), found, objects.SETTINGS).report()

    assert observed.node(0).may_hold_only_copy == is_protected


def test_any_node_reports_the_backup():
    observed = observe(CREATING, READY, READY, state=replace(SERVING, backup=(TaskState.DONE, "")))

    assert observed.backup is TaskState.DONE


def test_a_restore_is_rolled_back_beside_a_stuck_replica():
    require_safe_start(DESIRED, workload_of(deleted(objects.ready(RESTORED))))


def test_a_start_waits_for_a_replica_in_its_grace_period():
    with pytest.raises(Temporary, match="previous data"):
        require_safe_start(DESIRED, workload_of(deleted(objects.ready(RESTORED), seconds=5)))


def test_no_replica_starts_beside_a_stuck_single_node():
    with pytest.raises(Temporary, match="beside others"):
        require_safe_start(DESIRED, workload_of(deleted(objects.ready())))


@pytest.mark.parametrize("node_id", [0, 2])
def test_a_stuck_replica_on_other_data_turns_no_stop_into_a_full_one(node_id):
    workload = workload_of(READY, READY, deleted(objects.ready(RESTORED)))

    assert is_rolling_stop(DESIRED, workload, frozenset({node_id}))


def test_the_restart_of_a_hung_cell_stops_no_other():
    cells = replace(DESIRED, size=replace(SMALL, cells=2, nodes=2, partitions=2))

    assert is_rolling_stop(cells, workload_of(objects.ready(cells), objects.ready(cells)), frozenset({1}))
