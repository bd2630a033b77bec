"""Process instance calls."""

import json
import re
import threading

import grpc
import pytest
from grpc import StatusCode
from pyzeebe.proto import gateway_pb2 as pb
from tests.languages.bpmn.build import (
    catch,
    end,
    exclusive,
    flow,
    message,
    process,
    script_task,
    service_task,
    start,
    when,
)
from tests.node.gateway.refusals import refused

UNKNOWN = 4711


def create(harness, **fields):
    return harness.gateway.CreateProcessInstance(pb.CreateProcessInstanceRequest(**fields))


def run(harness, timeout_ms=10_000, names=(), **fields):
    """Start an instance and return the response with its result."""
    request = pb.CreateProcessInstanceRequest(**{"bpmnProcessId": "process", "version": -1} | fields)
    return harness.gateway.CreateProcessInstanceWithResult(
        pb.CreateProcessInstanceWithResultRequest(request=request, requestTimeout=timeout_ms, fetchVariables=names)
    )


def test_an_instance_starts_by_id_by_version_and_by_key(harness):
    (first,) = harness.deploy(process(start(), service_task("first"), end()))
    (second,) = harness.deploy(process(start(), service_task("second"), end()))

    latest = create(harness, bpmnProcessId="process", version=-1)
    by_version = create(harness, bpmnProcessId="process", version=1)
    by_key = create(harness, processDefinitionKey=second.processDefinitionKey)

    assert (latest.version, by_version.version, by_key.version) == (2, 1, 2)
    assert by_version.processDefinitionKey == first.processDefinitionKey
    assert {job.processInstanceKey for job in harness.activate("second")} == {
        latest.processInstanceKey,
        by_key.processInstanceKey,
    }


def test_an_instance_may_start_at_any_element(harness):
    harness.deploy(process(start(), service_task("first"), service_task("second"), end()))

    create(harness, bpmnProcessId="process", startInstructions=[{"elementId": "second"}])

    assert len(harness.activate("second")) == 1
    assert harness.activate("first", wait_ms=-1) == []


def test_the_result_holds_all_variables_or_those_named(harness):
    harness.deploy(process(start(), script_task("add", "=price + 1", "total"), end()))

    everything = run(harness, variables='{"price": 2}')
    named = run(harness, variables='{"price": 2}', names=["total", "missing"])

    assert json.loads(everything.variables) == {"price": 2, "total": 3}
    assert json.loads(named.variables) == {"total": 3}
    assert (named.bpmnProcessId, named.version) == ("process", 1)


def test_a_result_timeout_reports_that_the_instance_continues(harness):
    harness.deploy(process(start(), service_task("pay"), end()))

    with refused(StatusCode.DEADLINE_EXCEEDED, "within 50 ms. It is still running."):
        run(harness, timeout_ms=50)

    assert len(harness.activate("pay")) == 1


def test_a_result_timeout_names_the_incident_so_that_it_can_be_resolved(harness):
    harness.deploy(process(start(), script_task("check", "=amount >= 100", "large"), service_task("pay"), end()))

    with pytest.raises(grpc.RpcError) as late:
        run(harness, timeout_ms=50, variables='{"amount": "99"}')

    match = re.search(r"instance (\d+) .* incident (\d+) at 'check': (.*)", late.value.details())
    assert all(words in match[3] for words in ("amount >= 100", "string", "number"))
    harness.gateway.SetVariables(pb.SetVariablesRequest(elementInstanceKey=int(match[1]), variables='{"amount": 99}'))
    harness.gateway.ResolveIncident(pb.ResolveIncidentRequest(incidentKey=int(match[2])))
    assert len(harness.activate("pay")) == 1


def test_an_oversized_result_is_reported(harness):
    harness.deploy(process(start(), script_task("double", "=text + text", "twice"), end()))
    variables = json.dumps({"text": "x" * 2_000_000, "order": 7})

    with refused(StatusCode.ABORTED, "Name the variables that you need"):
        run(harness, variables=variables)

    assert json.loads(run(harness, variables=variables, names=["order"]).variables) == {"order": 7}


def test_an_instance_that_is_cancelled_has_no_result(harness):
    harness.deploy(process(start(), service_task("pay"), end()))

    def cancel():
        (job,) = harness.activate("pay")
        harness.gateway.CancelProcessInstance(
            pb.CancelProcessInstanceRequest(processInstanceKey=job.processInstanceKey)
        )

    worker = threading.Thread(target=cancel)
    worker.start()
    with refused(StatusCode.ABORTED, "was cancelled"):
        run(harness)
    worker.join()


@pytest.mark.parametrize(
    ("variables", "text"),
    [
        ("[1]", "must be a JSON object"),
        ("{", "they end too early"),
        ('{"a": 01}', "not valid JSON"),
        ('{"a": ' + "[" * 300 + "]" * 300 + "}", "more than 200 levels"),
        ('{"a": ' * 100_000 + "1" + "}" * 100_000, "more than 200 levels"),
    ],
)
def test_variables_that_cannot_be_stored_are_refused(harness, variables, text):
    harness.deploy(process(start(), end()))

    with refused(StatusCode.INVALID_ARGUMENT, text):
        create(harness, bpmnProcessId="process", variables=variables)


def test_an_unknown_process_is_named(harness):
    harness.deploy(process(start(), end()))

    with refused(StatusCode.NOT_FOUND, "'other'"):
        create(harness, bpmnProcessId="other", version=-1)
    with refused(StatusCode.NOT_FOUND, "in version 7"):
        create(harness, bpmnProcessId="process", version=7)
    with refused(StatusCode.NOT_FOUND, str(UNKNOWN)):
        create(harness, processDefinitionKey=UNKNOWN)
    with refused(StatusCode.INVALID_ARGUMENT, "Name the process"):
        create(harness)


def test_a_tenant_is_refused_as_there_are_none(harness):
    harness.deploy(process(start(), end()))

    assert create(harness, bpmnProcessId="process", tenantId="<default>").tenantId == "<default>"
    with refused(StatusCode.INVALID_ARGUMENT, "no tenants"):
        create(harness, bpmnProcessId="process", tenantId="blue")


def test_a_cancelled_instance_is_gone(harness):
    harness.deploy(process(start(), service_task("pay"), end()))
    request = pb.CancelProcessInstanceRequest(processInstanceKey=harness.start())

    harness.gateway.CancelProcessInstance(request)

    assert harness.activate("pay", wait_ms=-1) == []
    with refused(StatusCode.NOT_FOUND, "may have ended"):
        harness.gateway.CancelProcessInstance(request)


def test_variables_are_written_to_the_instance_or_to_one_element(harness):
    harness.deploy(process(start(), service_task("pay"), service_task("ship"), end()))
    key = harness.start({"a": 1})
    (job,) = harness.activate("pay")

    harness.gateway.SetVariables(pb.SetVariablesRequest(elementInstanceKey=key, variables='{"a": 2}'))
    harness.gateway.SetVariables(
        pb.SetVariablesRequest(elementInstanceKey=job.elementInstanceKey, variables='{"b": 3}', local=True)
    )
    harness.gateway.CompleteJob(pb.CompleteJobRequest(jobKey=job.key))

    (next_job,) = harness.activate("ship")
    assert json.loads(next_job.variables) == {"a": 2}
    with refused(StatusCode.NOT_FOUND, str(UNKNOWN)):
        harness.gateway.SetVariables(pb.SetVariablesRequest(elementInstanceKey=UNKNOWN, variables='{"a": 2}'))


def test_an_instance_is_moved_to_another_element(harness):
    harness.deploy(process(start(), service_task("pay"), service_task("ship"), end()))
    key = harness.start()
    (job,) = harness.activate("pay")

    activation = pb.ModifyProcessInstanceRequest.ActivateInstruction(
        elementId="ship", variableInstructions=[{"variables": '{"by": "hand"}'}]
    )
    harness.gateway.ModifyProcessInstance(
        pb.ModifyProcessInstanceRequest(
            processInstanceKey=key,
            activateInstructions=[activation],
            terminateInstructions=[{"elementInstanceKey": job.elementInstanceKey}],
        )
    )

    (moved,) = harness.activate("ship")
    assert (moved.processInstanceKey, json.loads(moved.variables)) == (key, {"by": "hand"})
    with refused(StatusCode.NOT_FOUND):
        harness.gateway.CompleteJob(pb.CompleteJobRequest(jobKey=job.key))
    with refused(StatusCode.INVALID_ARGUMENT, "no element 'nowhere'"):
        harness.gateway.ModifyProcessInstance(
            pb.ModifyProcessInstanceRequest(processInstanceKey=key, activateInstructions=[{"elementId": "nowhere"}])
        )


def test_an_instance_continues_with_another_version(harness):
    harness.deploy(process(start(), service_task("pay"), end()))
    key = harness.start()
    (target,) = harness.deploy(process(start(), service_task("charge", "pay"), service_task("ship"), end()))

    def migrate(*mappings):
        plan = pb.MigrateProcessInstanceRequest.MigrationPlan(
            targetProcessDefinitionKey=target.processDefinitionKey,
            mappingInstructions=[{"sourceElementId": source, "targetElementId": to} for source, to in mappings],
        )
        harness.gateway.MigrateProcessInstance(
            pb.MigrateProcessInstanceRequest(processInstanceKey=key, migrationPlan=plan)
        )

    with refused(StatusCode.INVALID_ARGUMENT, "mapped twice"):
        migrate(("pay", "charge"), ("pay", "ship"))
    with refused(StatusCode.FAILED_PRECONDITION, "'pay' has no counterpart"):
        migrate()
    migrate(("pay", "charge"))

    (job,) = harness.activate("pay")
    assert (job.elementId, job.processDefinitionVersion) == ("charge", 2)
    harness.gateway.CompleteJob(pb.CompleteJobRequest(jobKey=job.key))
    assert len(harness.activate("ship")) == 1


def test_an_incident_is_resolved_once_its_reason_is_gone(harness):
    harness.deploy(
        process(
            start(),
            exclusive("choose", default="cheap"),
            when("=price > 100"),
            service_task("insure"),
            end(),
            ["choose", flow("cheap"), service_task("send"), end("sent")],
        )
    )
    key = harness.start({"price": "a lot"})
    (incident,) = harness.incidents()

    harness.gateway.SetVariables(pb.SetVariablesRequest(elementInstanceKey=key, variables='{"price": 200}'))
    harness.gateway.ResolveIncident(pb.ResolveIncidentRequest(incidentKey=incident.key))

    assert len(harness.activate("insure")) == 1
    assert harness.incidents() == []
    with refused(StatusCode.NOT_FOUND, "may be resolved"):
        harness.gateway.ResolveIncident(pb.ResolveIncidentRequest(incidentKey=incident.key))


def test_a_process_that_only_a_message_starts_cannot_be_started_by_hand(harness):
    harness.deploy(process(start("called", message("order")), end()))

    with refused(StatusCode.FAILED_PRECONDITION, "no start event without a trigger"):
        harness.start()


def test_the_response_waits_until_the_log_has_the_instance(harness):
    harness.deploy(process(start(), catch("wait", message("paid", "=order")), end()))

    with harness.log_stopped():
        response = harness.gateway.CreateProcessInstance.future(
            pb.CreateProcessInstanceRequest(bpmnProcessId="process", version=-1, variables='{"order": "1"}')
        )
        with pytest.raises(grpc.FutureTimeoutError):
            response.result(timeout=0.3)
    assert response.result(timeout=10).processInstanceKey > 0
