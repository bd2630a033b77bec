"""What is made of a cluster's objects: pure, on objects as the API server writes them."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from uuid import UUID

import pytest

from common.errors import Temporary
from provisioning.backends.engine.node import DAMAGE, NodeStatus, restore_from
from provisioning.backends.kubernetes.door import ProxyDoor
from provisioning.backends.kubernetes.holdings import Holdings
from provisioning.backends.kubernetes.look import _ask_node
from provisioning.backends.kubernetes.observe import Observation, Scene
from provisioning.backends.kubernetes.pods import Pod, sentence
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.planner import LetGo, PrepareRelease, RemoveCluster, RestoreData, StartEngine, StopEngine, Wait, plan
from provisioning.spec import BackupRef, DesiredCluster, DesiredData, Lifecycle, ObservedCluster, Work
from provisioning.states import StepKind
from tests.provisioning.backends.apiserver import Reply, client_of, kubeconfig, scripted
from tests.provisioning.backends.kubernetes_stage import FIRST, NEXT, SMALL

CLUSTER_ID = UUID("5d3b1c9e-6c4f-4f5e-9d2b-0f6f8f1f2a3b")
NOW = datetime(2026, 11, 28, 12, 0, tzinfo=UTC)
SETTINGS = KubernetesSettings("r", None, Path("chart"), Path("ca"), Path("key"), image="a/b")
WISH = DesiredCluster(CLUSTER_ID, 1, Lifecycle.RUNNING, FIRST, SMALL, f"{CLUSTER_ID}/1", f"{CLUSTER_ID}.region.example")
RESTORED = replace(WISH, data=DesiredData(1, BackupRef(CLUSTER_ID, 7)))
LABELS = {"app.kubernetes.io/component": "engine", "flowplane.dev/cluster": str(CLUSTER_ID)}


def stamp(seconds_ago: float) -> str:
    return (NOW - timedelta(seconds=seconds_ago)).strftime("%Y-%m-%dT%H:%M:%SZ")


def namespace(**about: Any) -> dict[str, Any]:
    return {"metadata": {"name": f"fp-{CLUSTER_ID}", "labels": LABELS, **about}}


def workload(replicas: int = 1, release: str = "1.0.0", epoch: int = 0, made_ago: float = 60) -> dict[str, Any]:
    started = {"flowplane.dev/digest": WISH.digest, "flowplane.dev/release": release}
    started["flowplane.dev/data-epoch"] = str(epoch)
    return {
        "metadata": {
            "name": "engine",
            "creationTimestamp": stamp(made_ago),
            "annotations": {"flowplane.dev/starts": "1"},
        },
        "spec": {"replicas": replicas, "template": {"metadata": {"annotations": started}}},
    }


def pod(wish: DesiredCluster = WISH, made_ago: float = 60, **status: Any) -> dict[str, Any]:
    notes = {
        "flowplane.dev/digest": wish.digest,
        "flowplane.dev/release": wish.release.version,
        "flowplane.dev/data-epoch": str(wish.data.epoch),
        "flowplane.dev/restore-from": restore_from(wish.data),
    }
    about = {"name": "engine-0", "uid": "u", "labels": LABELS, "annotations": notes}
    return {"metadata": {**about, "creationTimestamp": stamp(made_ago)}, "status": {"phase": "Running", **status}}


def ready(wish: DesiredCluster = WISH, since: float = 60) -> dict[str, Any]:
    return pod(
        wish,
        conditions=[{"type": "Ready", "status": "True", "lastTransitionTime": stamp(since)}],
        containerStatuses=[{"name": "engine", "state": {"running": {}}, "restartCount": 0}],
    )


def scene_of(pod: dict[str, Any] | None = None, **parts: Any) -> Scene:
    claims = parts.pop("claims", ({"metadata": {"name": "data-engine-0"}},))
    held = Holdings(parts.pop("stateful_set", workload()), Pod(pod) if pod else None, claims)
    return Scene(parts.pop("namespace", namespace()), held, now=NOW, **parts)


def seen(wish: DesiredCluster = WISH, **parts: Any) -> ObservedCluster:
    return Observation(wish, scene_of(**parts), SETTINGS).report()


@pytest.mark.parametrize("status", NodeStatus)
def test_a_ready_pod_is_as_healthy_as_its_node_says(status: NodeStatus) -> None:
    sight = seen(pod=ready(since=2), status=status)

    assert (sight.available, sight.waits_for) == (status is NodeStatus.SERVING, status.sentence)


def test_readiness_is_enough_after_a_while_where_the_node_cannot_be_asked() -> None:
    assert seen(pod=ready(since=300), status=NodeStatus.NO_ANSWER).available
    assert not seen(pod=ready(since=300), status=NodeStatus.DISK_LOW).available


def test_a_region_without_an_image_has_no_release() -> None:
    sight = Observation(WISH, Scene(), replace(SETTINGS, image="")).report()

    assert plan(WISH, sight) == PrepareRelease()
    assert "FLOWPLANE_ENGINE_IMAGE" in sight.release_detail


def test_nothing_is_there() -> None:
    sight = Observation(WISH, Scene(now=NOW), SETTINGS).report()

    assert not sight.exists
    assert sight.endpoint is None
    assert plan(WISH, sight) == StartEngine((0,))


def test_all_is_well() -> None:
    sight = seen(pod=ready())

    assert sight.available
    assert sight.healthy_partitions == 1
    assert sight.waits_for == ""
    assert sight.entrance is None
    assert sight.restarts == 1
    assert sight.endpoint is not None
    assert sight.endpoint.grpc == f"{CLUSTER_ID}.region.example:443"
    assert sight.endpoint.rest == ""
    assert plan(WISH, sight) is None


@pytest.mark.parametrize(
    ("status", "words"),
    [
        (
            {
                "phase": "Pending",
                "conditions": [{"type": "PodScheduled", "status": "False", "message": "0/1 nodes fit"}],
            },
            "The engine finds no node with room for it: 0/1 nodes fit.",
        ),
        (
            {
                "phase": "Pending",
                "conditions": [
                    {"type": "PodScheduled", "status": "False", "message": "unbound PersistentVolumeClaims"},
                ],
            },
            "The engine waits for its volume: unbound PersistentVolumeClaims.",
        ),
        (
            {
                "phase": "Pending",
                "conditions": [{"type": "PodScheduled", "status": "False", "message": 'storageclass "a" not found'}],
            },
            'The engine waits for its volume: storageclass "a" not found.',
        ),
        (
            {
                "containerStatuses": [
                    {"name": "engine", "image": "a/b:c", "state": {"waiting": {"reason": "ImagePullBackOff"}}}
                ]
            },
            "The engine waits for its image, which the region cannot fetch: a/b:c.",
        ),
        ({"containerStatuses": [{"name": "engine", "state": {"running": {}}}]}, NodeStatus.NO_ANSWER.sentence),
        (
            {"containerStatuses": [{"name": "engine", "state": {"waiting": {"reason": "ContainerCreating"}}}]},
            "The engine is being started.",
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
            "The engine cannot be started: no secret.",
        ),
    ],
)
def test_what_a_pod_waits_for(status: dict[str, Any], words: str) -> None:
    sight = seen(pod=pod(**status))

    assert sight.waits_for == words
    assert sight.running
    assert not sight.available
    assert plan(WISH, sight) == Wait(plan(WISH, sight).step)  # type: ignore[union-attr]


def test_pods_that_a_quota_refuses_are_told_from_the_warning() -> None:
    warnings = (
        {"lastTimestamp": stamp(20), "message": "older"},
        {"lastTimestamp": stamp(5), "message": 'pods "engine-0" is forbidden: exceeded quota: engine'},
    )
    scene = scene_of(stateful_set=workload(made_ago=20))
    assert Observation(WISH, scene, SETTINGS).needs_warnings
    sight = Observation(WISH, replace(scene, warnings=warnings), SETTINGS).report()

    assert sight.waits_for.startswith("The region's quota does not allow the engine's pods")
    assert not sight.running
    assert not Observation(WISH, scene_of(stateful_set=workload(made_ago=1)), SETTINGS).needs_warnings


@pytest.mark.parametrize(
    ("end", "words"),
    [
        ({"exitCode": 137, "reason": "Error"}, "The engine ended without being told to: its process was killed."),
        ({"exitCode": 137, "reason": "OOMKilled"}, "The engine ended without being told to: it ran out of memory."),
        ({"exitCode": 5, "reason": "Error"}, "The engine ended without being told to: a later release wrote its data."),
        ({"exitCode": 1, "reason": "Error"}, "The engine ended without being told to: it gave up (exit code 1)."),
    ],
)
def test_how_an_engine_ended(end: dict[str, Any], words: str) -> None:
    container = {"name": "engine", "state": {"running": {}}, "lastState": {"terminated": end}, "restartCount": 1}
    sight = seen(pod=pod(containerStatuses=[container]))

    assert sight.last_exit == words
    assert sight.restarts == 2


def test_what_a_container_writes_into_its_log_is_never_looked_at() -> None:
    """Only the exit status and the kubelet's own reasons become sentences."""
    secret = "customer=4711"
    end = {"exitCode": 1, "reason": "Error", "message": secret}
    container = {"name": "engine", "state": {"terminated": end}, "lastState": {"terminated": end}, "restartCount": 1}
    sight = seen(pod=pod(containerStatuses=[container]))

    assert secret not in repr(sight)


def test_a_pod_that_was_told_to_stop() -> None:
    going = ready()
    going["metadata"] |= {"deletionTimestamp": stamp(-20), "deletionGracePeriodSeconds": 30}
    sight = seen(replace(WISH, lifecycle=Lifecycle.SUSPENDED), pod=going)

    assert sight.broker(0).stopping
    assert sight.broker(0).stopping_seconds == 10
    assert not sight.available
    assert sight.waits_for == "The engine is stopping."


def test_drift_reads_as_a_closed_entrance_for_which_everything_is_applied_again() -> None:
    sight = seen(pod=ready(), drift="Service gateway is missing")

    assert sight.entrance is False
    assert plan(WISH, sight) == StartEngine(())


def test_drift_is_looked_for_only_where_the_pod_was_started_as_wished() -> None:
    def is_worth_a_look(wish: DesiredCluster, one: dict[str, Any]) -> bool:
        return Observation(wish, scene_of(one), SETTINGS).is_as_wished

    assert is_worth_a_look(WISH, ready())
    assert not is_worth_a_look(WISH, pod())
    assert not is_worth_a_look(replace(WISH, audience="other"), ready())
    # What is not restored yet must not become the template that a pod comes back with.
    assert not is_worth_a_look(RESTORED, ready())


def test_what_does_not_come_up_is_compared_after_a_while_once_it_was_started_as_wished() -> None:
    def is_late(wish: DesiredCluster, one: dict[str, Any]) -> bool:
        return Observation(wish, scene_of(one), SETTINGS).is_late

    assert is_late(WISH, pod(made_ago=60))
    assert not is_late(WISH, pod(made_ago=10)), "a start takes as long"
    assert not is_late(WISH, ready())
    assert not is_late(replace(WISH, audience="other"), pod(made_ago=60))
    assert not is_late(RESTORED, pod(made_ago=60))


def test_a_service_that_is_the_edge_itself_has_ports_of_its_own() -> None:
    scene = scene_of(ready(), service={"spec": {"ports": [{"name": "grpc", "port": 26500, "nodePort": 30111}]}})

    def told(edge: str, scene: Scene = scene) -> str | None:
        endpoint = Observation(WISH, scene, replace(SETTINGS, values={"edge": {"kind": edge}})).report().endpoint
        return endpoint.grpc if endpoint else None

    assert told("none") == told("ingress") == told("tlsRoute") == f"{WISH.host_name}:443"
    assert told("nodePort") == f"{WISH.host_name}:30111"
    assert told("loadBalancer") == f"{WISH.host_name}:26500"
    assert told("nodePort", replace(scene, service=None)) is None


def test_what_a_node_keeps_for_a_rollback_is_deleted_once_it_is_healthy() -> None:
    assert plan(WISH, seen(pod=ready(), keeps_previous=True)) == LetGo()


def test_a_release_that_does_not_come_up_may_be_rolled_back() -> None:
    later = replace(WISH, release=NEXT)
    assert seen(pod=pod(later)).keeps_former
    assert not seen(pod=ready(later)).keeps_former
    assert not seen(pod=pod()).keeps_former


def test_a_suspended_cluster_tells_what_it_was_started_with() -> None:
    sight = seen(RESTORED, stateful_set=workload(0, "1.0.1"))

    assert (sight.running, sight.waits_for) == (False, "")
    assert (sight.broker(0).release, sight.broker(0).has_wished_data) == ("1.0.1", False)
    assert plan(RESTORED, sight) == StartEngine((0,))


def test_a_former_engines_claim_is_not_the_new_engines_data() -> None:
    assert seen(claims=({"metadata": {"name": "data-broker-0"}},)).brokers == ()


@pytest.mark.parametrize(
    ("work", "action"),
    [(Work.ABSENT, RestoreData()), (Work.RUNNING, Wait(StepKind.RESTORE_DATA)), (Work.DONE, StopEngine((0,)))],
)
def test_a_node_serves_until_it_has_fetched_the_backup(work: Work, action: object) -> None:
    sight = seen(RESTORED, pod=ready(), fetch=(work, ""))

    assert sight.available
    assert plan(RESTORED, sight) == action


def test_a_lost_answer_is_no_reason_to_stop_a_serving_node_for_a_restore(tmp_path: Path) -> None:
    with scripted(Reply(503, {"kind": "Status"})) as server:
        door = ProxyDoor(client_of(kubeconfig(tmp_path, server.port)), "ns")
        with pytest.raises(Temporary, match="does not answer"):
            _ask_node(door, RESTORED, scene_of(ready()))
        assert _ask_node(door, RESTORED, scene_of(ended(6, state="running"))).fetch == (Work.DONE, "")


def ended(code: int, wish: DesiredCluster = WISH, state: str = "waiting") -> dict[str, Any]:
    container = {"name": "engine", "state": {state: {}}, "lastState": {"terminated": {"exitCode": code}}}
    return pod(wish, containerStatuses=[container])


def test_a_fetch_that_failed_at_the_start_counts_for_that_data_only() -> None:
    other = replace(WISH, data=DesiredData(1, BackupRef(CLUSTER_ID, 8)))

    assert seen(RESTORED, pod=ended(11, RESTORED)).data is Work.FAILED
    assert seen(RESTORED, pod=ended(11, RESTORED, "running")).data is Work.DONE
    for wish in (WISH, other):
        assert plan(wish, seen(wish, pod=ended(11, RESTORED))) == StopEngine((0,))


def test_damage_is_told_until_the_node_runs_again() -> None:
    sight = seen(pod=ended(6))

    assert sight.damage == DAMAGE
    assert sight.waits_for.endswith("its data is damaged. The region starts it again after a while.")
    assert seen(pod=ended(6, state="running")).damage == ""


@pytest.mark.parametrize(
    ("conditions", "words"),
    [
        ([], "The cluster's namespace is being removed."),
        (
            [{"type": "NamespaceFinalizersRemaining", "status": "True", "message": "somebody.example/x in 1 instance"}],
            "The cluster's namespace cannot be removed yet: somebody.example/x in 1 instance.",
        ),
        (
            [
                {"type": "NamespaceContentRemaining", "status": "True", "message": "pods."},
                {"type": "NamespaceDeletionDiscoveryFailure", "status": "True", "message": "metrics is dead"},
            ],
            "The cluster's namespace cannot be removed yet: metrics is dead.",
        ),
        (
            [{"type": "NamespaceContentRemaining", "status": "False", "message": "all gone"}],
            "The cluster's namespace is being removed.",
        ),
    ],
)
def test_a_namespace_that_stays_says_why(conditions: list[dict[str, Any]], words: str) -> None:
    going = {**namespace(deletionTimestamp=stamp(5)), "status": {"conditions": conditions}}
    wish = replace(WISH, lifecycle=Lifecycle.DELETED)
    sight = seen(wish, namespace=going, stateful_set=None, claims=())

    assert sight.exists
    assert sight.waits_for == words
    assert plan(wish, sight) == RemoveCluster()


def test_small_things() -> None:
    assert sentence("a\n  b") == "a b."
    assert len(sentence("x" * 1000)) == 301
