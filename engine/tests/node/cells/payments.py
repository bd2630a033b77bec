"""Two real cells with orders that wait for a payment until a deadline."""

import pytest
from tests.languages.bpmn.build import boundary, message, process, receive_task, service_task, start, timer
from tests.node.cells.cells import Cells
from tests.node.process import has_unhandled_failure

PAY = process(
    start(),
    receive_task("wait", message("paid", "=order")),
    service_task("shipped", "result"),
    [boundary("late", "wait", timer(date="=date and time(deadline)")), service_task("cancelled", "result")],
)


@pytest.fixture
def cluster(tmp_path):
    with Cells(tmp_path, "--view", "yes") as cluster:
        cluster.deploy(PAY)
        yield cluster
        assert not any(has_unhandled_failure(it.errors) for it in cluster.nodes.values()), cluster.errors()


def start_order(cluster, order, deadline):
    return cluster.create_on(2, {"order": order, "deadline": deadline.isoformat()})


def list_results(cluster, keys):
    jobs = cluster.wait_for_jobs("result", keys)
    return [jobs[key].elementId for key in keys]
