"""Deriving the observed state from objects in the API server's format."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from common.errors import Permanent, Temporary
from provisioning.backends.engine.node import DAMAGE_MESSAGE, NodeReport, NodeStatus, Transfer
from provisioning.backends.kubernetes.checks.preflight import check_management_port
from provisioning.backends.kubernetes.node_states import NodeState, query_nodes
from provisioning.backends.kubernetes.objects.drift import first_difference
from provisioning.backends.kubernetes.objects.pods import Pod, format_message
from provisioning.backends.kubernetes.observation import Observation, ObservedObjects
from provisioning.backends.kubernetes.workload import Workload
from provisioning.domain.enums import StepKind
from provisioning.domain.spec import BackupRef, DesiredCluster, DesiredData, Lifecycle, ObservedCluster, TaskState
from provisioning.planner import (
    DiscardPrevious,
    PrepareRelease,
    RemoveCluster,
    RepairDrift,
    RestoreData,
    StartEngine,
    StopEngine,
    Wait,
    next_action,
)
from tests.provisioning.backends.apiserver import Reply, client_of, kubeconfig, scripted
from tests.provisioning.backends.kubernetes_harness import NEXT
from tests.provisioning.backends.kubernetes_objects import (
    CLUSTER_ID,
    DESIRED,
    NOW,
    SETTINGS,
    exited,
    namespace,
    pod,
    ready,
    stamp,
    workload,
)

RESTORED = replace(DESIRED, data=DesiredData(1, BackupRef(CLUSTER_ID, 7)))


def objects_of(pod: dict[str, Any] | None = None, **parts: Any) -> ObservedObjects:
    claims = parts.pop("claims", ({"metadata": {"name": "data-engine-0"}},))
    cluster_workload = Workload(parts.pop("stateful_set", workload()), {0: Pod(pod)} if pod else {}, claims)
    report = NodeReport(parts.pop("status", NodeStatus.NO_RESPONSE), parts.pop("keeps_previous", False), 1)
    nodes = {0: NodeState(report, parts.pop("fetch", Transfer(TaskState.DONE, "")))}
    return ObservedObjects(parts.pop("namespace", namespace()), cluster_workload, nodes=nodes, now=NOW, **parts)


def observe(desired: DesiredCluster = DESIRED, **parts: Any) -> ObservedCluster:
    return Observation(desired, objects_of(**parts), SETTINGS).report()


@pytest.mark.parametrize("status", NodeStatus)
def test_health_of_a_ready_pod_follows_the_node_status(status: NodeStatus) -> None:
    observed = observe(pod=ready(since=2), status=status)

    assert (observed.available, observed.waits_for) == (status is NodeStatus.SERVING, status.message)


def test_readiness_is_eventually_trusted_if_the_node_is_unreachable() -> None:
    assert observe(pod=ready(since=300), status=NodeStatus.NO_RESPONSE).available
    assert not observe(pod=ready(since=300), status=NodeStatus.DISK_LOW).available


def test_a_ready_pod_that_does_not_answer_is_reported() -> None:
    assert "managementFrom" in observe(pod=ready(since=300), status=NodeStatus.NO_RESPONSE).management_failure
    assert not observe(pod=ready(since=300), status=NodeStatus.SERVING).management_failure
    assert not observe(pod=ready(since=2), status=NodeStatus.NO_RESPONSE).management_failure


def test_the_check_of_a_region_asks_its_ready_pods(tmp_path: Path) -> None:
    listing = Reply(body={"items": [{"metadata": {"name": "engine-0", "namespace": "fp-1"}}]})
    no_answer = Reply(503, {"kind": "Status"})

    def check(*replies: Reply) -> str:
        with scripted(*replies) as server:
            return " ".join(check_management_port(client_of(kubeconfig(tmp_path, server.port))))

    assert check(listing, Reply(body={"state": "serving", "reason": ""})) == ""
    assert "not tested" in check(Reply(body={"items": []}))
    assert "not tested" in check(listing, no_answer, Reply(body={"items": [pod()]}))
    with pytest.raises(Permanent, match=r"fp-1/engine-0.*managementFrom"):
        check(listing, no_answer, Reply(body={"items": [ready()]}))


@pytest.mark.parametrize(
    ("values", "is_outdated"),
    [({"extraEnv": [{"name": "A"}]}, True), ({"extraEnv": []}, False), ({"networkPolicy": {"enabled": False}}, False)],
)
def test_a_pod_is_outdated_by_the_values_that_shape_it(values: dict[str, Any], is_outdated: bool) -> None:
    changed = replace(SETTINGS, values=values)
    started = ready()
    assert not Observation(DESIRED, objects_of(started), changed).report().has_outdated_settings

    started["metadata"]["annotations"]["flowplane.dev/settings-digest"] = SETTINGS.start_digest
    assert Observation(DESIRED, objects_of(started), changed).report().has_outdated_settings == is_outdated


def test_a_region_without_an_image_has_no_release() -> None:
    observed = Observation(DESIRED, ObservedObjects(), replace(SETTINGS, image="")).report()

    assert next_action(DESIRED, observed) == PrepareRelease()
    assert "FLOWPLANE_ENGINE_IMAGE" in observed.release_detail


def test_absent_cluster() -> None:
    observed = Observation(DESIRED, ObservedObjects(now=NOW), SETTINGS).report()

    assert not observed.exists
    assert observed.endpoint is None
    assert next_action(DESIRED, observed) == StartEngine((0,))


def test_healthy_cluster() -> None:
    observed = observe(pod=ready())

    assert observed.available
    assert observed.healthy_partitions == 1
    assert observed.waits_for == ""
    assert observed.drift == ""
    assert observed.restarts == 1
    assert observed.endpoint is not None
    assert observed.endpoint.grpc == f"{CLUSTER_ID}.region.example:443"
    assert observed.endpoint.rest == ""
    assert next_action(DESIRED, observed) is None


@pytest.mark.parametrize(
    ("status", "message"),
    [
        (
            {
                "phase": "Pending",
                "conditions": [{"type": "PodScheduled", "status": "False", "message": "0/1 nodes fit"}],
            },
            "The engine cannot be scheduled. «For operators: 0/1 nodes fit.»",
        ),
        (
            {
                "phase": "Pending",
                "conditions": [
                    {"type": "PodScheduled", "status": "False", "message": "unbound PersistentVolumeClaims"},
                ],
            },
            "The engine is waiting for its volume. «For operators: unbound PersistentVolumeClaims.»",
        ),
        (
            {
                "phase": "Pending",
                "conditions": [{"type": "PodScheduled", "status": "False", "message": 'storageclass "a" not found'}],
            },
            'The engine is waiting for its volume. «For operators: storageclass "a" not found.»',
        ),
        (
            {
                "containerStatuses": [
                    {"name": "engine", "image": "a/b:c", "state": {"waiting": {"reason": "ImagePullBackOff"}}}
                ]
            },
            "The engine is waiting for its image, which the region cannot pull. «For operators: a/b:c.»",
        ),
        ({"containerStatuses": [{"name": "engine", "state": {"running": {}}}]}, NodeStatus.NO_RESPONSE.message),
        (
            {"containerStatuses": [{"name": "engine", "state": {"waiting": {"reason": "ContainerCreating"}}}]},
            "The engine is starting.",
        ),
        (
            {
                "containerStatuses": [
                    {
                        "name": "engine",
                        "state": {"waiting": {"reason": "CreateContainerConfigError", "message": "no secret"}},
                    }
                ]
            },
            "The engine cannot be started. «For operators: no secret.»",
        ),
    ],
)
def test_pod_wait_reason(status: dict[str, Any], message: str) -> None:
    observed = observe(pod=pod(**status))

    assert observed.waits_for == message
    assert observed.running
    assert not observed.available
    assert next_action(DESIRED, observed) == Wait(next_action(DESIRED, observed).step)  # type: ignore[union-attr]


def test_exceeded_quota_is_reported_from_the_warning_event() -> None:
    warnings = (
        {"lastTimestamp": stamp(20), "message": "older"},
        {"lastTimestamp": stamp(5), "message": 'pods "engine-0" is forbidden: exceeded quota: engine'},
    )
    objects = objects_of(stateful_set=workload(age_seconds=20))
    assert Observation(DESIRED, objects, SETTINGS).needs_warnings
    observed = Observation(DESIRED, replace(objects, warnings=warnings), SETTINGS).report()

    assert observed.waits_for.startswith("The region's quota does not allow the engine's pods")
    assert not observed.running
    assert not Observation(DESIRED, objects_of(stateful_set=workload(age_seconds=1)), SETTINGS).needs_warnings


@pytest.mark.parametrize(
    ("end", "message"),
    [
        ({"exitCode": 137, "reason": "Error"}, "The engine exited unexpectedly: its process was killed."),
        ({"exitCode": 137, "reason": "OOMKilled"}, "The engine exited unexpectedly: it ran out of memory."),
        ({"exitCode": 5, "reason": "Error"}, "The engine exited unexpectedly: a later release wrote its data."),
        ({"exitCode": 1, "reason": "Error"}, "The engine exited unexpectedly: it failed (exit code 1)."),
    ],
)
def test_exit_cause_is_reported(end: dict[str, Any], message: str) -> None:
    container = {"name": "engine", "state": {"running": {}}, "lastState": {"terminated": end}, "restartCount": 1}
    observed = observe(pod=pod(containerStatuses=[container]))

    assert observed.last_exit == message
    assert [(found.node_id, found.cause) for found in observed.exits] == [(0, message)]
    assert observed.restarts == 2


@pytest.mark.parametrize(("state", "is_reported"), [("waiting", True), ("running", False)])
def test_newer_data_is_reported_only_while_the_node_is_down(state: str, is_reported: bool) -> None:
    container = {"name": "engine", "state": {state: {}}, "lastState": {"terminated": {"exitCode": 5}}}

    observed = observe(pod=pod(containerStatuses=[container]))

    assert observed.exits[0].has_newer_data is is_reported


def test_termination_message_is_never_reported() -> None:
    """Messages only use the exit status and the kubelet's own reasons."""
    secret = "customer=4711"
    end = {"exitCode": 1, "reason": "Error", "message": secret}
    container = {"name": "engine", "state": {"terminated": end}, "lastState": {"terminated": end}, "restartCount": 1}
    observed = observe(pod=pod(containerStatuses=[container]))

    assert secret not in repr(observed)


def test_terminating_pod() -> None:
    terminating = ready()
    terminating["metadata"] |= {"deletionTimestamp": stamp(-20), "deletionGracePeriodSeconds": 30}
    observed = observe(replace(DESIRED, lifecycle=Lifecycle.SUSPENDED), pod=terminating)

    assert observed.node(0).stopping
    assert observed.node(0).stopping_seconds == 10
    assert not observed.available
    assert observed.waits_for == "The engine is stopping."


def test_drift_is_reported_with_its_description_and_triggers_a_repair() -> None:
    observed = observe(pod=ready(), drift="Service gateway is missing")

    assert observed.drift == "Service gateway is missing"
    assert next_action(DESIRED, observed) == RepairDrift()


@pytest.mark.parametrize("live_data", [{"key": "edited-secret"}, {"added-secret": "edited-secret"}])
def test_drift_names_the_object_and_field_but_no_value(live_data: dict[str, str]) -> None:
    rendered = {"kind": "Secret", "metadata": {"name": "store"}, "data": {"key": "desired-secret"}}
    live = {("Secret", "store"): {**rendered, "data": live_data}}

    assert first_difference([rendered], live) == "Secret store differs at .data.key"


def test_drift_is_only_checked_if_the_pod_matches_the_desired_state() -> None:
    def is_steady(desired: DesiredCluster, raw_pod: dict[str, Any]) -> bool:
        return Observation(desired, objects_of(raw_pod), SETTINGS).is_steady

    assert is_steady(DESIRED, ready())
    assert not is_steady(DESIRED, pod())
    assert not is_steady(replace(DESIRED, requested_restarts=1), ready())
    # Data that is not restored yet must not reach the template that a replacement pod starts from.
    assert not is_steady(RESTORED, ready())


def test_a_pod_that_stays_unready_or_outdated_becomes_late() -> None:
    def is_late(desired: DesiredCluster, raw_pod: dict[str, Any]) -> bool:
        return Observation(desired, objects_of(raw_pod), SETTINGS).is_late

    assert is_late(DESIRED, pod(age_seconds=60))
    assert not is_late(DESIRED, pod(age_seconds=10)), "a normal start can take this long"
    assert not is_late(DESIRED, ready())
    assert is_late(replace(DESIRED, requested_restarts=1), pod(age_seconds=60))
    assert is_late(RESTORED, ready(since=60)), "its restart may never come"
    assert not is_late(RESTORED, pod(age_seconds=10))
    assert not is_late(replace(DESIRED, requested_restarts=1, is_resizing=True), pod(age_seconds=60))


@pytest.mark.parametrize(
    ("template", "running", "has_rest"),
    [("1.3.0", "1.3.0", True), ("1.3.0", "", True), ("1.3.0", "1.2.0", False), ("1.2.0", "1.3.0", False)],
    ids=["upgraded", "suspended", "upgrading", "rolling back"],
)
def test_rest_is_reported_only_if_every_pod_serves_it(template: str, running: str, has_rest: bool) -> None:
    started = ready(replace(DESIRED, release=replace(DESIRED.release, version=running))) if running else None
    endpoint = observe(pod=started, stateful_set=workload(release=template)).endpoint

    assert endpoint is not None
    assert endpoint.rest == (f"https://{CLUSTER_ID}.region.example:443" if has_rest else "")


def test_endpoint_port_depends_on_the_edge() -> None:
    objects = objects_of(ready(), service={"spec": {"ports": [{"name": "grpc", "port": 26500, "nodePort": 30111}]}})

    def address(edge: str, objects: ObservedObjects = objects) -> str | None:
        endpoint = Observation(DESIRED, objects, replace(SETTINGS, values={"edge": {"kind": edge}})).report().endpoint
        return endpoint.grpc if endpoint else None

    assert address("none") == address("ingress") == address("tlsRoute") == f"{DESIRED.host_name}:443"
    assert address("nodePort") == f"{DESIRED.host_name}:30111"
    assert address("loadBalancer") == f"{DESIRED.host_name}:26500"
    assert address("nodePort", replace(objects, service=None)) is None


def test_rollback_data_is_deleted_once_the_node_is_healthy() -> None:
    assert next_action(DESIRED, observe(pod=ready(), keeps_previous=True)) == DiscardPrevious()


def test_release_that_fails_to_start_can_be_rolled_back() -> None:
    later = replace(DESIRED, release=NEXT)
    assert observe(pod=pod(later)).keeps_previous
    assert not observe(pod=ready(later)).keeps_previous
    assert not observe(pod=pod()).keeps_previous


def test_suspended_cluster_reports_its_last_configuration() -> None:
    observed = observe(RESTORED, stateful_set=workload(0, "1.2.1"))

    assert (observed.running, observed.waits_for) == (False, "")
    assert (observed.node(0).release, observed.node(0).has_desired_data) == ("1.2.1", False)
    assert next_action(RESTORED, observed) == StartEngine((0,))


def test_a_former_engines_claim_is_not_the_new_engines_data() -> None:
    assert observe(claims=({"metadata": {"name": "data-broker-0"}},)).nodes == ()


@pytest.mark.parametrize(
    ("state", "action"),
    [
        (TaskState.ABSENT, RestoreData()),
        (TaskState.RUNNING, Wait(StepKind.RESTORE_DATA)),
        (TaskState.DONE, StopEngine((0,))),
    ],
)
def test_a_node_serves_until_it_has_fetched_the_backup(state: TaskState, action: object) -> None:
    observed = observe(RESTORED, pod=ready(), fetch=Transfer(state, ""))

    assert observed.available
    assert next_action(RESTORED, observed) == action


def test_lost_response_does_not_stop_a_serving_node_for_a_restore(tmp_path: Path) -> None:
    with scripted(Reply(503, {"kind": "Status"})) as server:
        api = client_of(kubeconfig(tmp_path, server.port))
        with pytest.raises(Temporary, match="is not responding"):
            query_nodes(api, "ns", RESTORED, objects_of(ready()).workload)
        restarted = objects_of(exited(6, state="running")).workload
        assert query_nodes(api, "ns", RESTORED, restarted)[0].fetch == Transfer(TaskState.DONE, "")


def test_a_fetch_that_failed_at_the_start_counts_for_that_data_only() -> None:
    other = replace(DESIRED, data=DesiredData(1, BackupRef(CLUSTER_ID, 8)))

    assert observe(RESTORED, pod=exited(11, RESTORED)).data is TaskState.FAILED
    assert observe(RESTORED, pod=exited(11, RESTORED, "running")).data is TaskState.DONE
    for desired in (DESIRED, other):
        assert next_action(desired, observe(desired, pod=exited(11, RESTORED))) == StopEngine((0,))


def test_damage_is_reported_until_the_node_runs_again() -> None:
    observed = observe(pod=exited(6))

    assert observed.damage == DAMAGE_MESSAGE
    assert observed.waits_for.endswith("its data is damaged. The region will restart it after a delay.")
    assert observe(pod=exited(6, state="running")).damage == ""


@pytest.mark.parametrize(
    ("conditions", "message"),
    [
        ([], "The cluster's namespace is being deleted."),
        (
            [{"type": "NamespaceFinalizersRemaining", "status": "True", "message": "other.example/x in 1 instance"}],
            "The cluster's namespace cannot be deleted yet. «For operators: other.example/x in 1 instance.»",
        ),
        (
            [
                {"type": "NamespaceContentRemaining", "status": "True", "message": "pods."},
                {"type": "NamespaceDeletionDiscoveryFailure", "status": "True", "message": "metrics is dead"},
            ],
            "The cluster's namespace cannot be deleted yet. «For operators: metrics is dead.»",
        ),
        (
            [{"type": "NamespaceContentRemaining", "status": "False", "message": "all gone"}],
            "The cluster's namespace is being deleted.",
        ),
    ],
)
def test_terminating_namespace_reports_what_blocks_it(conditions: list[dict[str, Any]], message: str) -> None:
    terminating = {**namespace(deletionTimestamp=stamp(5)), "status": {"conditions": conditions}}
    desired = replace(DESIRED, lifecycle=Lifecycle.DELETED)
    observed = observe(desired, namespace=terminating, stateful_set=None, claims=())

    assert observed.exists
    assert observed.waits_for == message
    assert next_action(desired, observed) == RemoveCluster()


def test_messages_are_normalized_and_truncated() -> None:
    assert format_message("a\n  b") == "a b."
    assert len(format_message("x" * 1000)) == 301


def test_lenient_probes_need_new_pods_only_when_they_are_turned_on() -> None:
    def digest_with(**values: object) -> str:
        return replace(SETTINGS, values=values).start_digest

    assert digest_with(lenientProbes=False, storage={"minimumMiB": 4096}) == digest_with()
    assert digest_with(lenientProbes=True) != digest_with()


@pytest.mark.parametrize(("capacity", "disk_mib"), [("0", 0), ("2560Mi", 1024), ("4608Mi", 2048)])
def test_a_nodes_disk_follows_its_volumes_capacity(capacity, disk_mib):
    claim = {"metadata": {"name": "data-engine-0"}, "status": {"capacity": {"storage": capacity}}}

    assert observe(claims=(claim,)).node(0).disk_mib == disk_mib
