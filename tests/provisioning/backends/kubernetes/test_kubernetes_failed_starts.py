"""Which pods are replaced because the region's values have changed since they were created."""

from dataclasses import replace

import pytest

from provisioning.backends.kubernetes.failed_starts import FailedStarts
from provisioning.backends.kubernetes.objects.names import SETTINGS_DIGEST
from provisioning.backends.kubernetes.objects.pods import Pod
from provisioning.backends.kubernetes.observation import Observation, ObservedObjects
from provisioning.backends.kubernetes.workload import Workload
from provisioning.planner import RepairDrift, next_action
from tests.provisioning.backends import kubernetes_objects as single

UNSCHEDULED = [{"type": "PodScheduled", "status": "False", "message": "0/3 nodes are available."}]
SILENT = [{"type": "Ready", "status": "False"}, {"type": "ContainersReady", "status": "True"}]
NO_IMAGE = [{"name": "engine", "state": {"waiting": {"reason": "ImagePullBackOff"}}}]


def running_unready(*, started, unready_since):
    """Return a pod whose process has run, and has not been ready, for these numbers of seconds."""
    conditions = [{"type": "Ready", "status": "False", "lastTransitionTime": single.stamp(unready_since)}]
    containers = [{"name": "engine", "state": {"running": {"startedAt": single.stamp(started)}}}]
    return single.pod(age_seconds=started + 5, conditions=conditions, containerStatuses=containers)


PODS = {
    "never ready": (running_unready(started=130, unready_since=135), True),
    "loading its data": (running_unready(started=100, unready_since=105), False),
    "no longer ready": (running_unready(started=600, unready_since=300), False),
    "unscheduled": (single.pod(age_seconds=1, phase="Pending", conditions=UNSCHEDULED), True),
    "without its image": (single.pod(age_seconds=1, phase="Pending", containerStatuses=NO_IMAGE), True),
    "in a crash loop": (single.exited(1), True),
    "waiting for a mount": (single.pod(age_seconds=60, phase="Pending"), True),
    "starting": (single.pod(age_seconds=5, phase="Pending"), False),
    "running": (single.ready(), False),
    "on a silent machine": (single.pod(conditions=SILENT), False),
}


def is_replaced(pod, settings_digest="earlier", desired=single.DESIRED, **claim):
    annotations = pod["metadata"]["annotations"] | {SETTINGS_DIGEST: settings_digest}
    pods = {0: Pod(pod | {"metadata": pod["metadata"] | {"annotations": annotations}})}
    resources = {"requests": {"storage": "1Gi"}}
    claims = ({"metadata": {"name": "data-engine-0", **claim}, "spec": {"resources": resources}},)
    workload = Workload(single.workload(), pods, claims, read_at=single.NOW)
    objects = ObservedObjects(single.namespace(), workload, now=single.NOW)
    return next_action(desired, Observation(desired, objects, single.SETTINGS).report()) == RepairDrift()


@pytest.mark.parametrize("name", PODS)
def test_only_a_pod_that_has_failed_to_start_with_earlier_values_is_replaced(name):
    pod, expected = PODS[name]

    assert is_replaced(pod) is expected
    assert not is_replaced(pod, single.SETTINGS.start_digest)


def test_a_pod_stays_whose_volume_would_go_with_it():
    has_data = replace(single.DESIRED, requires_data=True)
    pod = PODS["in a crash loop"][0]

    assert is_replaced(pod, desired=has_data)
    assert not is_replaced(pod, desired=has_data, deletionTimestamp=single.stamp(5))


def test_untried_values_replace_a_pod_only_if_its_obstacle_lasts():
    on_trial = replace(single.DESIRED, tried_settings="earlier")

    assert not is_replaced(PODS["unscheduled"][0], desired=on_trial)
    assert is_replaced(single.pod(age_seconds=31, phase="Pending", conditions=UNSCHEDULED), desired=on_trial)


def test_a_slow_start_with_the_tried_values_gets_minutes_before_untried_ones_replace_it():
    on_trial = replace(single.DESIRED, tried_settings="earlier")
    slow = PODS["waiting for a mount"][0]

    assert not is_replaced(slow, desired=on_trial)
    assert is_replaced(slow, "mistyped", desired=on_trial)
    assert is_replaced(single.pod(age_seconds=301, phase="Pending"), desired=on_trial)


def test_a_change_that_the_planner_has_not_begun_does_not_come_with_the_values():
    assert not is_replaced(PODS["unscheduled"][0], desired=replace(single.DESIRED, requested_restarts=1))


@pytest.mark.parametrize(("known_pods", "is_refused"), [(0, True), (1, False)])
def test_a_template_is_renewed_only_if_its_pod_cannot_be_created(known_pods, is_refused):
    stateful_set = single.workload() | {"status": {"replicas": known_pods}}
    stateful_set["spec"]["template"]["metadata"]["annotations"][SETTINGS_DIGEST] = "earlier"

    assert FailedStarts(single.DESIRED, Workload(stateful_set), "present").need_repair is is_refused


def test_a_pod_keeps_its_earlier_values_if_the_present_ones_have_no_machine_in_its_zone():
    pod = PODS["waiting for a mount"][0]

    assert not is_replaced(pod, desired=replace(single.DESIRED, unsuited_settings=single.SETTINGS.start_digest))
    assert is_replaced(pod, desired=replace(single.DESIRED, unsuited_settings="corrected since"))
