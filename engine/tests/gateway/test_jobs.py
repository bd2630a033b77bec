"""What workers get, and what becomes of their answers."""

import json
import threading

import grpc
import pytest
from grpc import StatusCode
from pyzeebe.proto import gateway_pb2 as pb
from tests.bpmn.build import boundary, end, error, process, service_task, start
from tests.gateway.refusals import refused

UNKNOWN = 4711


@pytest.fixture
def stand(stand):
    stand.deploy(
        process(
            start(),
            service_task("pay", retries="2", headers={"currency": "EUR"}),
            end(),
            [boundary("declined", "pay", error("card-declined")), service_task("remind"), end("unpaid")],
        )
    )
    return stand


def complete(stand, job, **variables):
    stand.gateway.CompleteJob(pb.CompleteJobRequest(jobKey=job.key, variables=json.dumps(variables)))


def fail(stand, job, **fields):
    stand.gateway.FailJob(pb.FailJobRequest(jobKey=job.key, **fields))


def test_a_job_tells_all_that_a_worker_needs(stand):
    key = stand.start({"price": 3, "name": "ink"})

    (job,) = stand.activate("pay", timeout_ms=60_000)

    assert (job.type, job.worker, job.retries, job.tenantId) == ("pay", "test", 2, "<default>")
    assert (job.processInstanceKey, job.bpmnProcessId, job.processDefinitionVersion) == (key, "process", 1)
    assert job.elementId == "pay"
    assert json.loads(job.customHeaders) == {"currency": "EUR"}
    assert json.loads(job.variables) == {"price": 3, "name": "ink"}
    assert job.deadline > stand.clock.read_ms()


def test_a_worker_may_ask_for_the_variables_that_it_reads(stand):
    stand.start({"price": 3, "name": "ink"})

    (job,) = stand.activate("pay", names=["price", "missing"])

    assert json.loads(job.variables) == {"price": 3}


def test_a_waiting_worker_gets_a_job_as_soon_as_there_is_one(stand):
    found = []
    worker = threading.Thread(target=lambda: found.extend(stand.activate("pay", wait_ms=30_000)))
    worker.start()
    stand.wait_for_workers(1)

    key = stand.start()

    worker.join()
    assert [job.processInstanceKey for job in found] == [key]


def test_a_worker_gets_nothing_when_its_time_is_over(stand):
    assert stand.activate("pay", wait_ms=50) == []
    assert stand.activate("pay", wait_ms=-1) == []


def test_a_worker_gets_no_more_jobs_than_it_asks_for(stand):
    keys = [stand.start() for _ in range(3)]

    assert stand.activate("pay", limit=0) == []
    assert [job.processInstanceKey for job in stand.activate("pay", limit=2)] == keys[:2]
    assert [job.processInstanceKey for job in stand.activate("pay", limit=2)] == keys[2:]


def test_a_job_goes_to_another_worker_after_its_time(stand):
    stand.start()
    (job,) = stand.activate("pay", timeout_ms=60_000)
    assert stand.activate("pay", wait_ms=-1) == []

    stand.go_ahead(61_000)

    assert [each.key for each in stand.activate("pay")] == [job.key]


def test_a_worker_gets_more_time_while_it_works(stand):
    stand.start()
    (job,) = stand.activate("pay", timeout_ms=60_000)

    stand.gateway.UpdateJobTimeout(pb.UpdateJobTimeoutRequest(jobKey=job.key, timeout=600_000))
    stand.go_ahead(61_000)

    assert stand.activate("pay", wait_ms=-1) == []
    complete(stand, job)
    with refused(StatusCode.NOT_FOUND, "may be completed"):
        complete(stand, job)


def test_a_failed_job_comes_again_after_its_backoff(stand):
    stand.start({"price": 3})
    (job,) = stand.activate("pay")

    fail(stand, job, retries=1, retryBackOff=60_000, errorMessage="The bank is closed.", variables='{"tried": 1}')

    assert stand.activate("pay", wait_ms=-1) == []
    stand.go_ahead(61_000)
    (again,) = stand.activate("pay")
    assert (again.key, again.retries) == (job.key, 1)
    assert json.loads(again.variables) == {"price": 3, "tried": 1}


def test_a_job_without_retries_waits_for_its_incident(stand):
    stand.start()
    (job,) = stand.activate("pay")
    fail(stand, job, retries=0, errorMessage="The bank is closed.")
    (incident,) = stand.incidents()
    assert incident.message == "The bank is closed."

    stand.gateway.UpdateJobRetries(pb.UpdateJobRetriesRequest(jobKey=job.key, retries=3))
    assert stand.activate("pay", wait_ms=-1) == []
    stand.gateway.ResolveIncident(pb.ResolveIncidentRequest(incidentKey=incident.key))

    (again,) = stand.activate("pay")
    assert (again.key, again.retries) == (job.key, 3)


def test_the_process_handles_a_business_error(stand):
    stand.start()
    (job,) = stand.activate("pay")

    stand.gateway.ThrowError(
        pb.ThrowErrorRequest(jobKey=job.key, errorCode="card-declined", variables='{"reason": "limit"}')
    )

    (reminder,) = stand.activate("remind")
    assert json.loads(reminder.variables) == {"reason": "limit"}


def test_an_error_that_nothing_catches_is_an_incident(stand):
    stand.start()
    (job,) = stand.activate("pay")

    stand.gateway.ThrowError(pb.ThrowErrorRequest(jobKey=job.key, errorCode="fire", errorMessage="The shop burns."))

    (incident,) = stand.incidents()
    assert "'fire'" in incident.message
    assert "The shop burns." in incident.message


def test_a_late_answer_is_refused_in_words_that_workers_recognize(stand):
    stand.start()
    (job,) = stand.activate("pay")
    complete(stand, job)

    with refused(StatusCode.NOT_FOUND, f"COMPLETE is refused. No job has the key {job.key}"):
        complete(stand, job)
    with refused(StatusCode.NOT_FOUND, f"FAIL is refused. No job has the key {job.key}"):
        stand.gateway.FailJob(pb.FailJobRequest(jobKey=job.key, retries=1))


def test_answers_about_an_unknown_job_are_refused(stand):
    calls = [
        (stand.gateway.CompleteJob, pb.CompleteJobRequest(jobKey=UNKNOWN)),
        (stand.gateway.FailJob, pb.FailJobRequest(jobKey=UNKNOWN, retries=1)),
        (stand.gateway.ThrowError, pb.ThrowErrorRequest(jobKey=UNKNOWN, errorCode="x")),
        (stand.gateway.UpdateJobRetries, pb.UpdateJobRetriesRequest(jobKey=UNKNOWN, retries=1)),
        (stand.gateway.UpdateJobTimeout, pb.UpdateJobTimeoutRequest(jobKey=UNKNOWN, timeout=1)),
    ]
    for call, request in calls:
        with refused(StatusCode.NOT_FOUND, str(UNKNOWN)):
            call(request)


@pytest.mark.parametrize(
    ("field", "value", "text"),
    [
        ("type", "", "job type is missing"),
        ("worker", "", "worker's name is missing"),
        ("timeout", 0, "must be above 0 ms"),
        ("maxJobsToActivate", -1, "must not be below 0"),
        ("tenantIds", ["blue"], "no tenants"),
    ],
)
def test_a_worker_is_told_what_is_wrong_with_its_request(stand, field, value, text):
    fields = {"type": "pay", "worker": "test", "timeout": 1000, "maxJobsToActivate": 1} | {field: value}

    with refused(StatusCode.INVALID_ARGUMENT, text):
        list(stand.gateway.ActivateJobs(pb.ActivateJobsRequest(**fields)))
    if field != "maxJobsToActivate":
        del fields["maxJobsToActivate"]
        with refused(StatusCode.INVALID_ARGUMENT, text):
            list(stand.gateway.StreamActivatedJobs(pb.StreamActivatedJobsRequest(**fields)))


# Streams --------------------------------------------------------------------------------------------------------------


def open_stream(stand, **fields):
    request = pb.StreamActivatedJobsRequest(**{"type": "pay", "worker": "stream", "timeout": 600_000} | fields)
    return stand.gateway.StreamActivatedJobs(request)


def test_a_stream_delivers_each_job_as_it_appears(stand):
    early = stand.start({"price": 3, "name": "ink"})
    jobs = open_stream(stand, fetchVariable=["price"])
    first = next(jobs)
    late = stand.start()
    second = next(jobs)
    jobs.cancel()

    assert [first.processInstanceKey, second.processInstanceKey] == [early, late]
    assert (first.worker, json.loads(first.variables)) == ("stream", {"price": 3})


def test_jobs_that_a_stream_did_not_deliver_go_to_others_at_once(stand):
    jobs = open_stream(stand)
    stand.wait_for_workers(1)
    with stand.log_stopped():
        # It is activated for the stream, but not told to its worker before it is on disk.
        created = stand.gateway.CreateProcessInstance.future(
            pb.CreateProcessInstanceRequest(bpmnProcessId="process", version=-1)
        )
        stand.wait_until(lambda: stand.partition.engine.state.waits and not stand.partition.engine.state.ready_jobs)
        jobs.cancel()
        stand.wait_for_workers(0)
    key = created.result(10).processInstanceKey

    assert [job.processInstanceKey for job in stand.activate("pay")] == [key]


def test_a_worker_that_leaves_while_it_waits_takes_no_job_along(stand):
    request = pb.ActivateJobsRequest(
        type="pay", worker="gone", timeout=600_000, maxJobsToActivate=5, requestTimeout=60_000
    )
    waiting = stand.gateway.ActivateJobs(request)
    stand.wait_for_workers(1)
    waiting.cancel()
    stand.wait_for_workers(0)

    key = stand.start()

    assert [job.processInstanceKey for job in stand.activate("pay")] == [key]


def test_a_worker_with_a_deadline_is_released_at_it(stand):
    request = pb.ActivateJobsRequest(
        type="pay", worker="test", timeout=600_000, maxJobsToActivate=5, requestTimeout=60_000
    )

    with refused(StatusCode.DEADLINE_EXCEEDED):
        list(stand.gateway.ActivateJobs(request, timeout=0.2))

    stand.wait_for_workers(0)


def test_jobs_of_four_megabytes_arrive_one_by_one(stand):
    keys = [stand.start({"text": "x" * 2_500_000}) for _ in range(2)]

    first = stand.activate("pay")
    second = stand.activate("pay")

    assert [job.processInstanceKey for job in first + second] == keys
    assert len(first) == 1


def test_a_message_above_four_megabytes_is_refused(stand):
    with pytest.raises(grpc.RpcError) as error:
        stand.start({"text": "x" * (4 * 1024 * 1024)})
    assert error.value.code() == StatusCode.RESOURCE_EXHAUSTED
