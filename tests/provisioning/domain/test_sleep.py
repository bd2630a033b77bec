"""Which clusters can sleep, and what the planner does about it."""

from dataclasses import replace
from uuid import uuid4

import pytest

from flowplane_shared.sleep import SleepPhase
from provisioning.domain.sleep import ObservedSleep, explain_inability
from provisioning.domain.spec import DesiredCluster, DesiredRelease, DesiredSize, Lifecycle, ObservedCluster
from provisioning.planner import SleepAction, plan_sleep

SIZE = DesiredSize(1, 1, 1, 384, 0, 1024)
DESIRED = DesiredCluster(uuid4(), 1, Lifecycle.RUNNING, DesiredRelease("1.9.0"), SIZE, "", "", sleeps_when_unused=True)


@pytest.mark.parametrize(("release", "nodes", "can"), [("1.9.0", 1, True), ("1.8.0", 1, False), ("1.9.0", 3, False)])
def test_sleep_needs_one_node_of_a_recent_release(release, nodes, can):
    assert bool(explain_inability(release, nodes)) != can


@pytest.mark.parametrize(
    ("phase", "desired", "region", "is_needed", "expected"),
    [
        ("off", {}, {}, False, SleepAction.SEND_SETTING),
        ("off", {"sleeps_when_unused": False}, {}, False, None),
        ("ready", {"sleeps_when_unused": False}, {}, False, SleepAction.SEND_SETTING),
        ("dozing", {}, {}, False, None),
        ("ready", {}, {}, False, SleepAction.SLEEP),
        ("ready", {}, {}, True, None),
        ("ready", {}, {"can_sleep": False}, False, None),
        ("ready", {}, {"wakes_slowly": True}, False, None),
        ("ready", {"sleeps_with_webhooks": True}, {"wakes_slowly": True}, False, SleepAction.SLEEP),
        ("closed", {}, {}, False, SleepAction.SLEEP),
        ("asleep", {}, {}, False, None),
        ("asleep", {}, {}, True, SleepAction.WAKE),
        ("asleep", {}, {"can_sleep": False}, False, SleepAction.WAKE),
        ("asleep", {}, {"wakes_slowly": True}, False, SleepAction.WAKE),
        ("asleep", {"sleeps_with_webhooks": True}, {"wakes_slowly": True}, False, None),
        ("asleep", {"lifecycle": Lifecycle.SUSPENDED}, {}, True, None),
    ],
)
def test_the_plan_for_a_cluster_with_webhooks(phase, desired, region, is_needed, expected):
    observed = ObservedCluster(sleep=ObservedSleep(SleepPhase(phase), has_senders=True), can_sleep=True)

    assert plan_sleep(replace(DESIRED, **desired), replace(observed, **region), is_needed=is_needed) is expected
