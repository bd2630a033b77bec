"""Job activation, completion and failure."""

import json
import threading

import grpc
import pytest
from grpc import StatusCode
from pyzeebe.proto import gateway_pb2 as pb
from tests.languages.bpmn.build import boundary, end, error, process, service_task, start
from tests.node.gateway.refusals import refused

UNKNOWN = 4711


@pytest.fixture
def harness(harness):
    harness.deploy(
        process(
            start(),
            service_task("pay", retries="2", headers={"currency": "EUR"}),
            end(),
            [boundary("declined", "pay", error("card-declined")), service_task("remind"), end("unpaid")],
        )
    )
    return harness


def complete(harness, job, **variables):
    harness.gateway.CompleteJob(pb.CompleteJobRequest(jobKey=job.key, variables=json.dumps(variables)))


def fail(harness, job, **fields):
    harness.gateway.FailJob(pb.FailJobRequest(jobKey=job.key, **fields))


def test_a_job_has_all_fields_that_a_worker_needs(harness):
    key = harness.start({"price": 3, "name": "ink"})

    (job,) = harness.activate("pay", timeout_ms=60_000)

    assert (job.type, job.worker, job.retries, job.tenantId) == ("pay", "test", 2, "<default>")
    assert (job.processInstanceKey, job.bpmnProcessId, job.processDefinitionVersion) == (key, "process", 1)
    assert job.elementId == "pay"
    assert json.loads(job.customHeaders) == {"currency": "EUR"}
    assert json.loads(job.variables) == {"price": 3, "name": "ink"}
    assert job.deadline > harness.clock.read_ms()


def test_a_worker_may_ask_for_the_variables_that_it_reads(harness):
    harness.start({"price": 3, "name": "ink"})

    (job,) = harness.activate("pay", names=["price", "missing"])

    assert json.loads(job.variables) == {"price": 3}


def test_a_waiting_worker_gets_a_job_as_soon_as_there_is_one(harness):
    found = []
    worker = threading.Thread(target=lambda: found.extend(harness.activate("pay", wait_ms=30_000)))
    worker.start()
    harness.wait_for_workers(1)

    key = harness.start()

    worker.join()
    assert [job.processInstanceKey for job in found] == [key]


def test_a_poll_that_times_out_returns_no_jobs(harness):
    assert harness.activate("pay", wait_ms=50) == []
    assert harness.activate("pay", wait_ms=-1) == []


def test_a_worker_gets_no_more_jobs_than_it_asks_for(harness):
    keys = [harness.start() for _ in range(3)]

    assert harness.activate("pay", limit=0) == []
    assert [job.processInstanceKey for job in harness.activate("pay", limit=2)] == keys[:2]
    assert [job.processInstanceKey for job in harness.activate("pay", limit=2)] == keys[2:]


def test_a_job_goes_to_another_worker_after_its_timeout(harness):
    harness.start()
    (job,) = harness.activate("pay", timeout_ms=60_000)
    assert harness.activate("pay", wait_ms=-1) == []

    harness.advance_clock(61_000)

    assert [activated.key for activated in harness.activate("pay")] == [job.key]


def test_a_worker_gets_more_time_while_it_works(harness):
    harness.start()
    (job,) = harness.activate("pay", timeout_ms=60_000)

    harness.gateway.UpdateJobTimeout(pb.UpdateJobTimeoutRequest(jobKey=job.key, timeout=600_000))
    harness.advance_clock(61_000)

    assert harness.activate("pay", wait_ms=-1) == []
    complete(harness, job)
    with refused(StatusCode.NOT_FOUND, "may be completed"):
        complete(harness, job)


def test_a_failed_job_is_retried_after_its_backoff(harness):
    harness.start({"price": 3})
    (job,) = harness.activate("pay")

    fail(harness, job, retries=1, retryBackOff=60_000, errorMessage="The bank is closed.", variables='{"tried": 1}')

    assert harness.activate("pay", wait_ms=-1) == []
    harness.advance_clock(61_000)
    (again,) = harness.activate("pay")
    assert (again.key, again.retries) == (job.key, 1)
    assert json.loads(again.variables) == {"price": 3, "tried": 1}


def test_a_job_without_retries_waits_for_its_incident(harness):
    harness.start()
    (job,) = harness.activate("pay")
    fail(harness, job, retries=0, errorMessage="The bank is closed.")
    (incident,) = harness.incidents()
    assert incident.message == "The bank is closed."

    harness.gateway.UpdateJobRetries(pb.UpdateJobRetriesRequest(jobKey=job.key, retries=3))
    assert harness.activate("pay", wait_ms=-1) == []
    harness.gateway.ResolveIncident(pb.ResolveIncidentRequest(incidentKey=incident.key))

    (again,) = harness.activate("pay")
    assert (again.key, again.retries) == (job.key, 3)


def test_the_process_handles_a_business_error(harness):
    harness.start()
    (job,) = harness.activate("pay")

    harness.gateway.ThrowError(
        pb.ThrowErrorRequest(jobKey=job.key, errorCode="card-declined", variables='{"reason": "limit"}')
    )

    (reminder,) = harness.activate("remind")
    assert json.loads(reminder.variables) == {"reason": "limit"}


def test_an_error_that_nothing_catches_is_an_incident(harness):
    harness.start()
    (job,) = harness.activate("pay")

    harness.gateway.ThrowError(pb.ThrowErrorRequest(jobKey=job.key, errorCode="fire", errorMessage="The shop burns."))

    (incident,) = harness.incidents()
    assert "'fire'" in incident.message
    assert "The shop burns." in incident.message


def test_a_late_job_command_is_refused_in_words_that_workers_recognize(harness):
    harness.start()
    (job,) = harness.activate("pay")
    complete(harness, job)

    with refused(StatusCode.NOT_FOUND, f"COMPLETE is refused. No job has the key {job.key}"):
        complete(harness, job)
    with refused(StatusCode.NOT_FOUND, f"FAIL is refused. No job has the key {job.key}"):
        harness.gateway.FailJob(pb.FailJobRequest(jobKey=job.key, retries=1))


def test_commands_for_an_unknown_job_are_refused(harness):
    calls = [
        (harness.gateway.CompleteJob, pb.CompleteJobRequest(jobKey=UNKNOWN)),
        (harness.gateway.FailJob, pb.FailJobRequest(jobKey=UNKNOWN, retries=1)),
        (harness.gateway.ThrowError, pb.ThrowErrorRequest(jobKey=UNKNOWN, errorCode="x")),
        (harness.gateway.UpdateJobRetries, pb.UpdateJobRetriesRequest(jobKey=UNKNOWN, retries=1)),
        (harness.gateway.UpdateJobTimeout, pb.UpdateJobTimeoutRequest(jobKey=UNKNOWN, timeout=1)),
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
def test_an_invalid_activation_request_is_explained(harness, field, value, text):
    fields = {"type": "pay", "worker": "test", "timeout": 1000, "maxJobsToActivate": 1} | {field: value}

    with refused(StatusCode.INVALID_ARGUMENT, text):
        list(harness.gateway.ActivateJobs(pb.ActivateJobsRequest(**fields)))
    if field != "maxJobsToActivate":
        del fields["maxJobsToActivate"]
        with refused(StatusCode.INVALID_ARGUMENT, text):
            list(harness.gateway.StreamActivatedJobs(pb.StreamActivatedJobsRequest(**fields)))


# Streams --------------------------------------------------------------------------------------------------------------


def open_stream(harness, **fields):
    request = pb.StreamActivatedJobsRequest(**{"type": "pay", "worker": "stream", "timeout": 600_000} | fields)
    return harness.gateway.StreamActivatedJobs(request)


def test_a_stream_delivers_each_job_as_it_appears(harness):
    early = harness.start({"price": 3, "name": "ink"})
    jobs = open_stream(harness, fetchVariable=["price"])
    first = next(jobs)
    late = harness.start()
    second = next(jobs)
    jobs.cancel()

    assert [first.processInstanceKey, second.processInstanceKey] == [early, late]
    assert (first.worker, json.loads(first.variables)) == ("stream", {"price": 3})


def test_jobs_that_a_stream_did_not_deliver_go_to_others_at_once(harness):
    jobs = open_stream(harness)
    harness.wait_for_workers(1)
    with harness.log_stopped():
        # It is activated for the stream, but not sent to its worker before it is on disk.
        created = harness.gateway.CreateProcessInstance.future(
            pb.CreateProcessInstanceRequest(bpmnProcessId="process", version=-1)
        )
        harness.wait_until(
            lambda: harness.partition.engine.state.waits and not harness.partition.engine.state.ready_jobs
        )
        jobs.cancel()
        harness.wait_for_workers(0)
    key = created.result(10).processInstanceKey

    assert [job.processInstanceKey for job in harness.activate("pay")] == [key]


def test_a_cancelled_poll_activates_no_job(harness):
    request = pb.ActivateJobsRequest(
        type="pay", worker="gone", timeout=600_000, maxJobsToActivate=5, requestTimeout=60_000
    )
    waiting = harness.gateway.ActivateJobs(request)
    harness.wait_for_workers(1)
    waiting.cancel()
    harness.wait_for_workers(0)

    key = harness.start()

    assert [job.processInstanceKey for job in harness.activate("pay")] == [key]


def test_a_worker_with_a_deadline_is_released_at_it(harness):
    request = pb.ActivateJobsRequest(
        type="pay", worker="test", timeout=600_000, maxJobsToActivate=5, requestTimeout=60_000
    )

    with refused(StatusCode.DEADLINE_EXCEEDED):
        list(harness.gateway.ActivateJobs(request, timeout=0.2))

    harness.wait_for_workers(0)


def test_jobs_of_four_megabytes_arrive_one_by_one(harness):
    keys = [harness.start({"text": "x" * 2_500_000}) for _ in range(2)]

    first = harness.activate("pay")
    second = harness.activate("pay")

    assert [job.processInstanceKey for job in first + second] == keys
    assert len(first) == 1


def test_a_message_above_four_megabytes_is_refused(harness):
    with pytest.raises(grpc.RpcError) as error:
        harness.start({"text": "x" * (4 * 1024 * 1024)})
    assert error.value.code() == StatusCode.RESOURCE_EXHAUSTED
