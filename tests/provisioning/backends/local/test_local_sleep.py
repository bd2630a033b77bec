"""What the local backend makes of a real sleeping node."""

import signal
import socket
from dataclasses import replace
from pathlib import Path

import pytest

from provisioning.backends.engine.access import encode_revocations
from provisioning.backends.engine.node import Node
from provisioning.backends.local import memory_ledger, sleep
from provisioning.backends.local.record import find_running
from provisioning.backends.local.stopping import kill_node
from provisioning.domain.spec import Lifecycle
from provisioning.errors import NoCapacity
from tests.engine_releases import LATER_RELEASE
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
        start_and_sleep(harness, desired, harness.backend)
        yield desired


def start_and_sleep(harness, desired, backend):
    reconcile_fully(harness, desired)
    Node(backend.reach_node(desired.cluster_id, 0)).allow_dozing(1)
    wait_until(lambda: backend.sleep(desired, fencing_token=harness.next_token()))
    pid = find_running(harness.region.cluster(desired.cluster_id).node(0)).process.pid
    wait_until(lambda: "waiter.py" in Path(f"/proc/{pid}/cmdline").read_text())


def knock(harness, desired):
    port = find_running(harness.region.cluster(desired.cluster_id).node(0)).ports.grpc
    socket.create_connection(("127.0.0.1", port)).close()


def is_awake(harness, desired):
    return harness.backend.observe(desired).sleep.phase in ("awake", "dozing", "ready")


def test_a_new_cluster_leaves_room_for_a_share_of_the_sleepers_and_at_least_for_one(harness, sleeper):
    new = harness.desired()
    with new_cluster(harness) as second:
        start_and_sleep(harness, second, harness.backend)

        for percent, free_mib in ((5, 360), (75, 40)):
            backend = harness.with_settings(memory_budget_mib=1000, sleeper_percent=percent)
            with pytest.raises(NoCapacity, match=f"needs 640 MiB and the region has {free_mib} MiB free"):
                backend.start(new, new.node_ids, fencing_token=1)


def test_of_two_sleepers_with_room_for_one_the_other_is_down_until_there_is_room(harness, sleeper, monkeypatch):
    monkeypatch.setattr(memory_ledger, "MAX_WAKE_SECONDS", 1)
    backend = harness.with_settings(memory_budget_mib=SMALL.memory_mib)
    with new_cluster(harness) as second:
        start_and_sleep(harness, second, backend)
        both = sleeper, second

        for desired in both:
            knock(harness, desired)

        wait_until(lambda: any(backend.observe(desired).sleep.lacks_room for desired in both))
        woken, waiting = sorted(both, key=lambda desired: backend.observe(desired).sleep.lacks_room)
        assert not backend.observe(waiting).available
        wait_until(lambda: is_awake(harness, woken))
        # The node is asked directly, so that nothing writes the ledger.
        wait_until(Node(backend.reach_node(woken.cluster_id, 0)).sleep)
        wait_until(lambda: is_awake(harness, waiting))


def test_without_a_budget_a_wake_needs_memory_that_the_machine_has_now(harness, sleeper):
    ledger = harness.region.memory_ledger
    pid = find_running(harness.region.cluster(sleeper.cluster_id).node(0)).process.pid
    ledger.write_text(f"{2**60} 0 1\n0 {pid}:{2**40}")
    knock(harness, sleeper)
    wait_until(lambda: harness.backend.observe(sleeper).sleep.lacks_room)

    harness.with_settings(memory_budget_mib=None).wake(sleeper, fencing_token=harness.next_token())

    wait_until(lambda: is_awake(harness, sleeper))


@pytest.mark.parametrize("way", ["sleep", "stop"])
def test_a_waiting_wake_gets_the_memory_that_another_cluster_frees(harness, sleeper, way):
    backend = harness.with_settings(memory_budget_mib=SMALL.memory_mib)
    with new_cluster(harness) as second:
        start_and_sleep(harness, second, backend)
        knock(harness, second)
        wait_until(lambda: is_awake(harness, second))
        knock(harness, sleeper)

        if way == "sleep":
            wait_until(lambda: backend.sleep(second, fencing_token=harness.next_token()))
        else:
            backend.stop(second, [0], fencing_token=harness.next_token())

        wait_until(lambda: is_awake(harness, sleeper))


def test_a_sleeper_wakes_with_the_revocations_that_were_left_for_it(harness, sleeper):
    harness.backend.leave_revocations(sleeper.cluster_id, encode_revocations([("version-9", 1)]))

    knock(harness, sleeper)

    wait_until(lambda: is_awake(harness, sleeper))
    assert harness.backend.observe(sleeper).node(0).revoked_below_version == 9


def test_a_wake_keeps_the_release_although_another_is_desired(harness, sleeper):
    upgraded = replace(sleeper, release=replace(sleeper.release, version=LATER_RELEASE))

    harness.backend.wake(upgraded, fencing_token=harness.next_token())

    wait_until(lambda: is_awake(harness, upgraded))
    assert harness.backend.observe(upgraded).node(0).release == sleeper.release.version != LATER_RELEASE


def test_a_wake_that_does_not_happen_becomes_an_outage(harness, sleeper, monkeypatch):
    find_running(harness.region.cluster(sleeper.cluster_id).node(0)).process.signal(signal.SIGSTOP)
    harness.backend.wake(sleeper, fencing_token=harness.next_token())
    waking = harness.backend.observe(sleeper)

    monkeypatch.setattr(sleep, "MAX_WAKE_SECONDS", 0)

    assert (waking.available, waking.sleep.phase) == (True, "waking")
    assert not harness.backend.observe(sleeper).available


@pytest.fixture
def crashed(harness, sleeper):
    """A cluster that never sleeps, and whose node was killed."""
    with new_cluster(harness) as desired:
        harness.backend.start(desired, desired.node_ids, fencing_token=harness.next_token())
        kill_node(harness.region.cluster(desired.cluster_id).node(0))
        yield desired


@pytest.fixture
def full_backend(harness, crashed, monkeypatch):
    """A backend with room for one cluster, which has written its ledger after the crash."""
    monkeypatch.setattr(memory_ledger, "MAX_WAKE_SECONDS", 0)
    backend = harness.with_settings(memory_budget_mib=SMALL.memory_mib)
    backend.end_reservation(crashed, fencing_token=harness.next_token())
    return backend


def test_a_wake_gets_a_crashed_clusters_memory_only_after_its_suspension(harness, sleeper, crashed, full_backend):
    knock(harness, sleeper)
    wait_until(lambda: full_backend.observe(sleeper).sleep.lacks_room)
    suspended = replace(crashed, lifecycle=Lifecycle.SUSPENDED)
    assert full_backend.observe(suspended).has_reservation

    full_backend.end_reservation(suspended, fencing_token=harness.next_token())

    wait_until(lambda: is_awake(harness, sleeper))
    with pytest.raises(NoCapacity):
        full_backend.start(crashed, [0], fencing_token=harness.next_token())


def test_a_crashed_cluster_restarts_while_a_wake_waits_for_its_memory(harness, sleeper, crashed, full_backend):
    knock(harness, sleeper)
    wait_until(lambda: full_backend.observe(sleeper).sleep.lacks_room)

    full_backend.start(crashed, [0], fencing_token=harness.next_token())

    assert full_backend.observe(crashed).running
    assert full_backend.observe(sleeper).sleep.lacks_room


def test_after_a_crash_of_both_the_cluster_that_never_sleeps_gets_the_memory(harness, sleeper, crashed, full_backend):
    kill_node(harness.region.cluster(sleeper.cluster_id).node(0))

    with pytest.raises(NoCapacity):
        full_backend.start(replace(sleeper, sleeps_when_unused=True), [0], fencing_token=harness.next_token())
    full_backend.start(crashed, [0], fencing_token=harness.next_token())

    assert full_backend.observe(crashed).running
