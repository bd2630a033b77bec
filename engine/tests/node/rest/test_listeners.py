"""Listeners and job results by REST and gRPC. The bytes are written out to check the field numbers independently."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from grpc import StatusCode
from pyzeebe.proto import gateway_pb2 as pb
from tests.languages.bpmn import build as b
from tests.node.cluster.nodes import Cluster
from tests.node.gateway.refusals import refused
from tests.node.rest.client import Rest, assert_refused

TASK = b.user_task("ask", native=True, listeners={"creating": "create", "updating": "check", "completing": "check"})


def field(number, content):
    return bytes([number << 3 | 2, len(content)]) + content


def complete(harness, job, result):
    request = pb.CompleteJobRequest(jobKey=job.key)
    request.MergeFromString(field(3, result))
    harness.gateway.CompleteJob(request)


def take(rest, job_type):
    (job,) = rest.post("jobs/activation", type=job_type, timeout=60_000, maxJobsToActivate=1, requestTimeout=60_000)[
        "jobs"
    ]
    return job


def create_task(rest):
    rest.start()
    job = take(rest, "create")
    rest.post(f"jobs/{job['jobKey']}/completion")
    return f"user-tasks/{job['userTask']['userTaskKey']}"


def test_a_grpc_worker_corrects_and_denies(harness, rest):
    rest.deploy(b.process(b.start(), TASK))
    task = create_task(rest)
    with ThreadPoolExecutor() as pool:
        update = pool.submit(rest.send, "PATCH", task, changeset={"candidateUsers": ["ada"]}, action="hand over")
        (job,) = harness.activate("check")
        # `kind` is TASK_LISTENER, `listenerEventType` UPDATING, and `userTask` ends with priority 50 and its key.
        user_task = field(1, b"hand over") + field(4, b"ada") + field(5, b"candidateUsers") + b"\x48\x32\x50"
        for part in (b"\x80\x01\x02", b"\x88\x01\x07", bytes([15 << 3 | 2, len(user_task) + 8]) + user_task):
            assert part in job.SerializeToString()
        assert rest.get(task)["state"] == "UPDATING"
        assert_refused(rest.send("POST", f"{task}/completion"), 409, "is UPDATING")
        for damaged in (b"\xff", field(3, b"\xff")):
            with refused(StatusCode.INVALID_ARGUMENT, "not a valid JobResult"):
                complete(harness, job, damaged)
        complete(harness, job, field(2, field(1, b"bob") + field(4, b"") + field(5, field(1, b"hr")) + b"\x30\x00"))
        assert update.result().status_code == 204
        expected = {
            "state": "CREATED",
            "assignee": "bob",
            "candidateUsers": [],
            "candidateGroups": ["hr"],
            "priority": 0,
        }
        assert rest.get(task).items() >= expected.items()

        completion = pool.submit(rest.send, "POST", f"{task}/completion")
        complete(harness, *harness.activate("check"), b"\x08\x01" + field(3, b"Not yet."))
        assert_refused(completion.result(), 409, "denied by a listener: Not yet.")


def test_a_change_takes_effect_after_its_caller_has_timed_out(rest, monkeypatch):
    monkeypatch.setattr("flowplane_engine.node.gateway.calls.pending_changes.LISTENER_WAIT_SECONDS", 0)
    rest.deploy(b.process(b.start(), TASK, listeners={"cancel": "tidy"}))
    task = create_task(rest)
    assert_refused(rest.send("PATCH", task, changeset={"priority": 1}), 504, "Check their workers")
    job = take(rest, "check")
    path = f"jobs/{job['jobKey']}/completion"
    assert_refused(rest.send("POST", path, result={"corrections": {"priority": -1}}), 400, "not '-1'")
    rest.post(path, result={"type": "userTask", "denied": None, "corrections": {"assignee": None, "other": 1}})
    assert rest.get(task)["priority"] == 1
    rest.post(f"process-instances/{job['processInstanceKey']}/cancellation")
    assert take(rest, "tidy")["listenerEventType"] == "CANCEL"


def test_a_grpc_worker_runs_an_ad_hoc_subprocess(harness):
    harness.deploy(b.process(b.start(), b.ad_hoc("x", b.service_task("look"), worker="agent"), b.service_task("next")))
    harness.start()
    complete(harness, *harness.activate("agent"), 2 * field(5, field(1, b"look") + field(2, b'{"n":1}')))
    job = harness.activate("look")[0]
    assert '"n":1' in job.variables
    assert job.SerializeToString().endswith(b"\x88\x01\x06")
    complete(harness, job, b"")
    complete(harness, *harness.activate("agent"), b"\x30\x01\x38\x01")
    assert harness.activate("next")


def test_only_a_job_that_uses_its_result_needs_a_valid_one(harness, rest):
    rest.deploy(b.process(b.start(), b.service_task("one"), b.service_task("two"), TASK))
    rest.start()
    complete(harness, *harness.activate("one"), b"\xff")
    rest.post(f"jobs/{take(rest, 'two')['jobKey']}/completion", result="ok")
    path = f"jobs/{take(rest, 'create')['jobKey']}/completion"
    assert_refused(rest.send("POST", path, result={"denied": "never"}), 400, "denied")


@pytest.mark.product
def test_caller_and_worker_may_be_at_any_node(tmp_path):
    with Cluster(tmp_path) as cluster, ThreadPoolExecutor() as pool:
        cluster.deploy(b.process(b.start(), TASK))
        ports, task = [node.port for node in cluster.nodes.values()], None
        for index, port in enumerate(ports):
            with Rest(port, retries=True) as caller, Rest(ports[index - 1], retries=True) as worker:
                task = task or create_task(caller)
                completion = pool.submit(caller.send, "POST", f"{task}/completion", action="approve")
                job = take(worker, "check")
                assert (job["listenerEventType"], job["userTask"]["action"]) == ("COMPLETING", "approve")
                worker.post(f"jobs/{job['jobKey']}/completion", result={"denied": True, "deniedReason": "No."})
                assert_refused(completion.result(), 409, "No.")
