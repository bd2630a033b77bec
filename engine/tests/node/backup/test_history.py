"""The history and the outside events in backups and restore points."""

import shutil
import sqlite3
from contextlib import closing

import pytest
from tests.formats.recorded import LAST_COMMITS, check_out
from tests.node.backup.store import PATIENT_AT_STOP, back_up, note_time, restart
from tests.node.process import ROOT, NodeProcess
from tests.node.small_disk import mounted
from tests.view.client import ViewClient
from tests.view.damage import damage_unread_page
from tests.view.events.sending import event, send
from tests.view.receiver import Receiver
from tests.view.settings import OPTIONS, change, finish_order, list_exported, read_past

from tests.waiting import wait_until

pytestmark = [pytest.mark.product, pytest.mark.timeout(600)]


def add_past(node, client, name):
    key = finish_order(client)
    send(client, event(name))
    assert node.request("/snapshot", "POST")[0] == 200
    return key


def list_losses(node):
    wait_until(lambda: node.status()["view"] == "current")
    return [(loss["kind"], loss["cause"]) for loss in node.status()["history_losses"]]


def count_interventions(client, key):
    return len(client.ask(f"instances/{key}")["interventions"])


def set_variable(client, key, number):
    change(client, "POST", "repairs", action={"type": "set_variables", "variables": {"n": number}}, instances=[key])
    wait_until(lambda: count_interventions(client, key) == number)
    # A running repair's progress reaches the log server once a second, or with the next acknowledged change.
    change(client, "PUT", f"drafts/after-{number}", name="Order", file_type="bpmn", content_base64="PA==")


def test_a_restore_and_its_rollback_each_get_their_history(tmp_path, prefix, monkeypatch):
    monkeypatch.setenv("SSL_CERT_FILE", str((receiver := Receiver(tmp_path)).certificate))
    with receiver, NodeProcess(tmp_path / "data", *OPTIONS, *prefix.options) as node, ViewClient(node.port) as client:
        node.deploy()
        change(client, "POST", "exports", kind="events", destination={"url": receiver.url("/export")})
        oldest, *_ = [add_past(node, client, number) for number in range(3)]
        wait_until(lambda: list_exported(receiver))
        assert back_up(node, 1) == "done"
        finish_order(client)
        repaired = client.start()
        client.post(f"jobs/{client.take_jobs('pay')[0]['jobKey']}/failure", retries=0)
        set_variable(client, repaired, 1)
        send(client, event("in the second segment"))
        backed_up = read_past(client)
        assert (back_up(node, 2), prefix.manifest(2)["archive"]["segments"]) == ("done", 2)
        last = add_past(node, client, "later")
        today = read_past(client)
        set_variable(client, repaired, 2)
        wait_until(lambda: f"{last}-completed" in [it for _, it in list_exported(receiver)])

        restart(node, *OPTIONS, *prefix.restoring(2))
        assert read_past(client) == [backed_up[0], today[1]]
        assert count_interventions(client, repaired) == 1
        new = finish_order(client)
        wait_until(lambda: f"{new}-completed" in [it for _, it in list_exported(receiver)])
        assert len({source for source, it in list_exported(receiver) if it == f"{oldest}-completed"}) == 1

        restart(node, *OPTIONS, *prefix.options, "--data-epoch", "0")
        assert read_past(client) == today

        node.stop()
        shutil.rmtree(node.folder)
        node.options = *OPTIONS, *prefix.restoring(2)
        node.start()
        assert (read_past(client), count_interventions(client, repaired)) == (backed_up, 1)
        assert list_losses(node) == []
        assert "ERROR" not in node.errors


def test_a_time_gets_the_history_and_the_events_up_to_it(tmp_path, prefix):
    options = *OPTIONS, *prefix.options, "--archive-interval", "60"
    with NodeProcess(tmp_path / "data", *options, program=PATIENT_AT_STOP) as node, ViewClient(node.port) as client:
        node.wait_until(prefix.points)
        node.deploy()
        add_past(node, client, "before")
        past, moment = read_past(client), note_time()
        add_past(node, client, "after")
        node.stop()
    with (
        NodeProcess(tmp_path / "empty", *OPTIONS, *prefix.restoring_time(moment)) as node,
        ViewClient(node.port) as client,
    ):
        assert read_past(client) == past


def test_a_damaged_file_that_a_backup_leaves_out_is_a_stall_and_then_a_gap(tmp_path, prefix):
    with NodeProcess(tmp_path / "data", *OPTIONS, *prefix.options) as node, ViewClient(node.port) as client:
        send(client, event("lost"))
        # The node confirms an event once its log has it, which can be before the view has started.
        wait_until(lambda: client.ask("events")["items"])
        node.stop()
        damage_unread_page(node.folder / "events/events.db")
        node.start()
        assert back_up(node) == "done"
        (stall,) = client.ask("stalls")["items"]
        assert "damage in events/events.db" in stall["explanation"]
        node.stop()
        (node.folder / "events").rename(tmp_path / "moved")
        node.start()
        wait_until(lambda: not client.ask("stalls")["items"])
    with NodeProcess(tmp_path / "empty", *OPTIONS, *prefix.restoring(1)) as node, ViewClient(node.port) as client:
        client.ask("events")
        with closing(sqlite3.connect(node.folder / "view/view.db")) as database:
            assert database.execute("SELECT kind, since FROM gaps").fetchall() == [("events", 0)]
        assert list_losses(node) == [("log_ends", "damage")]


def test_a_restore_counts_the_history_that_its_backup_has_left_out(tmp_path, prefix):
    with NodeProcess(tmp_path / "data", *OPTIONS, *prefix.options) as node, ViewClient(node.port) as client:
        node.deploy()
        for number in range(4):
            add_past(node, client, number)
            wait_until(lambda: node.status()["view"] == "current" and not node.status()["unviewed_records"])
        node.stop()
        file = node.folder / "view/view.db"
        shutil.copytree(file.parent, tmp_path / "whole")
        damage_unread_page(file)
        node.start()
        assert back_up(node, 1) == "done"
        node.stop()
        shutil.rmtree(file.parent)
        (tmp_path / "whole").rename(file.parent)
        node.start()
        assert back_up(node, 2) == "done"
    for number, losses in ((1, [("records", "damage")]), (2, [])):
        with NodeProcess(tmp_path / f"copy-{number}", *OPTIONS, *prefix.restoring(number)) as node:
            assert list_losses(node) == losses


@pytest.mark.chaos
@pytest.mark.parametrize("release", ["1.7.0", "1.8.0"])
@pytest.mark.parametrize(("is_damaged", "losses"), [(False, []), (True, [("records", "damage")])])
def test_a_restore_counts_what_the_backup_of_an_earlier_release_lacks(tmp_path, prefix, release, is_damaged, losses):
    program = check_out(LAST_COMMITS[release], tmp_path)
    original = NodeProcess(tmp_path / "data", *OPTIONS, *prefix.options, program=program)
    with original as node, ViewClient(node.port) as client:
        node.deploy()
        for number in range(4):
            add_past(node, client, number)
            wait_until(lambda: node.status()["view"] == "current" and not node.status()["unviewed_records"])
        node.stop()
        if is_damaged:
            damage_unread_page(node.folder / "view/view.db")
        node.start(*program)
        assert back_up(node, 1) == "done"

    with NodeProcess(tmp_path / "copy", *OPTIONS, *prefix.restoring(1)) as copy:
        assert list_losses(copy) == losses


@pytest.mark.chaos
def test_a_backup_without_room_for_a_checkpoint_fails_and_costs_no_history(tmp_path, prefix):
    with mounted(tmp_path, 512) as disk:
        options, wrapper = (*OPTIONS, *prefix.options, "--disk-reserve", "16"), [*disk.enter, "env", "-C", ROOT]
        with NodeProcess(disk.path / "data", *options, wrapper=wrapper) as node, ViewClient(node.port) as client:
            node.deploy()
            finish_order(client)
            for first in range(0, 400, 10):
                send(client, [event(first + it, data="x" * 200_000) for it in range(10)])
            past = read_past(client)
            # The truncation of the event log frees space.
            wait_until(lambda: len(list(disk.contents.glob("data/log/**/events/msgs/*.blk"))) <= 4)
            disk.fill(free_megabytes=100)
            assert back_up(node, 1) == "disk_full"
            assert read_past(client) == past
            disk.free()
            assert back_up(node, 2) == "done"


def test_times_before_and_after_a_growth_are_restored_from_one_chain(tmp_path, prefix):
    options, grown = (
        (*OPTIONS, *prefix.options, "--archive-interval", "60"),
        ("--partitions=3", "--message-partitions=1"),
    )

    def start_everywhere():
        node.wait_until(lambda: node.status()["open_partitions"] == 3)
        return {node.create() for _ in range(3)}

    with NodeProcess(tmp_path / "data", *options, program=PATIENT_AT_STOP) as node, ViewClient(node.port) as client:
        node.wait_until(prefix.points)
        node.deploy()
        finish_order(client)
        early, early_past, before = {node.create()}, read_past(client), note_time()
        restart(node, *options, *grown)
        late, late_past, after = start_everywhere(), read_past(client), note_time()

        restart(node, *OPTIONS, *prefix.restoring_time(after))
        assert len({it["archive"]["chain"] for it in prefix.points()}) == 1
        assert (read_past(client), node.waiting_instances()) == (late_past, early | late)

        restart(node, *OPTIONS, *grown, *prefix.restoring_time(before, 2))
        assert (read_past(client), node.waiting_instances()) == (early_past, early)
        assert all(new > old + 1000 for new, old in zip(sorted(start_everywhere()), sorted(late), strict=True))
        assert "ERROR" not in node.errors
