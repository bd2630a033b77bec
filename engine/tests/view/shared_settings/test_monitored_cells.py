"""A monitor on running cells."""

import sqlite3
from contextlib import closing

import pytest
from flowplane_engine.protocol.messages import EVENTS_FILE
from tests.view.shared_settings.parts import CellClient, restart_cell, running_cells

from tests.waiting import wait_until

MONITOR = {"name": "Orders", "processes": ["process"], "variable_key": "order"}
CAUGHT_UP = {"is_caught_up": True, "pending_count": 0}


def read_progress(client):
    return client.request("GET", "monitors/orders").json().get("progress", {})


def list_stored_cases(node):
    """Read the view's file, because a request would make it poll."""
    with closing(sqlite3.connect(f"{(node.folder / EVENTS_FILE).as_uri()}?mode=ro", uri=True)) as database:
        return [key for (key,) in database.execute("SELECT key FROM monitor_cases ORDER BY key")]


@pytest.mark.faults
def test_a_monitor_waits_for_a_killed_cell_and_an_erasure_leaves_no_byte(tmp_path):
    with running_cells(tmp_path) as cluster, CellClient(cluster.nodes[0].port, retries=True) as client:
        first = cluster.nodes[0]
        client.change("POST", "monitors", **MONITOR)
        client.start_in(2, order="canary-17")
        client.start_in(2, order="kept")
        wait_until(lambda: list_stored_cases(first) == ["canary-17", "kept"])

        cluster.kill_cell(2)
        wait_until(lambda: read_progress(client).get("awaited_cells") == [2])
        restart_cell(cluster, 2)
        wait_until(lambda: read_progress(client) == CAUGHT_UP)

        path = "erasures/" + client.change("POST", "erasures", business_key="canary-17", cancel_running=True)["id"]
        client.wait_for_state(path, "erased")
        assert [it["key"] for it in client.ask("monitors/orders/cases")["items"]] == ["kept"]
        files = (first.folder / EVENTS_FILE).parent
        wait_until(lambda: not any(b"canary-17" in it.read_bytes() for it in files.glob("events.db*")))


@pytest.mark.chaos
def test_a_standby_has_the_cases_of_other_cells_and_its_polls_keep_no_node_busy(tmp_path):
    with running_cells(tmp_path, replicas=3) as cluster, CellClient(cluster.nodes[3].port, retries=True) as client:
        client.change("POST", "monitors", **MONITOR)
        client.start_in(2, order="17")
        cluster.wait_until(lambda: all(node.status()["is_idle"] for node in cluster.running.values()))
        for node_id in cluster.nodes_of(1):
            wait_until(lambda node_id=node_id: list_stored_cases(cluster.nodes[node_id]) == ["17"])

        cluster.kill_machine(cluster.nodes[0].status()["view_node"])
        cluster.wait_until_healthy()
        client.start_in(2, order="18")

        wait_until(lambda: read_progress(client) == CAUGHT_UP)
        assert {it["key"] for it in client.ask("monitors/orders/cases")["items"]} == {"17", "18"}
