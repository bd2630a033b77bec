"""The local backend with a crashing worker, an unwritable folder or a hanging store."""

import json
import os
import signal
import socket
import sys
from dataclasses import replace
from itertools import count
from multiprocessing import get_context

import pytest

from common.errors import Permanent, Temporary
from common.linux import signal_pidfd
from provisioning.backends.engine.stores.store import BackupStore
from provisioning.backends.local.record import find_running
from provisioning.domain.spec import STOP_GRACE_SECONDS, BackupRef, DesiredData
from provisioning.errors import RegionUnreachable

pytestmark = pytest.mark.faults

# The calls through which a stop has side effects, besides `signal_pidfd`.
EFFECTS = {os.replace, os.pwrite, os.fsync, os.kill}


def is_killed_during_stop(harness, cluster, point):
    """Run a stop and kill the worker before or after its n-th side effect. Return False if there are fewer."""
    points, token = count(), harness.next_token()

    def watch(frame, event, function):
        is_signal = event in {"call", "return"} and frame.f_code is signal_pidfd.__code__
        if (is_signal or (event in {"c_call", "c_return"} and function in EFFECTS)) and next(points) == point:
            os.kill(os.getpid(), signal.SIGKILL)

    def stop():
        sys.setprofile(watch)
        harness.backend.stop(cluster, cluster.node_ids, fencing_token=token)

    worker = get_context("fork").Process(target=stop)
    worker.start()
    worker.join()
    assert worker.exitcode in {0, -signal.SIGKILL}
    return bool(worker.exitcode)


def test_an_interrupted_stop_is_finished_by_the_next_and_reports_no_crash(harness):
    cluster = harness.desired()
    folder = harness.node(cluster)
    for point in count():
        engine = harness.start(cluster).process
        if not is_killed_during_stop(harness, cluster, point):
            break
        harness.backend.stop(cluster, cluster.node_ids, fencing_token=harness.next_token())
        # An engine that was marked as stopping but never signalled is killed after the grace period.
        state = json.loads(folder.stopping.read_text())
        folder.stopping.write_text(json.dumps({**state, "at": state["at"] - STOP_GRACE_SECONDS}))
        harness.backend.stop(cluster, cluster.node_ids, fencing_token=harness.next_token())

        assert engine.wait(60)
        assert harness.backend.observe(cluster).last_exit == ""
    assert point >= 8, "the fence, the manifest, the stopping file and the signal"


def test_an_unwritable_region_is_unreachable_and_its_engine_keeps_running(harness):
    cluster = harness.desired()
    harness.start(cluster)
    # File modes do not stop root from writing, so move the folder.
    locks = harness.region.locks.rename(harness.region.path / "away")

    with pytest.raises(RegionUnreachable, match="folder cannot be used"):
        harness.backend.stop(cluster, cluster.node_ids, fencing_token=harness.next_token())

    locks.rename(harness.region.locks)
    assert find_running(harness.node(cluster)) is not None


def test_a_missing_store_is_a_permanent_error_and_a_hanging_one_is_temporary(harness):
    cluster = harness.desired()
    backup = BackupRef(cluster.cluster_id, 1)
    desired = replace(cluster, backup=backup, data=DesiredData(1, backup))
    for call in (harness.backend.back_up, harness.backend.restore):
        with pytest.raises(Permanent, match="The region has no backup store"):
            call(desired, fencing_token=1)

    with socket.create_server(("127.0.0.1", 0)) as hanging:
        store = BackupStore(f"http://127.0.0.1:{hanging.getsockname()[1]}", "local", "backups", "key", "secret")
        with pytest.raises(Temporary, match="The backup store is not responding"):
            harness.with_settings(store=store).back_up(desired, fencing_token=1)


def test_a_node_that_was_started_without_the_regions_store_is_outdated(harness):
    cluster = harness.desired()
    harness.start(cluster)
    store = BackupStore("http://store.invalid", "local", "backups", "key", "secret")

    assert not harness.backend.observe(cluster).has_outdated_settings
    assert harness.with_settings(store=store).observe(cluster).has_outdated_settings
