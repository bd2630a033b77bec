"""The local backend when its worker dies half-way, its folder cannot be written, or its store is silent."""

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
from provisioning.backends.engine.store import BackupStore
from provisioning.backends.local.record import running
from provisioning.errors import RegionUnreachable
from provisioning.spec import STOP_GRACE_SECONDS, BackupRef, DesiredData

# What a stop does to the world outside its process.
EFFECTS = {os.replace, os.pwrite, os.fsync, os.kill, signal.pidfd_send_signal}


def dies_in_a_stop(stage, cluster, moment):
    """Have a worker stop the cluster and die before or after its n-th effect; False when there are fewer."""
    moments, epoch = count(), stage.next_epoch()

    def watch(_frame, event, function):
        if event in {"c_call", "c_return"} and function in EFFECTS and next(moments) == moment:
            os.kill(os.getpid(), signal.SIGKILL)

    def stop():
        sys.setprofile(watch)
        stage.backend.stop(cluster, cluster.nodes, epoch=epoch)

    worker = get_context("fork").Process(target=stop)
    worker.start()
    worker.join()
    assert worker.exitcode in {0, -signal.SIGKILL}
    return bool(worker.exitcode)


def test_a_stop_that_is_killed_anywhere_is_finished_by_the_next_and_reads_as_no_crash(stage):
    cluster = stage.desired()
    folder = stage.folder(cluster)
    for moment in count():
        engine = stage.start(cluster).identity
        if not dies_in_a_stop(stage, cluster, moment):
            break
        stage.backend.stop(cluster, cluster.nodes, epoch=stage.next_epoch())
        # An engine that was noted as stopping and never told is ended by force, when its time is over.
        note = json.loads(folder.stopping.read_text())
        folder.stopping.write_text(json.dumps({**note, "at": note["at"] - STOP_GRACE_SECONDS}))
        stage.backend.stop(cluster, cluster.nodes, epoch=stage.next_epoch())

        assert engine.wait(60)
        assert stage.backend.observe(cluster).last_exit == ""
    assert moment >= 8, "the fence, the card, the note and the signal"


def test_a_region_that_cannot_be_written_is_unreachable_and_its_engine_runs_on(stage):
    cluster = stage.desired()
    stage.start(cluster)
    # No mode keeps root from writing.
    guards = stage.region.guards.rename(stage.region.path / "away")

    with pytest.raises(RegionUnreachable, match="folder cannot be used"):
        stage.backend.stop(cluster, cluster.nodes, epoch=stage.next_epoch())

    guards.rename(stage.region.guards)
    assert running(stage.folder(cluster)) is not None


def test_without_a_store_nothing_is_begun_and_one_that_hangs_is_for_another_turn(stage):
    cluster = stage.desired()
    backup = BackupRef(cluster.cluster_id, 1)
    wished = replace(cluster, backup=backup, data=DesiredData(1, backup))
    for begin in (stage.backend.back_up, stage.backend.restore):
        with pytest.raises(Permanent, match="The region has no backup store"):
            begin(wished, epoch=1)

    with socket.create_server(("127.0.0.1", 0)) as silent:
        store = BackupStore(f"http://127.0.0.1:{silent.getsockname()[1]}", "local", "backups", "key", "secret")
        with pytest.raises(Temporary, match="The backup store does not answer"):
            stage.with_settings(store=store).back_up(wished, epoch=1)
