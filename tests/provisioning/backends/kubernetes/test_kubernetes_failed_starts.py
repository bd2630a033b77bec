"""Which pods are replaced because the region's values have changed since they were created."""

from dataclasses import replace

import pytest

from provisioning.backends.kubernetes.objects.names import SETTINGS_DIGEST
from provisioning.backends.kubernetes.objects.pods import Pod
from provisioning.backends.kubernetes.observation import Observation, ObservedObjects
from provisioning.backends.kubernetes.workload import Workload
from provisioning.planner import RepairDrift, next_action
from tests.provisioning.backends import kubernetes_objects as single

UNSCHEDULED = [{"type": "PodScheduled", "status": "False", "message": "0/3 nodes are available."}]
SILENT = [{"type": "Ready", "status": "False"}, {"type": "ContainersReady", "status": "True"}]
NO_IMAGE = [{"name": "engine", "state": {"waiting": {"reason": "ImagePullBackOff"}}}]
PODS = {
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


def test_a_change_that_the_planner_has_not_begun_does_not_come_with_the_values():
    assert not is_replaced(PODS["unscheduled"][0], desired=replace(single.DESIRED, requested_restarts=1))
