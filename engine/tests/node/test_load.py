"""Real nodes measure their load, add it up across nodes and cells, and keep it over a restart."""

import json

import pytest
from tests.languages.bpmn.build import process, script_task, service_task, start
from tests.node.cells.cells import Cells
from tests.node.cluster.nodes import Cluster
from tests.node.process import NodeProcess
from tests.view.client import ViewClient

from tests.waiting import wait_until

QUICK_SAMPLES = """
from flowplane_engine.node.monitoring import load_meter
from flowplane_shared import load
load_meter.SAMPLE_SECONDS = 0.1
load._LATE_JOB_MS = 1000
from flowplane_engine.__main__ import main
main()
"""
COSTLY = process(start(), script_task("add", "=sum(for i in 1..20000 return i * i)", "sum"), process_id="costly")

pytestmark = pytest.mark.product


def read_load(node):
    with ViewClient(node.port) as client:
        return client.request("GET", "load").raise_for_status().json()


def count(node, name="command_count"):
    return sum(period[name] for period in read_load(node)["periods"])


def test_a_node_keeps_its_commands_refusals_and_costliest_process_over_a_restart(tmp_path):
    with NodeProcess(tmp_path / "data", program=("-c", QUICK_SAMPLES)) as node, ViewClient(node.port) as client:
        client.deploy(("a.bpmn", COSTLY), ("b.bpmn", process(start())))
        client.start("costly")
        client.start("process")
        client.request("PATCH", "limits", json={"message_megabytes": 1}).raise_for_status()
        large = {"name": "large", "correlationKey": "1", "timeToLive": 600_000, "variables": {"a": "x" * 2**21}}
        statuses = [client.send("POST", "messages/publication", **large).status_code for _ in range(2)]
        wait_until(lambda: count(node) == 4)
        metrics = node.request("/metrics")[1].decode()

        node.stop()
        node.start()

        assert statuses == [200, 503]
        assert (count(node), count(node, "refusal_count")) == (4, 1)
        assert sum(minute["command_count"] for minute in read_load(node)["minutes"]) == 4
        assert read_load(node)["processes"][0]["process_id"] == "costly"
        assert "flowplane_engine_command_seconds_count 4.0" in metrics
        assert "flowplane_engine_sync_seconds_count 0.0" not in metrics


def test_the_figures_of_the_previous_release_are_kept(tmp_path):
    with NodeProcess(tmp_path / "data", program=("-c", QUICK_SAMPLES)) as node, ViewClient(node.port) as client:
        client.send("POST", "messages/publication", name="note")
        wait_until(lambda: count(node) == 1)
        node.stop()
        (file,) = tmp_path.rglob("load.json")
        saved = json.loads(file.read_text())
        load = {name: saved["load"][name] for name in ("recent", "periods", "costs", "process_id", "job_type")}
        waits = {partition: {"now": 5, "marks": [], "queued_since": {}} for partition in saved["job_waits"]}
        file.write_text(json.dumps({"load": load, "job_waits": waits}))

        node.start()

        assert count(node) == 1


def test_a_node_without_a_view_does_not_claim_that_workers_are_missing(tmp_path):
    with NodeProcess(tmp_path / "data", program=("-c", QUICK_SAMPLES)) as node, ViewClient(node.port) as client:
        client.deploy(process(start(), service_task("pay")))
        client.start()

        wait_until(lambda: read_load(node)["recent"]["job_wait_ms"] > 1500)

        assert "No worker has asked" not in read_load(node)["explanation"]


def test_a_job_below_its_limit_waits_for_a_worker_also_over_a_restart(tmp_path):
    node = NodeProcess(tmp_path / "data", "--view", "yes", program=("-c", QUICK_SAMPLES))
    with node, ViewClient(node.port) as client:
        for job_type in ("full", "free"):
            client.deploy(process(start(), service_task(job_type)))
            client.request("POST", "job-limits", json={"type": job_type, "concurrent_jobs": 1}).raise_for_status()
            client.start()
            client.start()
        wait_until(lambda: node.take_jobs("full"))
        wait_until(lambda: "No worker has asked for the job type “free”" in read_load(node)["explanation"])
        assert read_load(node)["recent"]["job_wait_ms"] == 0
        client.request("POST", "job-limits", json={"type": "free", "concurrent_jobs": 2}).raise_for_status()
        activation = {"type": "free", "worker": "w", "timeout": 600_000, "maxJobsToActivate": 1}
        client.send("POST", "jobs/activation", **activation).raise_for_status()
        wait_until(lambda: read_load(node)["recent"]["job_wait_ms"] > 3000)

        node.stop()
        node.start()

        assert wait_until(lambda: read_load(node)["recent"]["job_wait_ms"]) > 3000
        wait_until(lambda: node.take_jobs("free"))
        wait_until(lambda: not read_load(node)["recent"]["job_wait_ms"])


@pytest.mark.parametrize("kind", [Cluster, Cells])
def test_each_node_reports_all_nodes_and_names_a_missing_one(tmp_path, kind):
    with kind(tmp_path, partitions=1, program=("-c", QUICK_SAMPLES)) as cluster:
        nodes = list(cluster.nodes.values())
        for node in nodes:
            with ViewClient(node.port) as client:
                client.send("POST", "messages/publication", name="note")
        wait_until(lambda: all(count(node) == len(nodes) for node in nodes))

        nodes[1].kill()

        wait_until(lambda: read_load(nodes[0])["missing_nodes"] == [1])
