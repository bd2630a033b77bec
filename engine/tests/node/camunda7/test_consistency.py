"""On three nodes, a read sees every command that any node has acknowledged, also while a leader dies."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest
from tests.node.camunda7.client import RECEIVE, REVIEW, Api, external, model, typed, values
from tests.node.cluster.nodes import Cluster

pytestmark = pytest.mark.faults

ROUNDS = 100


def run_round(writer, reader, key, after_start):
    """Make ten reads, each on another node than the write before it. A read is repeated only if it gets 503."""
    instance = writer.start("order", key)
    after_start()
    assert reader.ids("process-instance", businessKey=key) == {instance}
    (task,) = reader.fetch("other", "order")
    assert writer.get(f"external-task/{task['id']}")["workerId"] == "ada"
    assert writer.report(task, "complete", variables={"n": typed("Long", 1)}) == 204
    assert reader.get("history/variable-instance", processInstanceId=instance)[0]["type"] == "Long"
    writer.put(f"process-instance/{instance}/variables/n", value=2)
    assert reader.variables(instance)["n"]["value"] == 2
    writer.put(f"process-instance/{instance}/variables/n", value=key)
    reader.post("message", messageName="order", correlationKeys=values(n=key))
    (review,) = writer.ids("task", processInstanceId=instance)
    writer.post(f"task/{review}/claim", userId=key)
    assert reader.ids("task", assignee=key) == {review}
    writer.post(f"task/{review}/unclaim")
    assert reader.get(f"task/{review}")["assignee"] is None
    writer.post(f"task/{review}/complete")
    assert reader.get(f"history/process-instance/{instance}")["state"] == "COMPLETED"


def test_a_thousand_reads_after_writes_are_never_stale(tmp_path):
    with Cluster(tmp_path, "--view", "yes") as cluster, ExitStack() as stack:
        apis = {node_id: stack.enter_context(Api(node.port, retries=True)) for node_id, node in cluster.nodes.items()}
        apis[0].deploy(model("order", external("order"), RECEIVE, REVIEW))
        apis[0].deploy(model("late", external("late")))

        def run_rounds(numbers, after_start=lambda: None):
            for number in numbers:
                nodes = list(apis.values())
                run_round(nodes[number % len(nodes)], nodes[(number + 1) % len(nodes)], f"k{number}", after_start)

        run_rounds(range(ROUNDS // 2))
        cluster.wait_for_views()
        # This node has the active view, and leads a partition.
        victim = cluster.nodes[0].status()["view_node"]
        assert victim in cluster.wait_until_healthy().values()
        del apis[victim]
        first, second = apis.values()
        with ThreadPoolExecutor() as pool:
            polls = [pool.submit(first.fetch, "idle", "late", limit=1, wait_ms=90_000) for _ in range(3)]
            run_rounds([ROUNDS // 2], lambda: cluster.kill_machine(victim))
            cluster.wait_until_healthy()
            late = {second.start("late") for _ in polls}
        tasks = [task for poll in polls for task in poll.result()]
        # A node that is briefly cut off ends its polls, and workers then ask again.
        assert sorted(task["processInstanceId"] for task in tasks + first.fetch("late")) == sorted(late)
        run_rounds(range(ROUNDS // 2 + 1, ROUNDS))
