"""A real node names the fault that was planted in it. An overloaded machine is a fault itself, so these run apart."""

import os
import subprocess
import threading

import pytest
from tests.languages.bpmn.build import process, script_task, service_task, start
from tests.node.process import NodeProcess, suspend
from tests.view.client import ViewClient, find_view

from tests.waiting import wait_until

# The node judges 3 s instead of 30.
PROGRAM = """
from flowplane_engine.node.monitoring import load_meter
from flowplane_shared import load
load_meter.SAMPLE_SECONDS, load.RECENT_SECONDS, load._LATE_JOB_MS = 0.5, 3, 2000
from flowplane_engine.__main__ import main
main()
"""
MODELS = {
    "plain": [],
    "costly": [script_task("add", "=sum(for i in 1..20000 return i * i)", "sum")],
    "order": [service_task("ship")],
}

pytestmark = pytest.mark.chaos


@pytest.fixture
def node(tmp_path):
    with NodeProcess(tmp_path / "data", "--view", "yes", program=("-c", PROGRAM)) as node:
        for name, steps in MODELS.items():
            node.deploy(process(start(), *steps, process_id=name))
        yield node


def explain(node, bottleneck, work=lambda: None):
    """Repeat the work until the node finds this bottleneck, and return its sentence."""

    def find():
        for _ in range(20):
            work()
        load = client.request("GET", "load").json()
        return load["recent"]["bottleneck"] == bottleneck and load["explanation"]

    with ViewClient(node.port) as client:
        return wait_until(find)


def test_a_starved_cpu(node):
    with subprocess.Popen(["sh", "-c", "while :; do :; done"]) as rival:
        try:
            for pid in (node.process.pid, rival.pid):
                os.sched_setaffinity(pid, {min(os.sched_getaffinity(0))})
            os.setpriority(os.PRIO_PROCESS, node.process.pid, 19)

            assert "waits for a CPU" in explain(node, "cpu_wait", lambda: node.create(process_id="plain"))
        finally:
            rival.kill()


def test_a_log_that_syncs_slowly(node):
    server = node.log_server()

    def start_slowly():
        suspend(server)
        threading.Timer(0.1, server.resume).start()
        node.create(process_id="plain")

    assert "faster disk" in explain(node, "slow_disk", start_slowly)


def test_a_costly_model(node):
    assert "“costly”" in explain(
        node, "costly_model", lambda: [node.create(process_id=it) for it in ("costly", "plain")]
    )


def test_too_few_workers(node):
    # Jobs for which no worker has ever asked are no bottleneck.
    assert node.take_jobs("ship") == []
    node.create(process_id="order")

    assert "“ship”" in explain(node, "workers")


def test_a_view_that_hangs(node):
    suspend(wait_until(lambda: find_view(node)))
    node.create(process_id="plain")

    assert "history is down" in explain(node, "history_down")
