"""Backups of a real node in a real S3 server, and restores of them."""

import json
import os
import shutil
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import grpc
import psutil
import pytest
from flowplane_engine.node.settings import read_settings
from pyzeebe.proto import gateway_pb2 as pb
from tests.formats.recorded import DECIDING, decide
from tests.languages.dmn.build import DISCOUNT
from tests.node.backup.store import SECRET_KEY, back_up, finish, progress, restart, with_limit
from tests.node.cluster.client import Client
from tests.node.process import PAGING_ALL, NodeProcess
from tests.view.client import ViewClient
from tests.view.events.sending import event, send

pytestmark = pytest.mark.faults


def test_a_backup_under_load_has_all_that_was_acknowledged_before_it_and_no_gap(node, prefix, tmp_path):
    created = [node.create() for _ in range(20)]
    with ThreadPoolExecutor(1) as pool:
        # The load grows until a record falls between the snapshot and the backup's end.
        for number in range(1, 20):
            before = len(created)
            outcome = pool.submit(back_up, node, number)
            while not outcome.done():
                created.append(node.create())
                time.sleep(0.02 / number**2)
            assert outcome.result() == "done"
            manifest = prefix.manifest(number)
            if manifest["position"] > manifest["snapshot_position"]:
                break
    assert manifest["position"] > manifest["snapshot_position"]

    with NodeProcess(tmp_path / "copy", *prefix.restoring(number)) as copy:
        # The deployment is the first record, and each instance a further one.
        assert sorted(copy.waiting_instances()) == created[: manifest["position"] - 1]
        assert copy.instances_started() >= before
        assert not copy.status()["keeps_previous"]


def test_multipart_and_empty_backups_are_restored_and_never_overwritten(prefix, tmp_path):
    with NodeProcess(tmp_path / "data", *prefix.options) as node:
        assert back_up(node, 1) == "done"
        restart(node, *prefix.restoring(1))
        node.deploy()
        before = prefix.manifest(1)
        assert (back_up(node, 1), prefix.manifest(1)) == ("number_taken", before)
        texts = [os.urandom(1_000_000).hex() for _ in range(4)]
        for text in texts:
            node.create({"text": text})
        assert back_up(node, 2) == "done"

        restart(node, *prefix.restoring(2, timeline=2))

        assert [json.loads(job.variables)["text"] for job in node.take_jobs()] == texts


def read_usage(node):
    """Return the timeline, its started instances, and how many of them it has inherited."""
    usage = json.loads(node.request("/usage")[1])
    return usage["epoch"], node.instances_started(), sum(count for _, count in usage["instances_inherited"])


def test_a_restore_runs_once_and_can_be_rolled_back_with_its_usage_until_the_old_data_is_deleted(node, prefix, store):
    early = node.create()
    back_up(node)
    assert prefix.fetch(node, 1) == "done"
    late = node.create()

    with store.frozen():
        restart(node, *prefix.restoring(1))
        restored = {node.create(), node.create()}
        node.kill()
        node.start()
        assert (node.waiting_instances(), read_usage(node)) == ({early, *restored}, (1, 3, 1))

        restart(node, "--data-epoch", "0")
        assert (node.waiting_instances(), read_usage(node)) == ({early, late}, (0, 2, 0))

        restart(node, *prefix.restoring(1))
    assert read_usage(node) == (1, 3, 1)

    # As an earlier release leaves it after a restore of its own.
    (node.folder / "inherited_usage.json").write_text('{"epoch": 7, "counts": []}')
    restart(node, *prefix.restoring(1))
    assert json.loads(node.request("/usage")[1])["instances_inherited"] is None

    assert node.status()["keeps_previous"]
    assert node.request("/previous/delete", "POST")[0] == 200
    assert not node.status()["keeps_previous"]
    assert finish(node, "/restore?epoch=0") == "data_not_kept"
    node.stop()
    node.options = ("--data-epoch", "0")
    assert node.fail_to_start()[0] == 12


def test_a_restore_leaves_the_outside_events_as_they_are(prefix, tmp_path):
    # A node counts every event as new if its view does not answer in time.
    patient = with_limit("flowplane_engine.node.view_host.event_intake", "_FIRST_COUNT_SECONDS", 200)
    with NodeProcess(tmp_path / "data", *prefix.options, program=patient) as node, ViewClient(node.port) as client:
        node.deploy()
        back_up(node)
        assert prefix.fetch(node, 1) == "done"
        restart(node, "--view", "yes")
        client.ask("overview")
        assert send(client, event(1)) == (1, 0)

        restart(node, *prefix.restoring(1), "--view", "yes")

        assert [it["id"] for it in client.ask("events")["items"]] == ["1"]
        assert send(client, event(1)) == (0, 1)


def test_restores_keep_instances_on_disk_and_the_format_of_decisions_and_reuse_no_key(prefix, tmp_path):
    with NodeProcess(tmp_path / "data", *prefix.options, program=PAGING_ALL) as node:
        node.deploy()
        node.deploy(DISCOUNT, DECIDING)
        backed_up, job_keys = {node.create() for _ in range(5)}, []
        back_up(node)
        for timeline in (1, 2):
            later = node.create()
            job_keys += [job.key for job in node.take_jobs() if job.processInstanceKey == later]

            restart(node, *prefix.restoring(1, timeline))

            assert b"flowplane_engine_paged_items 5.0" in node.request("/metrics")[1]
            assert node.waiting_instances() == backed_up

        assert node.create() > job_keys[1] > job_keys[0]
        with pytest.raises(grpc.RpcError) as refusal:
            node.gateway.CompleteJob(pb.CompleteJobRequest(jobKey=job_keys[0]))
        assert refusal.value.code() == grpc.StatusCode.NOT_FOUND
        assert (decide(Client({0: node}), 100), node.status()["format"]) == (10, 3)


def test_a_restore_replaces_damaged_data_and_keeps_its_files(node, prefix):
    waiting = node.create()
    back_up(node)
    node.stop()
    for file in node.folder.rglob("*"):
        if file.is_file():
            file.write_bytes(b"damaged")
    assert node.fail_to_start()[0] == 6

    node.options = prefix.restoring(1)
    node.start()

    assert node.waiting_instances() == {waiting}
    assert (node.folder / "previous" / "1" / "format").read_bytes() == b"damaged"


def test_a_restore_is_not_repeated_for_a_damaged_origin_or_with_require_data_for_a_lost_volume(node, prefix):
    back_up(node)
    restart(node, *prefix.restoring(1), "--require-data", "yes")
    node.stop()

    (node.folder / "origin.json").write_bytes(b"damaged")
    node.options = prefix.restoring(1)
    assert node.fail_to_start()[0] == 6

    shutil.rmtree(node.folder)
    node.options += "--require-data", "yes"
    for _ in range(2):
        status, line = node.fail_to_start()
        assert (status, "is empty" in line) == (6, True)


def test_a_backup_that_cannot_be_used_is_refused_and_changes_nothing(node, prefix):
    waiting = node.create()
    back_up(node)

    assert prefix.fetch(node, 2) == "backup_missing"
    (segment,) = prefix.segments()
    prefix.write(segment, segment.read_bytes()[::-1])
    assert prefix.fetch(node, 1) == "backup_damaged"
    manifest = prefix.manifest(1)
    manifest["archive"]["size"] = 10**18
    prefix.write_manifest(1, manifest)
    assert prefix.fetch(node, 1) == "disk_full"
    prefix.write_manifest(1, {"format": 6})
    assert prefix.fetch(node, 1) == "newer_format"

    assert not node.status()["keeps_previous"]
    node.stop()
    node.options = prefix.restoring(2)
    status, line = node.fail_to_start()
    assert (status, "the store has no such backup" in line) == (11, True)
    node.options = ()
    node.start()
    assert node.waiting_instances() == {waiting}


def test_a_hanging_store_blocks_no_client_and_a_killed_backup_can_be_retried(node, prefix, store):
    with store.frozen():
        node.request("/backup?number=1", "POST")
        uploader = wait_for_transfer(node)
        waiting = node.create()
        assert progress(node, "/backup?number=1") == "running"
        assert SECRET_KEY not in " ".join(uploader.cmdline())
        node.kill()
        node.start()
    assert not uploader.is_running() or uploader.status() == psutil.STATUS_ZOMBIE
    assert progress(node, "/backup?number=1") == "absent"
    assert back_up(node) == "done"

    with store.frozen():
        path = f"/restore?epoch=1&from={prefix.name}/1"
        node.request(path, "POST")
        wait_for_transfer(node).kill()
        node.wait_until(lambda: progress(node, path) == "node_failed")
        node.request(path, "POST")
        wait_for_transfer(node)
        assert node.stop() == 0
    restart(node, *prefix.restoring(1))
    assert node.waiting_instances() == {waiting}


def wait_for_transfer(node):
    found = []

    def find_transfers():
        for child in psutil.Process(node.process.pid).children():
            with suppress(psutil.Error):
                if "flowplane_engine.node.backup.s3" in child.cmdline():
                    found.append(child)
        return found

    node.wait_until(find_transfers)
    return found[0]


def test_missing_unreachable_and_refusing_stores_have_distinct_reasons(prefix, tmp_path, monkeypatch):
    with NodeProcess(tmp_path / "data") as node, socket.socket() as closed:
        assert back_up(node) == "no_store"
        closed.bind(("127.0.0.1", 0))
        restart(node, *prefix.options, "--backup-endpoint", f"http://127.0.0.1:{closed.getsockname()[1]}")
        assert back_up(node) == "store_unreachable"
        monkeypatch.setenv("FLOWPLANE_ENGINE_BACKUP_SECRET_KEY", "another-secret")
        restart(node, *prefix.options)
        assert back_up(node) == "store_refused"

        node.stop()
        node.options = prefix.restoring(1)
        assert node.fail_to_start()[0] == 10
        assert "another-secret" not in node.errors


def test_a_wrong_request_names_its_parameter(node):
    wrong = {
        "/backup": "number",
        "/backup?number=-1": "number",
        "/restore?epoch=1": "from",
        "/restore?epoch=1&from=../1": "from",
        "/restore?epoch=0&from=orders/1": "epoch",
    }
    for path, name in wrong.items():
        status, body = node.request(path, "POST")
        assert (status, json.loads(body)["parameter"]) == (400, name)


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ("--backup-bucket b", "also need --backup-endpoint, --backup-prefix, FLOWPLANE_ENGINE_BACKUP_ACCESS_KEY"),
        ("--backup-endpoint https://me:password@s3.example", "without a path or a user"),
        ("--restore-from orders/1", "must be used together"),
        ("--archive-interval 60", "also need --backup-endpoint, --backup-bucket"),
        ("--archive-interval 1m", "is not a number"),
        ("--data-epoch 1 --restore-from orders@2026-12-24T14:03", "not a time with its zone"),
        ("--data-epoch 1 --restore-from orders@0001-01-01T00:00+05:00", "not a time with its zone"),
        ("--data-epoch 1", "must be used together"),
        ("--data-epoch 1 --restore-from orders", "is not PREFIX/NUMBER"),
    ],
)
def test_a_wrong_setting_is_named(options, words, capsys):
    with pytest.raises(SystemExit, match="2"):
        read_settings(["--data", "data", *options.split()], {})
    stderr = capsys.readouterr().err
    assert words in stderr
    assert "password" not in stderr


PAUSES_BEFORE_ITS_ENDS = """
import asyncio, pathlib
from flowplane_engine.__main__ import main
from flowplane_engine.node.backup import writer
from flowplane_engine.node.backup.attempt import OwnAttempt
pause = pathlib.Path({pause!r})
find_ends = OwnAttempt.find_ends
async def find_ends_later(*arguments, **options):
    if pause.exists():
        pause.write_text("reached")
    while pause.exists():
        await asyncio.sleep(0.05)
    return await find_ends(*arguments, **options)
OwnAttempt.find_ends = find_ends_later
writer._RETRIES = {retries}
main()
"""


def back_up_beside_a_truncation(tmp_path, prefix, *, retries):
    """Truncate the log after the backup's snapshot, as an erasure does. Return the outcome and the node's log."""
    pause = tmp_path / "pause"
    pause.touch()
    program = "-c", PAUSES_BEFORE_ITS_ENDS.format(pause=str(pause), retries=retries)
    with NodeProcess(tmp_path / "data", *prefix.options, program=program) as node, ThreadPoolExecutor(1) as pool:
        node.deploy()
        outcome = pool.submit(back_up, node)
        node.wait_until(pause.read_text)
        for variables in ({"padding": "x" * 100_000}, {}):
            node.create(variables)
            assert node.request("/snapshot", "POST")[0] == 200
        node.wait_until(lambda: node.status()["log_bytes"] < 100_000)
        pause.unlink()
        return outcome.result(), node.errors


def test_a_single_node_repeats_a_backup_whose_log_was_truncated_meanwhile(tmp_path, prefix):
    outcome, _ = back_up_beside_a_truncation(tmp_path, prefix, retries=1)

    assert outcome == "done"
    assert prefix.manifest(1)["position"] == 3


def test_the_log_names_the_cause_of_a_failed_backup(tmp_path, prefix):
    outcome, log = back_up_beside_a_truncation(tmp_path, prefix, retries=0)

    assert outcome == "node_failed"
    assert "backup_broke_off reason=LogDamaged" in log
