"""What follows from a placeholder pod that does not start."""

from datetime import UTC, datetime, timedelta

import pytest

from provisioning.backends.kubernetes.objects.pods import Pod
from provisioning.backends.kubernetes.reservation import (
    Replacement,
    _pod_spec,
    find_refusal,
    judge_scheduling,
    judge_start,
)
from provisioning.errors import NoCapacity, ReleaseUnavailable, ResizeFailed

NOW = datetime(2026, 1, 1, tzinfo=UTC)


def resize_to(mib):
    old, new = (
        {"metadata": {}, "spec": {"containers": [{"name": "engine", "resources": {"requests": {"memory": f"{it}Mi"}}}]}}
        for it in (640, mib)
    )
    return Replacement(Pod(old), {"StatefulSet": {"spec": {"template": new}}})


def judge_waiting(mib, reason, seconds):
    container = {"name": "engine", "state": {"waiting": {"reason": reason}}}
    status = {"startTime": (NOW - timedelta(seconds=seconds)).isoformat(), "containerStatuses": [container]}
    return judge_start(resize_to(mib), [Pod({"metadata": {}, "spec": {"nodeName": "a"}, "status": status})], NOW)


def judge_refused(reason, seconds, uid="1"):
    event = {"involvedObject": {"uid": uid}, "message": f'pods "reservation-0" is forbidden: {reason}'}
    refusal = find_refusal([event], {"metadata": {"uid": "1"}}, own_quota="engine")
    return judge_scheduling(resize_to(768), [], seconds, refusal)


def test_the_wait_for_a_start_is_bounded():
    assert judge_waiting(768, "ContainerCreating", 599)
    assert not judge_waiting(640, "ContainerCreating", 600)
    with pytest.raises(ResizeFailed):
        judge_waiting(768, "ContainerCreating", 600)


def test_a_pull_is_timed_from_the_start_of_its_pod():
    assert judge_waiting(768, "ErrImagePull", 89)
    with pytest.raises(ReleaseUnavailable):
        judge_waiting(768, "ErrImagePull", 90)


@pytest.mark.parametrize(
    "reason",
    [
        "exceeded quota: team, requested: pods=1, used: pods=1, limited: pods=1",
        "exceeded quota: team, requested: limits.cpu=1, used: limits.cpu=1, limited: limits.cpu=1",
        "minimum memory usage per Container is 256Mi, but request is 128Mi",
    ],
)
def test_a_refusal_of_only_the_placeholder_lets_the_change_continue(reason):
    assert not judge_refused(reason, 20)
    assert judge_refused(reason, 20, uid="another")


def test_a_platforms_quota_that_refuses_the_growth_is_named():
    assert judge_refused("exceeded quota: engine, requested: pods=1", 20)
    with pytest.raises(NoCapacity, match="exceeded quota: team"):
        judge_refused("exceeded quota: team, requested: pods=1,requests.memory=128Mi", 300)


@pytest.mark.parametrize("has_liveness_probe", [True, False])
def test_a_placeholder_has_probes_where_the_region_asks_for_them(has_liveness_probe):
    replacement = resize_to(768)
    (engine,) = replacement.template.raw["spec"]["containers"]
    probe = {"httpGet": {"port": "management"}}
    engine |= {"image": "engine", "imagePullPolicy": "Never", "securityContext": {}}
    engine |= {"ports": [{"name": "management"}], "readinessProbe": probe}
    engine["resources"]["limits"] = {}
    if has_liveness_probe:
        engine["livenessProbe"] = probe

    (container,) = _pod_spec(replacement, is_beside=True)["containers"]

    for name in ("livenessProbe", "readinessProbe", "ports"):
        assert container.get(name) == (engine[name] if has_liveness_probe else None)
