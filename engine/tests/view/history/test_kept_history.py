"""Faults of a real node leave its earlier history, and its status counts what they have cost."""

import sqlite3
from contextlib import closing

import pytest
from tests.languages.bpmn.build import process, service_task, start
from tests.node.damage import crash, flip_record
from tests.node.process import ONE_TASK, ROOT, NodeProcess, run_command
from tests.node.small_disk import mounted
from tests.view.client import ViewClient

from tests.waiting import wait_until

pytestmark = pytest.mark.faults


def complete_jobs(client):
    for job in client.take_jobs("pay"):
        client.post(f"jobs/{job['jobKey']}/completion")


def truncate_log(node, client):
    for _ in range(3):
        client.post("signals/broadcast", signalName="unheard")
        assert node.request("/snapshot", "POST")[0] == 200


def make_history(node, client):
    """Return 20 completed instances, which the log no longer has."""
    client.deploy(ONE_TASK)
    keys = [client.start() for _ in range(20)]
    complete_jobs(client)
    wait_until(lambda: node.status()["view"] == "current" and not node.status()["unviewed_records"])
    truncate_log(node, client)
    return keys


def count_losses(node):
    return {(it["kind"], it["cause"]): it["count"] for it in node.status()["history_losses"] or ()}


def test_a_disk_that_another_file_fills_costs_no_history(tmp_path):
    with mounted(tmp_path, 256) as disk:
        wrapper = [*disk.enter, "env", "-C", ROOT]
        with (
            NodeProcess(disk.path / "data", "--view", "yes", wrapper=wrapper) as node,
            ViewClient(node.port, retries=True) as client,
        ):
            keys = make_history(node, client)
            late = [client.start() for _ in range(3)]
            jobs = client.take_jobs("pay")
            disk.fill(free_megabytes=4)
            wait_until(lambda: node.status()["view"] == "no_space")
            assert client.request("GET", "instances", state="completed").json()["total"] == 20

            disk.fill(free_megabytes=60)
            wait_until(lambda: node.status()["reason"] == "disk_low")
            for job in jobs:
                client.post(f"jobs/{job['jobKey']}/completion")
                assert node.request("/snapshot", "POST")[0] == 200
            disk.free()

            assert client.keys(state="completed", order="asc") == keys + late
            assert "gaps" not in client.ask("overview")["view"]
            assert count_losses(node) == {}


def test_a_record_that_does_not_fit_the_tables_costs_only_a_gap(node, client):
    keys = make_history(node, client)
    client.start()
    client.ask("overview")
    node.stop()
    with closing(sqlite3.connect(node.folder / "view/view.db", isolation_level=None)) as database:
        database.execute("DELETE FROM elements WHERE ended_at IS NULL")
    node.start()

    complete_jobs(client)

    wait_until(lambda: ("records", "damage") in count_losses(node))
    keys.append(client.start())
    complete_jobs(client)
    assert client.keys(state="completed", order="asc") == keys
    assert all(gap["since_at"] for gap in client.ask("overview")["view"]["gaps"])


def test_a_salvage_keeps_the_history_from_before_the_damage(node, client):
    keys = make_history(node, client)
    undone = client.start()
    client.ask("overview")
    lost = client.start(mark="<lost>")
    complete_jobs(client)
    client.deploy(process(start(), service_task("lost")))
    assert undone in client.keys(state="completed")
    crash(node)
    flip_record(node, "lost")
    assert run_command("--data", node.folder, "--salvage").returncode == 0
    node.start()

    assert client.keys(state="active") == [undone]
    complete_jobs(client)
    assert client.keys(state="completed", order="asc") == [*keys, undone, lost]
    wait_until(lambda: count_losses(node).get(("instances", "damage")) == 1)
    client.deploy(process(start(), service_task("new")))
    assert [client.start()] == client.keys(element="new")


def test_a_damaged_file_counts_as_a_loss(node, client):
    make_history(node, client)
    node.stop()
    for file in (node.folder / "view").iterdir():
        file.write_bytes(b"damage" * 1000)
    node.start()

    wait_until(lambda: set(count_losses(node)) == {("records", "damage")})
    assert b'flowplane_engine_history_losses{cause="damage",kind="records"}' in node.request("/metrics")[1]


@pytest.mark.chaos
def test_a_lasting_shortage_ends_with_the_oldest_instances(tmp_path):
    with mounted(tmp_path, 320) as disk:
        wrapper = [*disk.enter, "env", "-C", ROOT]
        with (
            NodeProcess(disk.path / "data", "--view", "yes", wrapper=wrapper) as node,
            ViewClient(node.port, retries=True) as client,
        ):
            client.deploy(ONE_TASK)
            for _ in range(10):
                newest = [client.start(text="x" * 60_000) for _ in range(40)]
                complete_jobs(client)
            wait_until(lambda: node.status()["view"] == "current" and not node.status()["unviewed_records"])
            truncate_log(node, client)

            # The engine's reserve is 128 MB, and the view wants 64 MB more.
            disk.fill(free_megabytes=192 - 14)

            wait_until(lambda: node.status()["disk_free_bytes"] > 191 * 2**20)
            kept = client.ask("instances", state="completed")
            assert kept["total"] > 100
            assert kept["items"][0]["key"] == newest[-1]
            wait_until(lambda: count_losses(node) == {("instances", "disk_shortage"): 400 - kept["total"]})
