"""While a cell is down, the others serve their instances, and nothing is lost when it returns."""

import json

import grpc
import pytest
from flowplane_engine.core.partitioning import partition_of_key
from pyzeebe.proto import gateway_pb2 as pb
from tests.core.partitions import key_at
from tests.languages.bpmn.build import end, message, process, receive_task, service_task, start
from tests.node.cells.cells import Cells
from tests.node.damage import crash, cut_in_record
from tests.node.process import has_unhandled_failure, run_command
from tests.node.rest.client import Rest, assert_refused
from tests.view.client import ViewClient

pytestmark = pytest.mark.faults

RECEIVE = process(start(), receive_task("wait", message("paid", "=order")), service_task("pay"), end())
SMALL_OUTBOXES = """
from flowplane_engine.__main__ import main
from flowplane_engine.node.exchange import sending
sending.MAX_PENDING = 10
main()
"""


@pytest.fixture
def cluster(tmp_path):
    with Cells(tmp_path, program=("-c", SMALL_OUTBOXES)) as cluster:
        cluster.deploy(RECEIVE)
        yield cluster
        assert not any(has_unhandled_failure(it.errors) for it in cluster.nodes.values()), cluster.errors()


def start_orders(cluster, numbers, *, on, home, mark=""):
    """Start orders on one partition that wait for messages of another, and return their correlation keys."""
    orders = {}
    for number in numbers:
        order = key_at(home, cluster.partitions, number)
        orders[cluster.create_on(on, {"order": order, "mark": f"<{mark}>"})] = order
    return orders


def pay(cluster, orders):
    """Publish messages that are not kept, so each needs its subscription to be there."""
    for order in orders.values():
        request = pb.PublishMessageRequest(name="paid", correlationKey=order, variables=json.dumps({"paid": order}))
        cluster.call("PublishMessage", request)


def list_paid(cluster, orders):
    return {key: json.loads(job.variables)["paid"] for key, job in cluster.wait_for_jobs("pay", orders).items()}


@pytest.mark.parametrize(("lost", "left"), [(1, 2), (2, 1)])
def test_requests_wait_for_a_lost_cell_in_both_directions(cluster, lost, left):
    in_lost_cell = start_orders(cluster, range(3), on=lost, home=left)
    cluster.kill_cell(lost)

    pay(cluster, in_lost_cell)
    waiting = start_orders(cluster, range(3), on=left, home=lost)
    own = start_orders(cluster, [3], on=left, home=left)
    pay(cluster, own)
    assert [(job.processInstanceKey, cluster.complete(job)) for job in cluster.poll("pay")] == [(*own, True)]
    assert {partition_of_key(cluster.create({"order": key_at(left, 2, 9)})) for _ in range(4)} == {left}

    # The first message arrives as soon as the cell listens, and so before its links are open.
    cluster.launch(lost - 1)
    pay(cluster.cell(lost), waiting)
    assert list_paid(cluster, in_lost_cell | waiting) == in_lost_cell | waiting


def test_a_call_for_an_instance_in_a_lost_cell_names_that_cell(cluster):
    (key,) = start_orders(cluster, [0], on=2, home=2)
    cluster.kill_cell(2)

    with Rest(cluster.nodes[0].port) as rest:
        assert_refused(rest.send("POST", f"process-instances/{key}/cancellation"), 503, "in cell 2 has no leader")


def test_a_message_outlasts_its_time_to_live_while_its_subscription_is_held_up(cluster):
    cluster.kill_cell(2)
    orders = start_orders(cluster, range(2), on=1, home=2)
    cluster.kill_cell(1)
    cluster.start_cell(2)
    pay(cluster, orders)
    cluster.kill_cell(2)

    cluster.start(1, 0)

    assert list_paid(cluster, orders) == orders


def test_a_correlation_is_not_told_that_nobody_waits_while_a_cell_is_silent(cluster):
    body = {"name": "paid", "correlationKey": key_at(1, 2)}
    with Rest(cluster.nodes[0].port) as rest:
        assert_refused(rest.send("POST", "messages/correlation", **body), 404, "No instance takes")

        with cluster.paused(1):
            assert_refused(rest.send("POST", "messages/correlation", **body), 503, "An instance in cell 2 may wait")
            (own,) = start_orders(cluster, [0], on=1, home=1)
            assert rest.post("messages/correlation", **body)["processInstanceKey"] == str(own)


@pytest.mark.parametrize("is_start", [False, True], ids=["another process waits", "it starts a process"])
def test_a_correlation_with_one_receiver_does_not_pass_over_another_in_a_silent_cell(cluster, is_start):
    steps = [start(), receive_task("wait", message("paid", "=order"))]
    if is_start:
        steps = [start("start", message("paid"))]
    cluster.deploy(process(*steps, end(), process_id="audit"))
    (own,) = start_orders(cluster, [0], on=1, home=1)
    body = {"name": "paid", "correlationKey": key_at(1, 2)}

    with Rest(cluster.nodes[0].port) as rest:
        with cluster.paused(1):
            assert_refused(rest.send("POST", "messages/correlation", **body), 503, "An instance in cell 2 may wait")
        assert cluster.poll("pay") == []
        cluster.wait_until(lambda: rest.send("POST", "messages/correlation", **body).status_code == 200)

    assert [job.processInstanceKey for job in cluster.poll("pay")] == [own]


def test_a_deployment_is_not_confirmed_while_a_cell_lacks_it(cluster):
    with cluster.paused(1):
        with pytest.raises(grpc.RpcError, match="not on all partitions yet"):
            cluster.nodes[0].deploy(process(start(), end(), process_id="later"))
        cluster.wait_until(lambda: cluster.nodes[0].status()["unreachable_cells"] == [2])

    cluster.deploy(process(start(), end(), process_id="later"))

    assert partition_of_key(cluster.create_on(2, process_id="later")) == 2


def test_full_outboxes_refuse_new_work_but_let_jobs_complete(cluster):
    own = start_orders(cluster, [0], on=1, home=1)
    cluster.kill_cell(2)
    waiting = start_orders(cluster, range(10), on=1, home=2)

    with pytest.raises(grpc.RpcError, match="waits for a cell that is down"):
        cluster.nodes[0].create({"order": "one too many"})
    gateway = cluster.nodes[0].gateway
    with pytest.raises(grpc.RpcError, match="waits for a cell that is down"):
        gateway.BroadcastSignal(pb.BroadcastSignalRequest(signalName="opened"))
    with pytest.raises(grpc.RpcError, match="waits for a cell that is down"):
        gateway.PublishMessage(pb.PublishMessageRequest(name="ordered", correlationKey=key_at(1, 2, 1)))
    pay(cluster, own)
    assert [cluster.complete(job) for job in cluster.poll("pay")] == [True]

    cluster.start_cell(2)
    waiting |= start_orders(cluster, [10], on=1, home=2)
    pay(cluster, waiting)
    assert list_paid(cluster, waiting) == waiting


def test_a_salvaged_cell_gets_what_it_has_lost_and_its_new_requests_are_not_taken_for_old_ones(cluster):
    damaged = cluster.nodes[1]
    orders = start_orders(cluster, [0], on=2, home=1)
    start_orders(cluster, range(1, 6), on=2, home=1, mark="lost")
    orders |= start_orders(cluster, range(2), on=1, home=2)
    cluster.deploy(process(start(), end(), process_id="later"))
    crash(damaged)
    cut_in_record(damaged, "lost")
    cluster.kill_cell(1)
    assert " lost. " in run_command("--data", damaged.folder, "--salvage").stdout

    # These requests get numbers that the first cell knows already, and the node restarts before it can learn that.
    cluster.start_cell(2)
    orders |= start_orders(cluster, range(6, 13), on=2, home=1)
    cluster.kill_cell(2)
    cluster.start(0, 1)

    pay(cluster, orders)
    assert list_paid(cluster, orders) == orders
    assert partition_of_key(cluster.create_on(2, process_id="later")) == 2


def limit_jobs(client, job_type, count):
    return client.request("POST", "job-limits", json={"type": job_type, "concurrent_jobs": count})


def test_a_healthy_cell_keeps_a_share_of_a_job_limit_or_reports_its_starved_jobs(tmp_path):
    with Cells(tmp_path, "--view", "yes") as cluster, ViewClient(cluster.nodes[0].port) as client:
        cluster.deploy(process(start(), service_task("work", "=type"), end()))
        for job_type, count in (("shared", 5), ("scarce", 1)):
            limit_jobs(client, job_type, count).raise_for_status()
            for _ in range(8):
                cluster.create_on(2, {"type": job_type})
        cluster.kill_cell(2)
        for job_type in ("shared", "scarce") * 3:
            cluster.create_on(1, {"type": job_type})

        def list_starved():
            stalls = client.request("GET", "stalls").json().get("items", [])
            return [(it["summary"], it["count"]) for it in stalls if "job limit" in it["subject"]]

        assert len(cluster.poll("shared")) == 1
        assert cluster.poll("scarce") == []
        assert cluster.wait_until(list_starved) == [("The job limit of “scarce” waits for a cell", 3)]
        assert_refused(limit_jobs(client, "scarce", 1000), 503, "is stored")
        assert len(cluster.poll("scarce")) == 3
        cluster.wait_until(lambda: not list_starved())


def test_cells_of_three_nodes_follow_each_others_leaders(tmp_path):
    with Cells(tmp_path, replicas=3) as cluster:
        cluster.deploy(RECEIVE)
        leaders = cluster.wait_until_healthy()
        orders = start_orders(cluster, range(2), on=1, home=2)

        cluster.nodes[leaders[1]].kill()
        with cluster.paused(leaders[2]):
            orders |= start_orders(cluster, range(2), on=2, home=1)
            for order in orders.values():
                cluster.publish("paid", order, {"paid": order}, message_id=order)

            assert list_paid(cluster, orders) == orders
