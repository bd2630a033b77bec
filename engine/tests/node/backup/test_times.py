"""A node archives its log, and can be restored to any time in it."""

import json
import time
from datetime import UTC, datetime, timedelta, timezone
from unittest.mock import ANY

import pytest
from flowplane_engine.node.backup.archiving import find_pause_ms
from flowplane_engine.node.backup.cut import find_position, read_batches
from flowplane_engine.storage.records import RecordWriter
from pyzeebe.proto import gateway_pb2 as pb
from tests.languages.bpmn.build import catch, end, message, process, receive_task, start, timer
from tests.node.backup.store import (
    PATIENT_AT_STOP,
    back_up,
    find_point,
    finish,
    note_time,
    progress,
    restart,
    with_limit,
)
from tests.node.process import NodeProcess
from tests.node.rest.client import SCAN, Rest
from tests.seeds import sample

pytestmark = pytest.mark.faults

OFTEN = ("--archive-interval", "1")
# No restore point comes by itself during a test, but for the first.
RARELY = ("--archive-interval", "1000000000")


@pytest.fixture
def archiving(tmp_path, prefix):
    with NodeProcess(tmp_path / "data", *prefix.options, *OFTEN) as node:
        node.deploy()
        node.wait_until(prefix.points)
        yield node


def instances_at(prefix, moment, folder, *options):
    with NodeProcess(folder / f"copy-{moment.timestamp()}", *prefix.restoring_time(moment), *options) as copy:
        return copy.waiting_instances()


def fetch_time(node, prefix, moment):
    return finish(node, f"/restore?epoch=9&from={prefix.name}@{moment:%Y-%m-%dT%H:%M:%S.%fZ}")


@pytest.mark.parametrize("count", sample(range(1, 5), in_ci=[3]))
def test_every_time_has_exactly_the_commands_before_it_on_all_partitions(tmp_path, prefix, count):
    partitions, history, documents = ("--partitions", "3"), {}, []
    with NodeProcess(tmp_path / "data", *prefix.options, *OFTEN, *partitions) as node, Rest(node.port) as rest:
        node.deploy()
        node.wait_until(prefix.points)
        waiting = set()
        for round_number in range(4):
            waiting |= {node.create() for _ in range(4)}
            node.gateway.CancelProcessInstance(pb.CancelProcessInstanceRequest(processInstanceKey=waiting.pop()))
            documents.append(rest.upload(SCAN))
            history[moment := note_time()] = set(waiting)
            if round_number % 2:
                node.wait_until(lambda moment=moment: find_point(prefix, moment))

    moment, expected = list(history.items())[count - 1]
    in_berlin = moment.astimezone(timezone(timedelta(hours=1)))
    options = *prefix.restoring_time(in_berlin), *partitions
    with NodeProcess(tmp_path / "copy", *options) as copy, Rest(copy.port) as rest:
        assert copy.waiting_instances() == expected
        assert list(map(rest.download, documents)) == [SCAN] * count + [None] * (4 - count)


def test_a_restore_point_counts_what_is_running_and_holds_no_workflow_data(archiving, prefix):
    node = archiving
    node.deploy(
        process(start(), catch("sleep", timer("P1D")), end(), process_id="sleeper"),
        process(start(), receive_task("confirm", message("confirmed", "=order")), end(), process_id="waiter"),
    )
    for process_id in ("process", "process", "process", "sleeper", "sleeper", "waiter"):
        node.create({"order": "canary"}, process_id)
    node.create(process_id="waiter")
    moment = note_time()
    node.wait_until(lambda: find_point(prefix, moment))

    point = find_point(prefix, moment)
    expected = {"instances": 7, "jobs": 3, "timers": 2, "subscriptions": 1, "incidents": 1, "processes": 3}
    assert point["counts"][-1] == {"at": ANY, **expected}
    assert not any(word in json.dumps(prefix.points()) for word in ("canary", "sleeper", "confirmed"))


def test_a_restore_can_be_undone_and_a_time_outside_the_archive_is_refused(tmp_path, prefix):
    with NodeProcess(tmp_path / "data", *prefix.options, *RARELY, program=PATIENT_AT_STOP) as node:
        node.deploy()
        node.wait_until(prefix.points)
        first = node.create()
        early = note_time()
        second = node.create()
        late = note_time()
        node.stop()
        between = note_time()

        restart(node, *prefix.restoring_time(early), *RARELY)
        assert node.waiting_instances() == {first}
        node.wait_until(lambda: find_point(prefix, between))
        for moment in (early - timedelta(days=1), between, datetime.now(UTC) + timedelta(days=1)):
            assert fetch_time(node, prefix, moment) == "time_not_archived"

        restart(node, *prefix.restoring_time(late, timeline=2))
        assert node.waiting_instances() == {first, second}


def test_the_log_waits_for_a_store_that_is_down_through_snapshots_and_a_kill(archiving, prefix, store, tmp_path):
    node, created = archiving, []
    with store.frozen():
        for _ in range(4):
            created.append((node.create(), note_time()))
            node.request("/snapshot", "POST")
        node.kill()
        node.start()
        assert node.status()["unarchived_records"] >= 4
    node.wait_until(lambda: not node.status()["unarchived_records"])

    (first, moment), *_ = created
    assert instances_at(prefix, moment, tmp_path) == {first}
    size = node.status()["log_bytes"]
    node.request("/snapshot", "POST")
    assert node.status()["log_bytes"] < size


def test_a_store_that_refuses_is_reported_and_does_not_fill_the_disk(tmp_path, prefix, monkeypatch):
    monkeypatch.setenv("FLOWPLANE_ENGINE_BACKUP_SECRET_KEY", "another-secret")
    program = with_limit("flowplane_engine.node.partitions.snapshotting", "MAX_UNARCHIVED_BYTES", 100_000)
    with NodeProcess(tmp_path / "data", *prefix.options, *RARELY, program=program) as node:
        node.deploy()
        node.wait_until(lambda: node.status()["archive_failure"] == "store_refused")
        for _ in range(10):
            node.create({"text": "x" * 50_000})
            node.request("/snapshot", "POST")

        assert node.status()["log_bytes"] < 200_000
        assert b"flowplane_engine_archive_failing 1.0" in node.request("/metrics")[1]
        assert node.stop() == 0


def test_a_chain_that_has_outgrown_its_snapshots_is_followed_by_another_without_a_gap(tmp_path, prefix):
    program = with_limit("flowplane_engine.node.backup.writer", "MIN_CHAIN_LOG_BYTES", 10_000)
    with NodeProcess(tmp_path / "data", *prefix.options, *RARELY, program=program) as node:
        node.deploy()
        node.wait_until(prefix.points)
        created = {node.create({"text": "x" * 50_000})}
        back_up(node, 1)
        created.add(node.create())
        moment = note_time()
        node.create()
        back_up(node, 2)
        *_, last_of_old, first_of_new = prefix.points()

        # A backup with a time restores that time.
        prefix.write_manifest(3, find_point(prefix, moment) | {"until": int(moment.timestamp() * 1000)})
        restart(node, *prefix.restoring(3))
        assert node.waiting_instances() == created

    assert last_of_old["archive"]["chain"] != first_of_new["archive"]["chain"]
    assert last_of_old["taken_at"] + 1 == first_of_new["archive"]["since"]
    assert instances_at(prefix, moment, tmp_path) == created


def test_an_idle_node_extends_its_archive_now_and_then_without_a_segment(tmp_path, prefix):
    program = with_limit("flowplane_engine.node.backup.archiving", "IDLE_INTERVALS", 3)
    with NodeProcess(tmp_path / "data", *prefix.options, *OFTEN, program=program) as node:
        node.wait_until(lambda: len(prefix.points()) >= 3)

    *_, previous, last = prefix.points()
    assert last["taken_at"] - previous["taken_at"] >= 3000
    assert len(prefix.segments()) == 1


def test_a_command_from_while_a_restore_point_is_written_gets_a_later_one(tmp_path, prefix):
    slow_and_rare = (
        "import flowplane_engine.node.backup.archiving as it; it._SETTLE_SECONDS = 3; it.IDLE_INTERVALS = 9999\n"
        "from flowplane_engine.__main__ import main; main()"
    )
    with NodeProcess(tmp_path / "data", *prefix.options, *OFTEN, program=("-c", slow_and_rare)) as node:
        node.deploy()
        moment = note_time()

        node.wait_until(lambda: find_point(prefix, moment))


def test_a_restore_point_that_has_waited_for_a_new_chain_does_not_hide_the_time_before(archiving, prefix, store):
    node = archiving
    node.wait_until(lambda: not node.status()["unarchived_records"])
    segment = prefix.segments()[0]
    prefix.write(segment, segment.read_bytes()[:-1] + b"!")
    with store.frozen():
        node.request("/backup?number=1", "POST")
        node.create()
        time.sleep(2)
    node.wait_until(lambda: progress(node, "/backup?number=1") == "done")
    node.create()
    moment = note_time()
    node.wait_until(lambda: find_point(prefix, moment))

    assert all(point["archive"]["since"] <= point["taken_at"] for point in prefix.points())
    assert find_point(prefix, moment)["archive"]["chain"] == prefix.manifest(1)["archive"]["chain"]


def test_a_batch_from_a_clock_that_was_ahead_does_not_end_a_restore():
    writer = RecordWriter(1)
    records = [record for time_ms in (100, 9000, 200, 300) for record in writer.split(time_ms, [])]

    positions = [find_position(read_batches(records, 10), time_ms) for time_ms in (99, 100, 250, 300)]

    assert positions == [0, 11, 13, 14]


@pytest.mark.parametrize("upload_ms", [1000, 10_000, 30_000])
def test_a_restore_point_begins_early_enough_for_its_upload(upload_ms):
    assert 30_000 <= find_pause_ms(60_000, upload_ms) <= 60_000 - upload_ms
