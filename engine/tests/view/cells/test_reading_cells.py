"""The nodes of two cells pass reads, workers and alerts between their views."""

import sqlite3
from base64 import b64decode
from contextlib import closing

import pytest
from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.protocol.history import HISTORY_COPY, ORIGINALS
from tests.languages.bpmn.build import end, process, service_task, start, user_task
from tests.languages.dmn.build import decision, decision_task, decisions, literal
from tests.node.cells.cells import Cells
from tests.node.process import has_unhandled_failure
from tests.node.rest.client import assert_refused
from tests.view.client import ViewClient

pytestmark = pytest.mark.faults


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cells(tmp_path_factory.mktemp("cells"), "--view", "yes", "--alert-delay", "2") as cluster:
        yield cluster
        cluster.stop_all()
        assert not any(has_unhandled_failure(it.errors) for it in cluster.nodes.values()), cluster.errors()


@pytest.fixture
def clients(cluster):
    with ViewClient(cluster.nodes[0].port, retries=True) as first, ViewClient(cluster.nodes[1].port) as second:
        yield first, second


def start_in_both(clients, process_id, **variables):
    """Return the keys of instances in both cells, in the order of the cells."""
    keys = []
    while len({partition_of_key(int(key)) for key in keys}) < 2:
        keys.append(clients[len(keys) % 2].start(process_id, **variables))
    return sorted(keys, key=int)


def test_each_node_shows_the_tasks_files_and_decisions_of_both_cells(clients):
    model = process(start(), decision_task("rate", "rate"), user_task("approve", True), end(), process_id="approval")
    clients[0].deploy(model, ("rate.dmn", decisions(decision("rate", literal("1")))))
    scan = clients[0].upload(b"scan")
    keys = start_in_both(clients, "approval", scan=scan)

    for client in clients:
        tasks = client.ask("tasks")["items"]
        assert sorted(it["instance_key"] for it in tasks) == keys
        for task in tasks:
            assert [it["id"] for it in client.ask(f"tasks/{task['key']}/form")["documents"]] == [scan["documentId"]]
            file = client.ask(f"tasks/{task['key']}/document", id=scan["documentId"])
            assert b64decode(file["content_base64"]) == b"scan"
        assert client.ask("documents/content", id=scan["documentId"])["content_base64"] == file["content_base64"]
        assert client.ask("documents", instance=keys[-1])["total"] == 1
        assert [it["process_id"] for it in client.ask("task-options")["processes"]] == ["approval"]
        latest = client.ask("decision-results")["items"][0]
        assert client.ask(f"decisions/{latest['decision_key']}")["last_evaluated_at"] == latest["evaluated_at"]
    for task in tasks:
        assert clients[0].request("POST", f"tasks/{task['key']}/completion", json={}).status_code == 200
    assert clients[1].ask("processes/approval/performance")["summary"]["completed_count"] == len(keys)


def test_a_lost_cell_is_named_and_keeps_its_alerts_open(cluster, clients):
    first, second = clients

    def list_open_alerts():
        return {it["stall"]["summary"]: it["id"] for it in first.ask("alerts", state="open")["items"]}

    first.deploy(process(start(), service_task("pay"), end()))
    keys = start_in_both(clients, "process")
    (job,) = cluster.wait_until(lambda: [it for it in second.take_jobs("pay") if it["processInstanceKey"] == keys[-1]])
    second.post(f"jobs/{job['jobKey']}/failure", retries=0, errorMessage="Declined")
    alert = cluster.wait_until(lambda: list_open_alerts().get("Declined"))
    cluster.wait_until(lambda: {it.status()["attention"] for it in cluster.nodes.values()} == {alert})
    # Only the second cell ever hears from this worker.
    second.post("jobs/activation", type="ship", worker="far", timeout=1000, maxJobsToActivate=1, requestTimeout=-1)
    history = f"file:{cluster.nodes[0].folder / ORIGINALS[HISTORY_COPY]}?mode=ro"
    with closing(sqlite3.connect(history, uri=True)) as database:
        cluster.wait_until(lambda: database.execute("SELECT 1 FROM workers WHERE name = 'far'").fetchall())

    cluster.kill_cell(2)
    page = first.ask("instances", missing_cells=[2], process="process")
    assert {partition_of_key(int(it["key"])) for it in page["items"]} == {1}
    assert first.ask("overview", missing_cells=[2])["open_count"] == page["total"]
    assert_refused(first.request("GET", f"instances/{keys[-1]}"), 503, "cell 2")
    cluster.wait_until(lambda: list_open_alerts().keys() == {"Declined", "Cell 2 does not answer"})

    cluster.start_cell(2)
    cluster.wait_until(lambda: list_open_alerts() == {"Declined": alert})
    assert sorted(first.keys(process="process")) == keys
