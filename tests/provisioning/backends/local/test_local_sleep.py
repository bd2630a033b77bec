"""What the local backend makes of a real sleeping node."""

import signal
from dataclasses import replace

import pytest

from provisioning.backends.engine.node import Node
from provisioning.backends.local import sleep
from provisioning.backends.local.record import find_running
from provisioning.backends.local.stopping import kill_node
from provisioning.errors import NoCapacity
from tests.provisioning.backends.conftest import SMALL, local_region
from tests.provisioning.backends.contract_harnesses import LocalEngineHarness, new_cluster, reconcile_fully
from tests.waiting import wait_until

pytestmark = [pytest.mark.product, pytest.mark.engine]


@pytest.fixture
def harness(open_folder, region_ports, settings):
    with local_region(open_folder, region_ports) as local:
        yield LocalEngineHarness(replace(local, releases=settings.ENGINE_RELEASES))


@pytest.fixture
def sleeper(harness):
    with new_cluster(harness) as desired:
        reconcile_fully(harness, desired)
        Node(harness.backend.reach_node(desired.cluster_id, 0)).allow_dozing(1)
        wait_until(lambda: harness.backend.sleep(desired, fencing_token=harness.next_token()))
        yield desired


def test_a_sleeper_reserves_a_twentieth_of_its_memory(harness, sleeper):
    other = harness.desired()
    backend = harness.with_settings(memory_budget_mib=SMALL.memory_mib)

    with pytest.raises(NoCapacity, match="needs 640 MiB and the region has 608 MiB free"):
        backend.start(other, other.node_ids, fencing_token=1)


def test_a_wake_that_does_not_happen_becomes_an_outage(harness, sleeper, monkeypatch):
    find_running(harness.region.cluster(sleeper.cluster_id).node(0)).process.signal(signal.SIGSTOP)
    harness.backend.wake(sleeper, fencing_token=harness.next_token())
    waking = harness.backend.observe(sleeper)

    monkeypatch.setattr(sleep, "MAX_WAKE_SECONDS", 0)

    assert (waking.available, waking.sleep.phase) == (True, "waking")
    assert not harness.backend.observe(sleeper).available


def test_a_woken_cluster_does_not_keep_a_crashed_one_down(harness, sleeper):
    with new_cluster(harness) as other:
        harness.backend.start(other, other.node_ids, fencing_token=harness.next_token())
        harness.backend.wake(sleeper, fencing_token=harness.next_token())
        kill_node(harness.region.cluster(other.cluster_id).node(0))
        backend = harness.with_settings(memory_budget_mib=SMALL.memory_mib + 32)

        backend.start(other, other.node_ids, fencing_token=harness.next_token())

        assert backend.observe(other).running
