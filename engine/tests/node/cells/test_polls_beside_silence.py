"""A poll returns the jobs of the healthy cells while a frozen cell's link is still open."""

import pytest
from tests.node.camunda7.client import Api, external, model
from tests.node.cells.cells import Cells
from tests.node.rest.client import Rest

pytestmark = pytest.mark.faults

LASTING_LINKS = """
from flowplane_engine.__main__ import main
from flowplane_engine.node.cells import other_cells
from flowplane_engine.node.gateway import leaders
other_cells._DEAD_TICKS = leaders._RESPONSE_SECONDS = 10**6
main()
"""


def activate(port):
    with Rest(port) as rest:
        return [job["processInstanceKey"] for job in rest.take_jobs("pay")]


def fetch_and_lock(port):
    with Api(port) as api:
        return [task["processInstanceId"] for task in api.fetch("pay")]


@pytest.mark.parametrize("poll", [activate, fetch_and_lock])
def test_a_poll_does_not_wait_for_a_frozen_cell(tmp_path, poll):
    with Cells(tmp_path, program=("-c", LASTING_LINKS)) as cluster:
        cluster.deploy(model("process", external("pay")))
        key = cluster.create_on(1)

        with cluster.paused(1):
            assert poll(cluster.nodes[0].port) == [str(key)]
