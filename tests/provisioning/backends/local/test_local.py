"""The local backend's handling of processes, files, ports and locks."""

from __future__ import annotations

import errno
import json
import os
import pickle
import shutil
import signal
import socket
import subprocess
import sys
import threading
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from unittest.mock import patch

import pytest
from cryptography import x509

from provisioning.backends.local import starting
from provisioning.backends.local.capacity import DISK_WATERMARK_MIB
from provisioning.backends.local.files import translate_os_errors
from provisioning.backends.local.process import ProcessId, find_holders, process_id_of
from provisioning.backends.local.record import EngineRecord
from provisioning.backends.local.stop_all import stop_all
from provisioning.backends.local.tls import KeyPairFiles
from provisioning.domain.spec import ReleaseState
from provisioning.errors import Fenced, NoCapacity, PortTaken, RegionUnreachable, ReleaseUnavailable
from tests.engine_releases import CURRENT_RELEASE
from tests.provisioning.backends.conftest import SMALL, ignores_termination
from tests.provisioning.backends.contract import await_change, await_observed, follow
from tests.waiting import wait_until

STARTER = """
import os, pickle, signal, sys
from provisioning.backends.local import LocalBackend
settings, desired, token = pickle.load(sys.stdin.buffer)
LocalBackend(settings).start(desired, desired.node_ids, fencing_token=token)
os.kill(os.getpid(), signal.SIGKILL)
"""


def launch_spec(folder, argv, *, fencing_token=5):
    """Return a launch spec that runs a program instead of an engine."""
    record = {
        "digest": "d",
        "release": CURRENT_RELEASE,
        "epoch": fencing_token,
        "ports": 1,
        "memory_mib": 1,
        "starts": 1,
    }
    return {
        "lock": str(folder.node(0).lock),
        "fence": str(folder.fence),
        "record_file": str(folder.node(0).record),
        "record": {**record, "last_exit": ""},
        "user": None,
        "console": str(folder.node(0).console),
        "folder": str(folder.path),
        "argv": argv,
        "env": {},
    }


def launch(spec):
    result = subprocess.run(
        [sys.executable, "-I", "-S", str(starting.LAUNCHER)],
        input=json.dumps(spec),
        capture_output=True,
        text=True,
        check=True,
    )
    return json.loads(result.stdout)


@pytest.fixture
def cluster(harness):
    return harness.desired()


@pytest.fixture
def folder(harness, cluster):
    """A prepared cluster folder whose fencing token is 5."""
    folder = harness.folder(cluster)
    folder.node(0).log.mkdir(parents=True)
    folder.node(0).data.mkdir()
    folder.node(0).data_marker.touch()
    starting.write_manifest(cluster, folder)
    folder.fence.write_text(f"{5:020d}")
    return folder


@pytest.fixture
def sleeper(folder):
    """A sleeping process that was launched in place of an engine."""
    assert launch(launch_spec(folder, ["/bin/sleep", "60"])) == {"outcome": "started"}
    record = EngineRecord.read(folder.node(0))
    yield record
    record.process.signal(signal.SIGKILL)
    record.process.wait(5)


# --- one engine per cluster ---


def test_the_launched_process_is_recorded_and_detached(folder, sleeper):
    status = Path(f"/proc/{sleeper.process.pid}/status").read_text()

    assert sleeper.is_running()
    wait_until(lambda: Path(f"/proc/{sleeper.process.pid}/comm").read_text().strip() == "sleep")
    assert f"PPid:\t{os.getpid()}\n" not in status
    assert os.getsid(sleeper.process.pid) != os.getsid(0)
    assert Path(f"/proc/{sleeper.process.pid}/environ").read_bytes() == b""


def test_a_second_launch_is_blocked_by_the_engine_lock(folder, sleeper):
    assert launch(launch_spec(folder, ["/bin/sleep", "60"])) == {"outcome": "locked"}
    assert EngineRecord.read(folder.node(0)) == sleeper


def test_concurrent_launches_start_one_process(folder):
    outcomes = []
    spec = launch_spec(folder, ["/bin/sleep", "60"])
    threads = [threading.Thread(target=lambda: outcomes.append(launch(spec)["outcome"])) for _ in range(20)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()

    assert sorted(outcomes) == ["locked"] * 19 + ["started"]


def test_a_stale_launch_is_fenced(folder):
    assert launch(launch_spec(folder, ["/bin/sleep", "60"], fencing_token=4)) == {"outcome": "fenced"}
    assert not folder.node(0).record.exists()


def test_a_launcher_that_fails_between_lock_and_exec_leaves_the_lock_free(folder):
    failed = launch(launch_spec(folder, ["/nowhere/engine"]))
    record = EngineRecord.read(folder.node(0))

    assert failed["outcome"] == "failed"
    assert "No such file" in failed["reason"]
    assert not record.is_running()
    assert launch(launch_spec(folder, ["/bin/true"])) == {"outcome": "started"}


def test_a_killed_launcher_releases_the_lock(harness, cluster, folder):
    # The console is a pipe without a reader, so the launcher blocks after writing the record and before exec.
    os.mkfifo(folder.node(0).console)
    stuck = threading.Thread(target=launch, args=[launch_spec(folder, ["/bin/sleep", "60"])])
    stuck.start()
    wait_until(lambda: EngineRecord.read(folder.node(0)) is not None)
    observed = harness.backend.observe(cluster)
    harness.record(cluster).process.signal(signal.SIGKILL)
    stuck.join(10)
    folder.node(0).console.unlink()

    assert observed.running
    assert launch(launch_spec(folder, ["/bin/true"])) == {"outcome": "started"}


def test_a_reused_pid_counts_as_exited_and_is_never_signalled(sleeper):
    current = sleeper.process
    for reused in (
        ProcessId(current.pid, current.start_time - 1, current.boot_id),
        ProcessId(current.pid, current.start_time, "another"),
    ):
        assert not reused.is_alive()
        assert not reused.signal(signal.SIGKILL)
        assert reused.wait(0)
    assert current.is_alive()


def test_a_zombie_counts_as_exited():
    child = subprocess.Popen(["/bin/sleep", "60"])
    process = process_id_of(child.pid)
    assert process.is_alive()

    child.kill()
    assert process.wait(5)
    assert not process.is_alive()
    child.wait()


# --- starting and stopping ---


def test_an_engine_starts_once_stops_and_restarts_at_the_same_address(harness, cluster):
    before = harness.backend.observe(cluster)
    first = harness.start(cluster)
    again = harness.start(cluster)
    running = harness.backend.observe(cluster)
    harness.backend.stop(cluster, cluster.node_ids, fencing_token=harness.next_token())
    stopped = await_observed(harness.backend, cluster, lambda observed: not observed.running)
    second = harness.start(cluster)

    assert not before.exists
    assert first == again
    assert running.release is ReleaseState.READY
    assert running.node(0).digest == cluster.digest
    assert running.endpoint.grpc == f"localhost:{first.ports.grpc}"
    assert running.endpoint.rest == f"https://localhost:{first.ports.grpc}"
    assert stopped.exists
    assert stopped.last_exit == ""
    assert second.process != first.process
    assert (second.ports, second.starts) == (first.ports, 2)


def test_an_engine_outlives_the_process_that_started_it(harness, cluster):
    payload = pickle.dumps((harness.settings, cluster, harness.next_token()))
    starter = subprocess.run([sys.executable, "-c", STARTER], input=payload, check=False)

    assert starter.returncode == -signal.SIGKILL
    assert harness.backend.observe(cluster).running


def test_an_older_fencing_token_is_rejected_even_after_deletion(harness, cluster):
    old, new = harness.next_token(), harness.next_token()
    harness.backend.start(cluster, cluster.node_ids, fencing_token=new)
    for call in (harness.backend.stop, harness.backend.start):
        with pytest.raises(Fenced):
            call(cluster, cluster.node_ids, fencing_token=old)
    harness.backend.delete(cluster.cluster_id, fencing_token=new)

    with pytest.raises(Fenced):
        harness.backend.start(cluster, cluster.node_ids, fencing_token=old)
    assert not harness.backend.observe(cluster).exists


def test_a_missing_release_is_reported_and_nothing_starts(harness, cluster):
    backend = harness.with_settings(releases={})

    observed = backend.observe(cluster)
    with pytest.raises(ReleaseUnavailable, match="is not installed on this machine"):
        backend.start(cluster, cluster.node_ids, fencing_token=1)

    assert observed.release is ReleaseState.FAILED
    assert "FLOWPLANE_ENGINE_RELEASES" in observed.release_detail
    assert not harness.folder(cluster).path.exists()


def test_an_engine_that_ignores_sigterm_is_killed_after_the_grace_period(harness, cluster, folder):
    launch(launch_spec(folder, ["/bin/sh", "-c", "trap '' TERM; while :; do /bin/sleep 1; done"]))
    wait_until(lambda: ignores_termination(harness.record(cluster).process))

    harness.backend.stop(cluster, cluster.node_ids, fencing_token=6)
    after_first = harness.backend.observe(cluster)
    harness.backend.stop(cluster, cluster.node_ids, fencing_token=7)
    after_second = harness.backend.observe(cluster)
    state = json.loads(folder.node(0).stopping.read_text())
    folder.node(0).stopping.write_text(json.dumps({**state, "at": state["at"] - 31}))
    harness.backend.stop(cluster, cluster.node_ids, fencing_token=8)
    killed = await_observed(harness.backend, cluster, lambda observed: not observed.running)

    assert after_first.node(0).stopping
    assert after_second.running
    assert killed.exists
    assert killed.last_exit == ""


@pytest.mark.parametrize(
    ("output", "message"),
    [
        ("flowplane-engine: No room. [disk_full]", "the disk was full."),
        ("flowplane-engine: In use. [address_not_available]", "its port was taken."),
        ("order 4711 of Alice", "its process was killed or crashed."),
    ],
)
def test_exit_reasons_never_quote_engine_output(harness, cluster, folder, output, message):
    assert launch(launch_spec(folder, ["/bin/echo", output])) == {"outcome": "started"}

    observed = await_observed(harness.backend, cluster, lambda observed: not observed.running)

    assert observed.last_exit == f"The engine exited unexpectedly: {message}"


def test_an_unrecorded_engine_is_not_duplicated_and_can_be_deleted(harness, cluster):
    record = harness.start(cluster)
    harness.node(cluster).record.unlink()

    with pytest.raises(RegionUnreachable, match="already running"):
        harness.start(cluster)
    assert len(find_holders(harness.node(cluster).lock)) == 1
    harness.backend.delete(cluster.cluster_id, fencing_token=harness.next_token())
    assert not record.is_running()


def test_an_engine_does_not_start_if_its_folder_is_missing(harness, cluster):
    harness.node(cluster).lock.touch()
    with pytest.raises(RegionUnreachable, match="put the folder back"):
        harness.start(cluster)
    assert not harness.folder(cluster).path.exists()


def test_an_engine_does_not_start_if_its_folder_was_emptied(harness, cluster):
    harness.start(cluster)
    stop_all(harness.region.path)
    shutil.rmtree(harness.node(cluster).data)
    harness.node(cluster).data.mkdir()

    with pytest.raises(RegionUnreachable, match="put the folder back"):
        harness.start(cluster)


def test_the_watch_reports_exits_and_starts(harness, cluster):
    record = harness.start(cluster)
    with follow(harness.backend, cluster.cluster_id, lambda: record.process.signal(signal.SIGKILL)) as changes:
        await_change(changes, cluster.cluster_id, lambda: not record.is_running())
        harness.start(cluster)
        await_change(changes, cluster.cluster_id, lambda: harness.backend.observe(cluster).running)


# --- deletion in any state ---


def test_deletion_works_with_a_damaged_record_and_a_running_engine(harness, cluster, folder, sleeper):
    folder.node(0).record.write_text("{damaged")

    with pytest.raises(RegionUnreachable):
        harness.backend.observe(cluster)
    harness.backend.delete(folder.cluster_id, fencing_token=6)

    assert not sleeper.is_running()
    assert not folder.path.exists()


def test_deletion_spares_processes_that_only_have_the_lock_file_open(harness, folder, sleeper):
    folder.node(0).record.unlink()
    with folder.node(0).lock.open() as file, subprocess.Popen(["/bin/sleep", "60"], stdin=file) as reader:
        holders = find_holders(folder.node(0).lock)
        harness.backend.delete(folder.cluster_id, fencing_token=6)
        reader_status = reader.poll()
        reader.kill()

    assert holders == [sleeper.process]
    assert not sleeper.is_running()
    assert reader_status is None


def test_stopping_and_deleting_leave_a_reused_pid_alone(harness, cluster, folder):
    reused = {**process_id_of(os.getpid()).to_record(), "start_time": 1}
    folder.node(0).record.write_text(json.dumps({**launch_spec(folder, [])["record"], **reused}))

    harness.backend.stop(cluster, cluster.node_ids, fencing_token=6)
    harness.backend.delete(cluster.cluster_id, fencing_token=7)

    assert not folder.path.exists()


def test_deletion_never_follows_a_link_out_of_the_region(harness, folder, tmp_path):
    (tmp_path / "precious").write_text("kept")
    (folder.path / "link").symlink_to(tmp_path)
    other = harness.folder(harness.desired())
    other.path.symlink_to(tmp_path)

    harness.backend.delete(folder.cluster_id, fencing_token=6)
    harness.backend.delete(other.cluster_id, fencing_token=6)

    assert (tmp_path / "precious").read_text() == "kept"
    assert not other.path.is_symlink()
    assert not list(harness.region.trash.iterdir())


def test_an_interrupted_deletion_is_finished_by_the_next_call(harness, cluster, folder):
    folder.path.rename(harness.region.trash / f"{folder.cluster_id}.1")
    before = harness.backend.observe(cluster)

    harness.backend.delete(folder.cluster_id, fencing_token=6)

    assert before.exists
    assert not harness.backend.observe(cluster).exists


# --- capacity ---


def test_reserved_memory_counts_before_it_is_used(harness):
    first, second = harness.desired(), harness.desired()
    backend = harness.with_settings(memory_budget_mib=2 * SMALL.memory_mib - 1)
    backend.start(first, first.node_ids, fencing_token=1)

    with pytest.raises(NoCapacity, match=r"needs 640 MiB and the region has 639 MiB free") as caught:
        backend.start(second, second.node_ids, fencing_token=1)
    assert caught.value.details["resource"] == "memory"
    assert not backend.observe(second).exists
    backend.delete(first.cluster_id, fencing_token=2)
    backend.start(second, second.node_ids, fencing_token=1)
    assert backend.observe(second).running


def test_available_memory_is_the_default_budget(harness):
    cluster = harness.desired(size=replace(SMALL, memory_mib=10**9))
    with pytest.raises(NoCapacity, match="Not enough memory: this engine needs 1000000000 MiB"):
        harness.with_settings(memory_budget_mib=None).start(cluster, cluster.node_ids, fencing_token=1)


def test_a_start_requires_the_engines_disk_plus_the_watermark(harness, monkeypatch):
    usage = shutil.disk_usage(harness.region.engines)
    cluster = harness.desired(size=replace(SMALL, disk_mib=usage.free // 2**20 - DISK_WATERMARK_MIB // 2))

    # Other processes change the free space during the test.
    monkeypatch.setattr(shutil, "disk_usage", lambda _: usage)
    with pytest.raises(NoCapacity, match="Not enough disk space") as caught:
        harness.start(cluster)

    assert caught.value.details["resource"] == "disk"
    assert not harness.backend.observe(cluster).exists


def test_reserved_disk_is_not_reserved_twice(harness, folder):
    damaged = harness.folder(harness.desired())
    damaged.path.mkdir()
    damaged.ports.write_text("{damaged")
    folder.ports.write_text(json.dumps({"first": 1, "disk_mib": 10**9}))
    (folder.node(0).data / "segment").write_bytes(os.urandom(3 * 2**20))
    cluster = harness.desired(size=replace(SMALL, disk_mib=1))
    own = harness.folder(cluster)
    own.path.mkdir()
    own.ports.write_text(json.dumps({"first": harness.settings.ports.start}))

    with pytest.raises(NoCapacity, match="999999997 MiB are reserved for other engines") as caught:
        harness.start(cluster)
    folder.ports.write_text(json.dumps({"first": 1, "disk_mib": 3}))
    harness.start(cluster)

    assert caught.value.details["needed_mib"] == 1 + DISK_WATERMARK_MIB


def test_a_new_cluster_gets_free_ports_and_a_full_range_is_rejected(harness, cluster):
    first = harness.settings.ports.start
    with listener(first + 2):
        with pytest.raises(NoCapacity, match="Not enough ports") as caught:
            harness.with_settings(ports=range(first, first + 9)).start(cluster, [0], fencing_token=1)
        taken = harness.start(cluster)
    other = harness.start(harness.desired())

    assert caught.value.details["resource"] == "ports"
    assert taken.ports.first == first + 5
    assert other.ports.first == first


def test_a_port_taken_by_another_program_is_reported(harness, cluster):
    record = harness.start(cluster)
    record.process.signal(signal.SIGKILL)
    assert record.process.wait(5)

    with listener(record.ports.grpc), pytest.raises(PortTaken, match=f"Port {record.ports.grpc} belongs to this"):
        harness.start(cluster)
    assert harness.start(cluster).ports == record.ports


def listener(port):
    return closing(socket.create_server(("127.0.0.1", port)))


# --- environment, certificates and keys ---


def test_an_engine_inherits_no_environment_and_has_a_private_folder(harness, cluster, monkeypatch):
    monkeypatch.setenv("FLOWPLANE_SECRET_KEY", "do-not-leak")
    # Nodes do get the authorities that this adds to Python's own.
    monkeypatch.delenv("SSL_CERT_FILE", raising=False)
    record, folder = harness.start(cluster), harness.folder(cluster)
    path = Path(f"/proc/{record.process.pid}/environ")
    wait_until(lambda: path.with_name("comm").read_text() == "sleep\n" and bool(path.read_bytes()))
    names = {entry.partition("=")[0] for entry in path.read_text().rstrip("\0").split("\0")}

    # The shell sets the last three.
    assert {name for name in names if not name.startswith("FLOWPLANE_ENGINE_")} <= {"LANG", "PWD", "SHLVL", "_"}
    assert KeyPairFiles(folder.tls).key.stat().st_mode & 0o777 == 0o400
    assert folder.path.stat().st_mode & 0o007 == 0


def test_a_certificate_is_renewed_in_the_last_third_of_its_lifetime(harness, cluster):
    def restarted():
        record = harness.start(cluster)
        record.process.signal(signal.SIGKILL)
        assert record.process.wait(5)
        return x509.load_pem_x509_certificate(KeyPairFiles(harness.folder(cluster).tls).chain.read_bytes())

    first, second = restarted(), restarted()
    with patch("provisioning.backends.engine.tls.datetime") as clock:
        lifetime = first.not_valid_after_utc - first.not_valid_before_utc
        clock.now.return_value = first.not_valid_after_utc.replace(microsecond=0) - lifetime / 4
        third = restarted()

    names = first.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    assert names.get_values_for_type(x509.DNSName) == ["localhost", cluster.host_name]
    assert second == first
    assert third != first


def test_keys_are_world_readable_and_rewritten_only_when_changed(harness):
    keys = harness.region.keys
    harness.backend.publish_keys({"keys": [1]})
    before = keys.stat()
    harness.backend.publish_keys({"keys": [1]})
    same = keys.stat()
    harness.backend.publish_keys({"keys": []})

    assert same.st_ino == before.st_ino
    assert keys.stat().st_ino != before.st_ino
    assert keys.stat().st_mode & 0o777 == 0o644
    assert json.loads(keys.read_text()) == {"keys": []}


# --- inventory and region state ---


def test_the_inventory_finds_processes_without_files_and_folders_without_processes(harness):
    lost, running, removed = harness.desired(), harness.desired(manifest={"name": "orders"}), harness.desired()
    record, _, other = (harness.start(cluster) for cluster in (lost, running, removed))
    shutil.rmtree(harness.folder(lost).path)
    other.process.signal(signal.SIGKILL)
    assert other.process.wait(5)
    harness.folder(removed).path.rename(harness.region.trash / f"{removed.cluster_id}.1")
    gone = harness.folder(harness.desired())
    gone.node(0).lock.touch()

    found = {entry.cluster_id: entry for entry in harness.backend.inventory()}
    resources = harness.backend.list_resources(running.cluster_id)

    assert found.keys() == {lost.cluster_id, running.cluster_id, removed.cluster_id}
    assert any(f"The process {record.process.pid}, " in part for part in found[lost.cluster_id].parts)
    assert found[lost.cluster_id].manifest == {}
    assert found[running.cluster_id].manifest == {
        "name": "orders", "release": CURRENT_RELEASE, "spec_generation": 1, "audience": running.audience,
    }  # fmt: skip
    assert found[running.cluster_id].fencing_token > 0
    assert any("being deleted" in part for part in found[removed.cluster_id].parts)
    assert [resource.split()[0] for resource in resources] == ["Folder", "Ports", "Process"]


def test_the_inventory_tolerates_damaged_state_files(harness):
    damaged, other = harness.desired(), harness.desired()
    for cluster in (damaged, other):
        harness.start(cluster)
    for path in (harness.folder(damaged).manifest, harness.folder(damaged).ports):
        path.write_text("{damaged")

    found = {entry.cluster_id: entry for entry in harness.backend.inventory()}
    assert found.keys() == {damaged.cluster_id, other.cluster_id}
    assert found[damaged.cluster_id].manifest == {}


def test_the_region_record_is_private(harness):
    assert harness.backend.read_region_record() == {}
    harness.backend.write_region_record({"clusters": 3})
    assert harness.region.region_record.stat().st_mode & 0o777 == 0o600
    assert harness.backend.read_region_record() == {"clusters": 3}


def test_a_region_without_its_folder_is_unreachable_and_not_empty(harness, cluster):
    shutil.rmtree(harness.region.engines)
    with pytest.raises(RegionUnreachable, match="Mount its disk"):
        harness.backend.observe(cluster)


@pytest.mark.parametrize(
    ("number", "message"),
    [
        (errno.ENOSPC, "The region's disk cannot be used: No space left on device"),
        (errno.ENOMEM, "System error in the region: Cannot allocate memory"),
    ],
)
def test_os_errors_become_retryable_errors(number, message):
    with pytest.raises(RegionUnreachable, match=message), translate_os_errors():
        raise OSError(number, os.strerror(number))


def test_the_error_for_a_damaged_record_names_the_file(harness, cluster, folder):
    folder.node(0).record.write_text(json.dumps(process_id_of(os.getpid()).to_record()))
    with pytest.raises(RegionUnreachable, match=r"engine\.json"):
        harness.backend.observe(cluster)


# --- stopping a whole region, and unmanaged engines ---


def test_stop_all_needs_no_database_and_reports_no_crashes(harness):
    clusters = [harness.desired(), harness.desired()]
    for cluster in clusters:
        harness.start(cluster)
    home = harness.settings.region_home

    assert [stop_all(home), stop_all(home), stop_all(home / "nowhere")] == [2, 0, 0]
    for cluster in clusters:
        observed = harness.backend.observe(cluster)
        assert not observed.running
        assert observed.last_exit == ""


def test_an_unmanaged_engine_keeps_running_and_keeps_its_reservations(harness, folder):
    """The state files are those of an earlier Flowplane release, which have fewer fields."""
    spec = launch_spec(folder, ["/bin/sleep", "60"])
    spec["record"] = {**spec["record"], "release": "8.5.8", "memory_mib": 9_500}
    folder.manifest.write_text(json.dumps({"name": "old", "release": "8.5.8"}))
    folder.ports.write_text(json.dumps({"first": harness.settings.ports.start}))
    launch(spec)
    record = EngineRecord.read(folder.node(0))
    cluster = harness.desired()

    with pytest.raises(NoCapacity, match="500 MiB free"):
        harness.start(cluster)
    harness.with_settings(memory_budget_mib=20_000).start(cluster, cluster.node_ids, fencing_token=harness.next_token())
    new = harness.record(cluster)
    with follow(harness.backend) as changes:
        reported = {next(changes) for _ in range(2)}
    stopped = stop_all(harness.settings.region_home)

    assert new.ports.first > harness.settings.ports.start
    assert reported == {cluster.cluster_id}
    assert stopped == 1
    assert record.is_running()
    record.process.signal(signal.SIGKILL)
