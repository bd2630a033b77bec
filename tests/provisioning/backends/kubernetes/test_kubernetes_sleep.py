"""When a StatefulSet counts as asleep, for the control plane and for the waker."""

from dataclasses import replace
from datetime import UTC, datetime
from uuid import uuid4

import pytest

from provisioning.backends.kubernetes.objects.names import SLEPT_WITH_WEBHOOKS, WAKE_AT
from provisioning.backends.kubernetes.objects.pods import Pod
from provisioning.backends.kubernetes.observation import Observation, ObservedObjects
from provisioning.backends.kubernetes.sleep import find_phase
from provisioning.backends.kubernetes.waker.engines import EngineState
from provisioning.backends.kubernetes.waker.metrics import find_peak_mib
from provisioning.backends.kubernetes.workload import Workload
from provisioning.domain.enums import StepKind
from provisioning.domain.spec import DesiredCluster, Lifecycle
from provisioning.planner import StopEngine, Wait, next_action
from tests.provisioning.backends import kubernetes_objects as single
from tests.provisioning.backends.kubernetes_harness import FIRST, SMALL

NOW = datetime.fromtimestamp(1000, UTC)
RUNNING = DesiredCluster(uuid4(), 1, Lifecycle.RUNNING, FIRST, SMALL, "audience", "host")


def workload(replicas, wake_at="2000", *, pod_since=None, seen_generation=2):
    stateful_set = {
        "metadata": {"generation": 2, "resourceVersion": "7", "annotations": {WAKE_AT: wake_at}},
        "spec": {"replicas": replicas, "template": {}},
        "status": {"observedGeneration": seen_generation},
    }
    pods = {}
    if pod_since:
        pods[0] = Pod({"metadata": {"creationTimestamp": datetime.fromtimestamp(pod_since, UTC).isoformat()}})
    return Workload(stateful_set, pods, claims=({"metadata": {"name": "data-engine-0"}},))


CASES = {
    "asleep": (workload(0), "asleep"),
    "just scaled": (workload(1, seen_generation=1), "waking"),
    "starting": (workload(1, pod_since=990), "waking"),
    "not woken in time": (workload(0, "900"), None),
    "no room for its pod": (workload(1, pod_since=900), None),
    "its pod is refused": (workload(1), None),
    "its volume is gone": (replace(workload(0), claims=()), None),
}


@pytest.mark.parametrize("name", CASES)
def test_only_a_timely_wake_counts_as_sleep(name):
    found, phase = CASES[name]

    assert find_phase(RUNNING, found, NOW) == phase


@pytest.mark.parametrize("name", CASES)
def test_a_suspension_sees_whatever_can_still_wake(name):
    assert find_phase(replace(RUNNING, lifecycle=Lifecycle.SUSPENDED), CASES[name][0], NOW) is not None


@pytest.mark.parametrize(
    ("replicas", "seen_generation", "action"),
    [(1, 2, StopEngine((0,), StepKind.STOP_ENGINE)), (0, 1, Wait(StepKind.STOP_ENGINE)), (0, 2, None)],
    ids=["its pod was refused", "the controller has not seen the stop", "stopped"],
)
def test_a_suspension_without_a_pod_ends_only_when_none_can_come(replicas, seen_generation, action):
    suspended = replace(single.DESIRED, lifecycle=Lifecycle.SUSPENDED)
    found = workload(replicas, wake_at="", seen_generation=seen_generation)
    objects = ObservedObjects(single.namespace(), found, now=single.NOW)

    observed = Observation(suspended, objects, single.SETTINGS).report()

    assert next_action(suspended, observed) == action


@pytest.mark.parametrize(("replicas", "text", "wake_at"), [(0, "2000", 2000), (1, "2000", None), (0, "soon", None)])
def test_the_waker_starts_only_from_zero_and_with_a_time(replicas, text, wake_at):
    assert EngineState.of(workload(replicas, text).stateful_set).wake_at == wake_at


def test_the_coming_peak_adds_the_sleepers_that_are_awake_together():
    assert find_peak_mib([(0, 640), (7200, 384), (7500, 384), (20_000, 384)]) == 768


@pytest.mark.parametrize(
    ("reason", "missing_room"),
    [
        ("Insufficient memory", "memory"),
        ("Insufficient cpu", "cpu"),
        ("Too many pods", "pod_slot"),
        ("node(s) exceed max volume count", "disk_slot"),
        ("Insufficient cpu, 1 node(s) exceed max volume count", "disk_slot_beside_room"),
        ("Insufficient memory, 2 node(s) had volume node affinity conflict", "memory"),
        ("node(s) had untolerated taint {gpu: yes}", None),
    ],
)
def test_a_pod_that_finds_only_full_machines_says_what_they_lack(reason, missing_room):
    condition = {"type": "PodScheduled", "status": "False", "message": f"0/3 nodes are available: 3 {reason}."}

    pod = Pod({"status": {"conditions": [condition]}})

    assert pod.missing_room == missing_room
    assert ("The region has no room for it." in pod.explain_obstacle()) is pod.lacks_room is bool(missing_room)


@pytest.mark.parametrize(
    ("wake_at", "age_seconds", "reason", "changes", "lacks_room"),
    [
        ("2000", 61, "Insufficient memory", {}, True),
        ("2000", 59, "Insufficient memory", {}, False),
        ("", 61, "Insufficient memory", {}, False),
        ("2000", 61, "node(s) had untolerated taint", {}, False),
        ("2000", 61, "Insufficient memory", {"size": replace(SMALL, memory_mib=256)}, False),
    ],
    ids=["overdue", "in time", "no wake", "not full", "resized"],
)
def test_an_overdue_wake_on_full_machines_lacks_room(wake_at, age_seconds, reason, changes, lacks_room):
    condition = {"type": "PodScheduled", "status": "False", "message": reason}
    pod = Pod(single.pod(age_seconds=age_seconds, phase="Pending", conditions=[condition]))
    claim = {"metadata": {"name": "data-engine-0"}, "spec": {"resources": {"requests": {"storage": "1Gi"}}}}
    stateful_set = single.workload()
    stateful_set["metadata"]["annotations"][WAKE_AT] = wake_at
    objects = ObservedObjects(single.namespace(), Workload(stateful_set, {0: pod}, (claim,)), now=single.NOW)

    observed = Observation(replace(single.DESIRED, **changes), objects, single.SETTINGS).report()

    assert observed.sleep.lacks_room == lacks_room


@pytest.mark.parametrize(
    ("reason", "changes", "lacks_room"),
    [
        ("exceeded quota: platform, requested: pods=1", {}, True),
        ("exceeded quota: engine, requested: pods=1", {}, False),
        ("violates PodSecurity", {}, False),
        ("exceeded quota: platform, requested: pods=1", {"size": replace(SMALL, memory_mib=256)}, False),
    ],
    ids=["quota", "own quota", "no quota", "resized"],
)
def test_a_wake_that_a_platforms_quota_refuses_lacks_room(reason, changes, lacks_room):
    stateful_set = single.workload()
    stateful_set["metadata"]["annotations"][WAKE_AT] = "2000"
    stateful_set["spec"]["template"] = single.pod()
    warning = {"message": f'pods "engine-0" is forbidden: {reason}'}
    objects = ObservedObjects(single.namespace(), Workload(stateful_set), (warning,), now=single.NOW)

    observed = Observation(replace(single.DESIRED, **changes), objects, single.SETTINGS).report()

    assert observed.sleep.lacks_room == lacks_room


@pytest.mark.parametrize(("annotations", "has_senders"), [({}, False), ({SLEPT_WITH_WEBHOOKS: "true"}, True)])
def test_a_sleeper_may_have_senders_only_if_it_was_allowed_to_sleep_with_them(annotations, has_senders):
    claim = {"metadata": {"name": "data-engine-0"}, "spec": {"resources": {"requests": {"storage": "1Gi"}}}}
    stateful_set = single.workload(replicas=0)
    stateful_set["metadata"]["annotations"] |= {WAKE_AT: str(2**32), **annotations}
    objects = ObservedObjects(single.namespace(), Workload(stateful_set, claims=(claim,)), now=single.NOW)

    observed = Observation(single.DESIRED, objects, single.SETTINGS).report()

    assert observed.sleep.phase == "asleep"
    assert observed.sleep.has_senders is has_senders
