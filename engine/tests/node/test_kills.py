"""Acknowledged commands survive a kill at every point of the commit path, and none is applied twice."""

import grpc
import pytest
from flowplane_engine.node.partitions.partition import Partition
from tests.languages.bpmn.build import end, process, script_task, service_task
from tests.languages.bpmn.build import start as start_event
from tests.node.killing import COMMIT_POINTS, SNAPSHOT_POINTS, START_POINTS
from tests.node.process import NodeProcess
from tests.seeds import sample

pytestmark = pytest.mark.faults


@pytest.fixture
def trigger(tmp_path):
    return tmp_path / "kill-now"


@pytest.fixture
def node(tmp_path):
    node = NodeProcess(tmp_path / "data")
    yield node
    node.__exit__()


def start(node, point, victim, trigger):
    node.start("-m", "tests.node.killing", point, victim, str(trigger))


def sample_commit_points(in_ci):
    """A compiled `Partition` calls its own methods directly, so it never reaches the points in them."""
    cases = sample(COMMIT_POINTS, in_ci=in_ci)
    return [
        pytest.param(point, marks=[*case.marks, pytest.mark.interpreted]) if owner is Partition else case
        for case, (point, (owner, _, _)) in zip(cases, COMMIT_POINTS.items(), strict=True)
    ]


@pytest.mark.parametrize("point", sample_commit_points(in_ci=["command-in-memory", "append-sent", "callers-answered"]))
def test_a_node_killed_during_a_commit(node, trigger, point):
    start(node, point, "node", trigger)
    node.deploy()
    acknowledged = {node.create() for _ in range(3)}

    trigger.touch()
    with pytest.raises(grpc.RpcError) as lost:
        node.create()
    assert lost.value.code() is grpc.StatusCode.UNAVAILABLE
    node.wait()
    node.start()

    found = [job.processInstanceKey for job in node.take_jobs()]
    assert acknowledged <= set(found)
    # The caller does not know whether the last one counts. It does once it is in the log.
    is_on_disk = point in {"append-answered", "append-confirmed", "callers-answered"}
    assert len(found) == node.instances_started()
    assert len(found) in ({4} if is_on_disk else {3, 4} if point == "append-sent" else {3})


@pytest.mark.parametrize("point", sample_commit_points(in_ci=["append-started", "append-sent", "append-answered"]))
def test_a_log_server_killed_during_a_commit(node, trigger, point):
    start(node, point, "log", trigger)
    node.deploy()
    acknowledged = {node.create() for _ in range(3)}

    trigger.touch()
    acknowledged.add(node.create())
    acknowledged.add(node.create())

    assert not trigger.exists()
    assert node.instances_started() == len(acknowledged) == 5
    node.kill()
    node.start()
    assert node.waiting_instances() == acknowledged
    assert node.instances_started() == 5


def test_a_node_killed_in_the_middle_of_a_batch_that_takes_several_records(node, trigger):
    start(node, "append-confirmed", "node", trigger)
    node.deploy(process(start_event(), script_task("copy", "=upper case(text)", "copy"), service_task("pay"), end()))

    trigger.touch()
    with pytest.raises(grpc.RpcError):
        node.create({"text": "x" * 3_000_000})
    node.wait()
    node.start()

    assert (node.status()["position"], node.instances_started()) == (2, 0)
    key = node.create({"text": "short"})
    node.kill()
    node.start()
    assert node.waiting_instances() == {key}


@pytest.mark.parametrize("victim", ["node", "log"])
@pytest.mark.parametrize("point", sample(SNAPSHOT_POINTS, in_ci=["snapshot-written", "before-truncation"]))
def test_a_kill_while_a_snapshot_is_taken(node, trigger, point, victim):
    start(node, point, victim, trigger)
    node.deploy()
    keys = {node.create() for _ in range(3)}
    assert node.request("/snapshot", "POST")[0] == 200
    keys.add(node.create())

    trigger.touch()
    if victim == "node":
        with pytest.raises(ConnectionError):
            node.request("/snapshot", "POST")
        node.wait()
    else:
        node.request("/snapshot", "POST")
        keys.add(node.create())
        node.kill()
    assert not trigger.exists()
    node.start()

    assert node.waiting_instances() == keys
    assert node.instances_started() == len(keys)


@pytest.mark.parametrize("victim", ["node", "log"])
@pytest.mark.parametrize("point", sample(START_POINTS, in_ci=["log-copied"]))
def test_a_kill_during_the_start(node, trigger, point, victim):
    node.start()
    node.deploy()
    keys = {node.create() for _ in range(3)}
    node.kill()

    trigger.touch()
    if victim == "node":
        node.launch("-m", "tests.node.killing", point, victim, str(trigger))
        node.wait()
        node.start()
    else:
        start(node, point, victim, trigger)
    assert not trigger.exists()

    assert node.waiting_instances() == keys
