"""The settings of cell 1 hold in every cell, and each cell exports its own records."""

import pytest
from tests.node.rest.client import assert_refused
from tests.view.shared_settings.parts import (
    CellClient,
    list_events,
    list_started,
    read_stored,
    restart_cell,
    running_cells,
)

from tests.waiting import wait_until

pytestmark = pytest.mark.faults

MONITOR = {"name": "Orders", "processes": ["process"], "variable_key": "order"}


def test_every_cell_has_a_change_when_it_is_acknowledged(cluster, second):
    node = cluster.nodes[1]
    second.change("PATCH", "retention", completed_days=99)
    assert read_stored(node, "retention")[0]["completed_days"] == 99
    second.change("PUT", "processes/process/performance-settings", target_ms=3_600_000)
    assert read_stored(node, "performance")[0]["target_ms"] == 3_600_000
    second.change("PUT", "processes/process/business-key", variable="order")
    key = second.start_in(2, order="o-17")
    assert second.ask(f"instances/{key}")["business_key"] == "o-17"

    second.change("PUT", "processes/process/business-key", variable="")
    assert read_stored(node, "business_keys") == []
    second.change("POST", "task-columns", columns=["total"])
    wait_until(lambda: read_stored(node, "task_columns"))


def test_an_export_has_each_event_once_and_counts_those_of_all_cells(second, receiver):
    export = second.export_to(receiver, "/all")
    path = f"exports/{export['id']}"
    keys = second.start_in_each()

    wait_until(lambda: set(keys) <= set(list_started(receiver, "/all")))
    wait_until(lambda: second.ask(path)["sent_count"] == len(list_events(receiver, "/all")))
    second.wait_for_state(path, "current")
    events = [event for batch in receiver.verify("/all", export["secret"]) for event in batch]
    assert len({it["id"] for it in events}) == len(events)
    assert len({it["source"] for it in events}) == 1
    paused = second.change("PATCH", path, is_paused=True)
    assert (paused["state"], paused["sent_count"]) == ("paused", len(events))
    second.change("DELETE", path)
    assert second.ask("exports")["items"] == []


def test_a_cell_that_was_down_gets_the_changes_before_it_exports(cluster, first, second, receiver):
    removed, kept = (f"exports/{first.export_to(receiver, path)['id']}" for path in ("/removed", "/kept"))
    first.wait_for_state(removed, "current")
    first.wait_for_state(kept, "current")
    cluster.kill_cell(2)

    assert_refused(first.request("PATCH", "retention", json={"completed_days": 50}), 503, "cell 2 has not confirmed")
    assert_refused(first.request("PATCH", "retention", json={"completed_days": 50}), 503, "cell 2 has not confirmed")
    assert_refused(first.request("DELETE", removed), 503, "cell 2 has not confirmed")
    assert_refused(first.request("POST", f"{kept}/rotate-secret"), 503, "Nothing was changed")
    assert first.wait_for_state(kept, "waiting")["view"]["missing_cells"] == [2]

    cluster.kill_cell(1)
    restart_cell(cluster, 2)
    key = second.start()
    wait_until(lambda: second.request("GET", removed).json().get("lag_ms", 0) > 3000)
    restart_cell(cluster, 1)
    wait_until(lambda: key in list_started(receiver, "/kept"))
    assert key not in list_started(receiver, "/removed")
    assert read_stored(cluster.nodes[1], "retention")[0]["completed_days"] == 50


def test_a_new_cell_begins_with_the_settings_and_joins_the_monitors(tmp_path, receiver):
    with running_cells(tmp_path, cells=1) as cluster, CellClient(cluster.nodes[0].port, retries=True) as client:
        node = cluster.nodes[0]
        client.change("POST", "monitors", **MONITOR)
        assert node.status()["has_monitors"] is True
        client.export_to(receiver, "/events")
        client.change("POST", "exports", kind="traces", destination={"url": receiver.url("/traces")})

        cluster.set_cells(2)
        node.stop()
        cluster.start(0, 1)
        cluster.wait_until_grown()
        assert read_stored(cluster.nodes[1], "exports")

        keys = client.start_in_each()
        assert all("traceparent" in job.customHeaders for job in wait_until(lambda: cluster.poll("pay", node_id=1)))
        assert read_stored(cluster.nodes[1], "first_cell")[0]["name"] == str(node.folder)
        wait_until(lambda: sorted(list_started(receiver, "/events")) == sorted(keys))
        assert node.status()["growth_obstacle"] is None
        key = client.start_in(2, order="17")
        assert key in {it["instance_key"] for it in client.ask("monitors/orders/steps", key="17")["items"]}
        # A gap would keep the earlier cases from being reported.
        assert "gaps" not in client.ask("instances")["view"]


@pytest.mark.chaos
def test_a_standby_in_another_cell_continues_an_export_and_an_erasure(tmp_path, receiver):
    with running_cells(tmp_path, replicas=3) as cluster, CellClient(cluster.nodes[0].port, retries=True) as client:
        client.export_to(receiver, "/events")
        active = cluster.nodes[3].status()["view_node"]
        cluster.kill_machine(active)
        cluster.wait_until_healthy()
        cluster.wait_for_views()
        key = client.start_in(2)
        wait_until(lambda: key in list_started(receiver, "/events"))

        path = "erasures/" + client.change("POST", "erasures", instances=[key], cancel_running=True)["id"]
        client.wait_for_state(path, "erased")
        wait_until(lambda: f"Node {active} is down" in client.request("GET", path).text)
        cluster.start(active)
        # A report can be deleted when all cells have finished, which is minutes before it says `clean`.
        wait_until(lambda: client.request("DELETE", path).is_success, lambda: client.request("GET", path).text, 600)
