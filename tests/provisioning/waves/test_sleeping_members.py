"""A member that sleeps during its observation neither holds up its wave nor hides a failure."""

from dataclasses import replace

import pytest

from flowplane_shared.sleep import SleepPhase
from provisioning.domain.sleep import ObservedSleep
from provisioning.models import Cluster
from tests.provisioning.helpers import reconcile_now, reloaded
from tests.provisioning.waves.fleet import Fleet, control, start

pytestmark = pytest.mark.product


class SleepyMember:
    """Makes the in-memory region's first member ready to sleep whenever it is awake."""

    def __init__(self, fleet):
        self._id = fleet.first.pk
        self._phase = SleepPhase.READY
        self._observe = fleet.region.observe
        vars(fleet.region).update(observe=self.observe, sleep=self.sleep, wake=self.wake, can_wake=lambda: True)
        Cluster.objects.filter(pk=self._id).update(sleeps_when_unused=True, is_sleep_confirmed=True)

    def observe(self, desired):
        observed = self._observe(desired)
        if desired.cluster_id != self._id:
            return observed
        return replace(observed, can_sleep=True, sleep=ObservedSleep(self._phase))

    def sleep(self, desired, *, fencing_token):
        self._phase = SleepPhase.ASLEEP
        return True

    def wake(self, desired, *, fencing_token):
        self._phase = SleepPhase.READY


@pytest.fixture
def fleet(region):
    fleet = Fleet(region, 4)
    start()
    control("skip-wave")
    fleet.run(3)
    SleepyMember(fleet)
    return fleet


def test_a_sleeper_is_woken_at_the_end_of_its_observation(fleet):
    reconcile_now(fleet.first, 1)
    assert reloaded(fleet.first).is_asleep

    assert fleet.pass_wave().wave == 2


def test_a_member_with_failed_commands_stays_awake(fleet):
    node = fleet.region.clusters[fleet.first.pk].nodes[0]
    node.figures = replace(node.figures, failed_commands=1)

    reconcile_now(fleet.first, 1)

    assert not reloaded(fleet.first).is_asleep
