"""An application's task list works on the tasks of both cells through one of them."""

import pytest
from flowplane_engine.core.partitioning import partition_of_key
from tests.node.camunda7.client import REVIEW, Api, model, values
from tests.node.cells.cells import Cells

pytestmark = pytest.mark.faults


def test_updates_candidates_and_comments_reach_the_cell_of_their_task_and_outlast_a_restart(tmp_path):
    with (
        Cells(tmp_path, "--view", "yes") as cluster,
        Api(cluster.nodes[0].port, retries=True) as first,
        Api(cluster.nodes[1].port, retries=True) as api,
    ):
        api.deploy(model("order", REVIEW))
        by_cell = {}
        while len(by_cell) < 2:
            for client in (first, api):
                instance = client.start("order", variables=values(total=5))
                (by_cell[partition_of_key(int(instance))],) = api.ids("task", processInstanceId=instance)
        comments = {}
        for cell, task in by_cell.items():
            api.put(f"task/{task}", name=f"In cell {cell}")
            api.post(f"task/{task}/identity-links", groupId=f"group{cell}", type="candidate")
            comments[task] = api.post(f"task/{task}/comment/create", message="Fine")

        cluster.stop_all()
        cluster.start(0, 1)

        inbox = [{"candidateGroups": ["group1"], "name": "In cell 2"}]
        tasks = first.post("task", orQueries=inbox, withTaskVariablesInReturn=True)
        assert {it["name"]: it["variables"]["total"]["value"] for it in tasks} == {"In cell 1": 5, "In cell 2": 5}
        for task, comment in comments.items():
            assert first.get(f"task/{task}/comment/{comment['id']}") == comment
        assert len({comment["id"] for comment in comments.values()}) == 2
