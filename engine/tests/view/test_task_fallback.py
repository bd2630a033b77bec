"""While the view does not answer, the node scans its open tasks only if that is cheaper than waiting."""

import pytest
from tests.languages.bpmn.build import process, start, user_task
from tests.node.process import NodeProcess
from tests.view.client import ViewClient

# The node gives up on its view at once, unless it has a task, which counts as a great many. A scan is refused.
PROGRAM = """
from flowplane_engine.node.gateway.calls import user_tasks
from flowplane_engine.node.rest import user_task_reads
user_task_reads._VIEW_SECONDS = 0
user_task_reads._WAIT_SECONDS_PER_TASK = 60
user_tasks.MAX_RESPONSE_BYTES = 0
from flowplane_engine.__main__ import main
main()
"""


@pytest.mark.product
def test_many_tasks_make_the_node_wait_for_its_view(tmp_path):
    with (
        NodeProcess(tmp_path / "data", "--view", "yes", program=("-c", PROGRAM)) as node,
        ViewClient(node.port) as client,
    ):
        client.deploy(("a.bpmn", process(start(), user_task("approve", native=True))))
        client.start("process")
        client.ask("instances")

        found = client.post("user-tasks/search")

    assert [it["elementId"] for it in found["items"]] == ["approve"]
