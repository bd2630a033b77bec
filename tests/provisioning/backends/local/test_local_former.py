"""Former engines on this machine: their processes, folders and ports."""

from __future__ import annotations

import json
import os
import shutil
import signal
import sys
from functools import partial
from itertools import count

import pytest

from provisioning.backends.local.stop_all import stop_all
from provisioning.domain.former import FormerEngine
from provisioning.errors import Fenced, NoCapacity, RegionUnreachable
from provisioning.former import local as former
from tests.former_engine import former_cluster
from tests.provisioning.forking import is_killed_during
from tests.waiting import wait_until

pytestmark = pytest.mark.product


@pytest.fixture
def desired(harness):
    return harness.desired()


@pytest.fixture(params=[1, 3], ids=["one node", "three nodes"])
def old(request, harness, desired):
    with former_cluster(
        harness.region.path, desired.cluster_id, harness.settings.ports[5], nodes=request.param
    ) as engine:
        yield engine


def stop(harness, desired):
    return harness.backend.former.stop(desired.cluster_id, fencing_token=harness.next_token())


def test_the_new_engine_inherits_the_port_and_gets_a_separate_folder(harness, desired, old):
    before, engines = old.files(), harness.backend.former
    stop_all(harness.region.path)
    assert engines.observe(desired.cluster_id) == FormerEngine(True, (f"Folder {old.folder}",))
    assert old.is_untouched()

    assert not stop(harness, desired)
    old.wait_for_sigterm()
    old.stop()
    assert stop(harness, desired)
    assert not harness.backend.observe(desired).nodes
    new = harness.start(desired)
    assert new.ports.grpc == old.port
    assert engines.observe(desired.cluster_id) == FormerEngine(False, (f"Folder {old.folder}",), has_successor=True)
    assert old.files() == before

    assert stop(harness, desired)
    assert engines.delete_data(desired.cluster_id, fencing_token=harness.next_token())
    assert engines.observe(desired.cluster_id) == FormerEngine(has_successor=True)
    assert new.is_running()
    assert [found.cluster_id for found in harness.backend.inventory()] == [desired.cluster_id]


def test_processes_with_damaged_records_are_found_and_killed(harness, desired, old, monkeypatch):
    for record in old.folder.rglob("engine.json"):
        record.write_text("{")
    assert harness.backend.former.observe(desired.cluster_id).is_running
    monkeypatch.setattr(former, "STOP_GRACE_SECONDS", 0.0)
    wait_until(lambda: stop(harness, desired))
    assert {process.wait() for process in old.processes} == {-signal.SIGKILL}


def test_a_running_engines_data_is_kept_and_a_stale_stop_is_fenced(harness, desired, old):
    assert not harness.backend.former.delete_data(desired.cluster_id, fencing_token=5)
    with pytest.raises(Fenced):
        harness.backend.former.stop(desired.cluster_id, fencing_token=4)
    assert old.is_untouched()
    assert old.files()


def test_deleting_the_cluster_kills_all_processes(harness, desired, old):
    harness.backend.delete(desired.cluster_id, fencing_token=1)
    assert {process.wait() for process in old.processes} == {-signal.SIGKILL}
    assert not harness.backend.list_resources(desired.cluster_id)


def test_a_lost_new_folder_never_falls_back_to_the_old_one(harness, desired, old):
    before = old.files()
    old.stop()
    stop(harness, desired)
    harness.start(desired)
    stop_all(harness.region.path)
    shutil.rmtree(harness.folder(desired).path)
    with pytest.raises(RegionUnreachable, match="data is missing"):
        harness.start(desired)
    assert old.files() == before


def test_no_disk_is_reserved_for_a_stopped_former_engine(harness, old):
    (old.folder / "ports.json").write_text(json.dumps({"first": old.port, "disk_mib": 2**40}))
    with pytest.raises(NoCapacity):
        harness.start(harness.desired())
    old.stop()
    harness.start(harness.desired())


def test_a_new_cluster_has_no_former_engine(harness, desired):
    record = harness.start(desired)
    assert harness.backend.former.observe(desired.cluster_id) == FormerEngine()
    assert stop(harness, desired)
    assert harness.backend.former.delete_data(desired.cluster_id, fencing_token=harness.next_token())
    assert harness.record(desired) == record
    assert record.is_running()
    assert harness.folder(desired).path.name == str(desired.cluster_id)


def test_the_capacity_check_counts_what_the_stop_will_free(harness, desired, old):
    harness.with_settings(memory_budget_mib=desired.size.memory_mib).check_move(desired)
    with pytest.raises(NoCapacity):
        harness.with_settings(memory_budget_mib=desired.size.memory_mib - 1).check_move(desired)
    assert old.is_untouched()


def retire(harness, desired):
    assert harness.backend.former.stop(desired.cluster_id, fencing_token=1)
    assert harness.backend.former.delete_data(desired.cluster_id, fencing_token=1)


def retire_and_die(harness, desired, point):
    changes = count()

    def die(event, _arguments):
        if event in {"os.mkdir", "os.rename", "os.remove", "os.rmdir", "tempfile.mkstemp"} and next(changes) == point:
            os.kill(os.getpid(), signal.SIGKILL)

    sys.addaudithook(die)
    retire(harness, desired)


def test_the_port_survives_a_kill_before_every_change_on_disk(harness):
    for point in count():
        desired = harness.desired()
        with former_cluster(harness.region.path, desired.cluster_id, harness.settings.ports[5]) as old:
            old.stop()
        if not is_killed_during(partial(retire_and_die, harness, desired, point)):
            break
        retire(harness, desired)
        assert json.loads(harness.folder(desired).ports.read_text())["first"] == old.port
        assert not old.folder.exists()
        assert not harness.region.trash_of(desired.cluster_id)
    assert point > 5
