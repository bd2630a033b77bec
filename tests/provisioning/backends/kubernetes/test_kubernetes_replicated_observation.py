"""Deriving the observed state of a cluster of several nodes, and the number of pods that it keeps."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from provisioning.backends.engine.cluster import with_view_warning
from provisioning.backends.engine.node import DAMAGE_MESSAGE, NodeReport, NodeStatus, Transfer
from provisioning.backends.kubernetes.node_states import NodeState
from provisioning.backends.kubernetes.objects.pods import Pod
from provisioning.backends.kubernetes.observation import Observation, ObservedObjects
from provisioning.backends.kubernetes.workload import Workload
from provisioning.domain.data_loss import DataLoss
from provisioning.domain.enums import StepKind
from provisioning.domain.spec import DesiredCluster, ObservedCluster, TaskState
from provisioning.planner import ContinueAfterLoss, RetireNodes, StartEngine, Wait, next_action
from tests.provisioning.backends import kubernetes_objects as single
from tests.provisioning.backends.kubernetes_harness import REPLICATED

DESIRED = replace(single.DESIRED, size=REPLICATED)
SERVING = NodeState(NodeReport(NodeStatus.SERVING, healthy_partitions=3))
READY = single.ready(DESIRED)
CLAIM = {"resources": {"requests": {"storage": "1Gi"}}}
Raw = dict[str, Any]


def workload_of(*pods: Raw, replicas: int = 3, claims: int = 3) -> Workload:
    named = tuple({"metadata": {"name": f"data-engine-{node_id}"}, "spec": CLAIM} for node_id in range(claims))
    return Workload(single.workload(replicas), dict(enumerate(map(Pod, pods))), named)


def observation(workload: Workload, *states: NodeState, desired: DesiredCluster = DESIRED) -> Observation:
    objects = ObservedObjects(single.namespace(), workload, nodes=dict(enumerate(states)), now=single.NOW)
    return Observation(desired, objects, single.SETTINGS)


def observe(*states: NodeState) -> ObservedCluster:
    return observation(workload_of(READY, READY, READY), *states).report()


def test_cluster_is_available_while_one_node_catches_up() -> None:
    observed = observe(SERVING, NodeState(NodeReport(NodeStatus.STARTING)), SERVING)

    assert (observed.available, observed.healthy_partitions) == (True, 3)
    assert [node.healthy for node in observed.nodes] == [True, False, True]
    assert observed.waits_for == f"Node 1: {NodeStatus.STARTING.message}"


def test_a_growing_cluster_is_available_with_the_partitions_that_it_runs() -> None:
    state = NodeState(replace(SERVING.report, partitions=3, open_partitions=3))
    grown = replace(DESIRED, size=replace(REPLICATED, partitions=6))

    observed = observation(workload_of(READY, READY, READY), state, state, state, desired=grown).report()

    assert (observed.available, observed.open_partitions) == (True, 3)


def test_a_lost_majority_overrides_other_reports_and_continues_once_all_nodes_agree() -> None:
    lost = NodeState(NodeReport(NodeStatus.MAJORITY_LOST, data_loss=DataLoss((0, 1), (2,), next_node=2)))
    accepted = replace(DESIRED, loss_accepted_at=single.NOW)

    observed = observe(SERVING, NodeState(NodeReport(NodeStatus.LOG_LOST_RECORDS)), lost)

    assert not observed.available
    assert observed.waits_for.startswith("The data is missing on nodes 0 and 1")
    assert next_action(accepted, observed) == Wait(StepKind.CONTINUE)
    assert next_action(DESIRED, observe(lost, lost, lost)) == Wait(StepKind.AWAIT_HEALTHY)
    assert next_action(accepted, observe(lost, lost, lost)) == ContinueAfterLoss(2, is_last=True)


def test_the_exit_of_a_node_that_continues_is_no_crash() -> None:
    observed = observation(workload_of(READY, READY, single.exited(16, DESIRED))).report()

    assert (observed.last_exit, observed.exits, observed.failed_starts) == ("", (), 0)


def test_a_survivor_that_cannot_reach_the_store_has_not_failed_a_restore() -> None:
    workload = workload_of(READY, READY, single.exited(10, DESIRED))

    observed = observation(workload, SERVING, SERVING, desired=replace(DESIRED, requires_data=True)).report()

    assert observed.data is TaskState.DONE
    assert "the backup store is unreachable" in observed.waits_for


def test_one_node_reports_a_failing_archive_for_all() -> None:
    failing = NodeState(replace(SERVING.report, archive_failure="The store is down."))

    assert observe(SERVING, failing, SERVING).archive_failure == "The store is down."


def test_any_node_says_whether_the_cluster_needs_attention() -> None:
    assert observe(NodeState(replace(SERVING.report, attention=7)), SERVING, SERVING).attention == 7
    assert observe(SERVING, SERVING, NodeState(replace(SERVING.report, attention=0))).attention == 0
    assert observe(SERVING, SERVING, SERVING).attention is None


def test_only_node_0_of_an_earlier_release_has_data_that_no_other_has() -> None:
    nodes = [("1.3.0", 0), ("1.6.0", 0), ("1.6.0", 1), ("1.7.0", 0)]
    assert [node for node in nodes if with_view_warning(*node, "")] == [("1.6.0", 0)]


def test_cluster_is_unavailable_while_a_partition_has_no_leader() -> None:
    observed = observe(*(NodeState(NodeReport(NodeStatus.SERVING, healthy_partitions=count)) for count in (1, 2, 0)))

    assert (observed.available, observed.healthy_partitions) == (False, 2)


def test_the_node_that_the_others_wait_for_is_named() -> None:
    unscheduled = single.pod(DESIRED, conditions=[{"type": "PodScheduled", "status": "False", "message": "no room"}])
    starting = NodeState(NodeReport(NodeStatus.STARTING))

    observed = observation(workload_of(READY, unscheduled, unscheduled), starting).report()

    assert observed.waits_for == "Node 1: The engine cannot be scheduled. «For operators: no room.»"


@pytest.mark.parametrize(("release", "cure"), [("1.8.0", "An operator can replace it"), ("1.9.0", "It rebuilds")])
def test_the_cure_for_a_damaged_node_depends_on_its_release(release: str, cure: str) -> None:
    damaged = single.exited(6, replace(DESIRED, release=replace(DESIRED.release, version=release)))

    observed = observation(workload_of(READY, READY, damaged), SERVING, SERVING).report()

    assert observed.waits_for.startswith(f"Node 2: Its data is damaged. {cure}")


def test_only_a_damaged_majority_needs_a_backup() -> None:
    damaged = single.exited(6, DESIRED)
    one = observation(workload_of(READY, READY, damaged), SERVING, SERVING).report()

    assert (one.damage, one.available) == ("", True)
    assert observation(workload_of(READY, damaged, damaged), SERVING).report().damage == DAMAGE_MESSAGE


@pytest.mark.parametrize(
    ("states", "expected"),
    [("done done done", "done"), ("done running done", "running"), ("running done absent", "absent"),
     ("absent failed running", "failed")],
)  # fmt: skip
def test_a_restore_is_as_far_as_its_slowest_node(states: str, expected: str) -> None:
    assert (
        observe(*(replace(SERVING, fetch=Transfer(TaskState(state), "")) for state in states.split())).data == expected
    )


def test_rollback_data_on_any_node_counts() -> None:
    keeping = NodeState(replace(SERVING.report, keeps_previous=True))

    assert observe(SERVING, SERVING, keeping).keeps_previous
    assert not observe(SERVING, SERVING, SERVING).keeps_previous


def test_a_claim_without_a_pod_is_retired() -> None:
    observed = observation(workload_of(READY, READY, READY, claims=5), SERVING, SERVING, SERVING).report()

    assert next_action(DESIRED, observed) == RetireNodes((3, 4))


def test_a_pod_that_kubernetes_is_about_to_create_needs_no_start() -> None:
    outdated, current = workload_of(READY, READY), workload_of(READY, READY)
    assert current.stateful_set is not None
    current.stateful_set["spec"]["template"] = READY

    assert next_action(DESIRED, observation(current, SERVING, SERVING).report()) == Wait(StepKind.AWAIT_HEALTHY)
    assert isinstance(next_action(DESIRED, observation(outdated, SERVING, SERVING).report()), StartEngine)
    assert next_action(DESIRED, observation(replace(current, pods={})).report()) == StartEngine((0, 1, 2))


def test_drift_is_not_checked_while_any_pod_is_outdated() -> None:
    assert observation(workload_of(READY, READY, READY)).is_steady
    assert not observation(workload_of(single.ready(replace(DESIRED, requested_restarts=1)), READY, READY)).is_steady


@pytest.mark.parametrize(
    ("nodes", "replicas", "pods", "kept"),
    [(3, 3, 2, 3), (5, 3, 3, 3), (3, 5, 5, 5), (3, 9, 3, 3), (3, 0, 3, 0)],
    ids=["a pod is being replaced", "before growing", "before shrinking", "raised manually", "stopping"],
)
def test_a_repair_neither_starts_nor_stops_a_node(nodes: int, replicas: int, pods: int, kept: int) -> None:
    desired = replace(DESIRED, size=replace(REPLICATED, nodes=nodes))

    assert workload_of(*[READY] * pods, replicas=replicas).replicas_to_keep(desired) == kept
