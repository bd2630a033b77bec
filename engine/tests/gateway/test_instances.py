"""What clients can do with process instances."""

import json
import re
import threading

import grpc
import pytest
from grpc import StatusCode
from pyzeebe.proto import gateway_pb2 as pb
from tests.bpmn.build import catch, end, exclusive, flow, message, process, script_task, service_task, start, when
from tests.gateway.refusals import refused

UNKNOWN = 4711


def create(stand, **fields):
    return stand.gateway.CreateProcessInstance(pb.CreateProcessInstanceRequest(**fields))


def run(stand, timeout_ms=10_000, names=(), **fields):
    """Start an instance and return the response that tells its result."""
    request = pb.CreateProcessInstanceRequest(**{"bpmnProcessId": "process", "version": -1} | fields)
    return stand.gateway.CreateProcessInstanceWithResult(
        pb.CreateProcessInstanceWithResultRequest(request=request, requestTimeout=timeout_ms, fetchVariables=names)
    )


def test_an_instance_starts_by_id_by_version_and_by_key(stand):
    (first,) = stand.deploy(process(start(), service_task("first"), end()))
    (second,) = stand.deploy(process(start(), service_task("second"), end()))

    latest = create(stand, bpmnProcessId="process", version=-1)
    by_version = create(stand, bpmnProcessId="process", version=1)
    by_key = create(stand, processDefinitionKey=second.processDefinitionKey)

    assert (latest.version, by_version.version, by_key.version) == (2, 1, 2)
    assert by_version.processDefinitionKey == first.processDefinitionKey
    assert {job.processInstanceKey for job in stand.activate("second")} == {
        latest.processInstanceKey,
        by_key.processInstanceKey,
    }


def test_an_instance_may_start_at_any_element(stand):
    stand.deploy(process(start(), service_task("first"), service_task("second"), end()))

    create(stand, bpmnProcessId="process", startInstructions=[{"elementId": "second"}])

    assert len(stand.activate("second")) == 1
    assert stand.activate("first", wait_ms=-1) == []


def test_the_result_holds_all_variables_or_those_named(stand):
    stand.deploy(process(start(), script_task("add", "=price + 1", "total"), end()))

    everything = run(stand, variables='{"price": 2}')
    named = run(stand, variables='{"price": 2}', names=["total", "missing"])

    assert json.loads(everything.variables) == {"price": 2, "total": 3}
    assert json.loads(named.variables) == {"total": 3}
    assert (named.bpmnProcessId, named.version) == ("process", 1)


def test_a_result_timeout_reports_that_the_instance_continues(stand):
    stand.deploy(process(start(), service_task("pay"), end()))

    with refused(StatusCode.DEADLINE_EXCEEDED, "within 50 ms. It goes on."):
        run(stand, timeout_ms=50)

    assert len(stand.activate("pay")) == 1


def test_a_caller_whose_result_does_not_come_learns_of_the_incident_and_can_resolve_it(stand):
    stand.deploy(process(start(), script_task("check", "=amount >= 100", "large"), service_task("pay"), end()))

    with pytest.raises(grpc.RpcError) as late:
        run(stand, timeout_ms=50, variables='{"amount": "99"}')

    told = re.search(r"instance (\d+) .* incident (\d+) at 'check': (.*)", late.value.details())
    assert all(words in told[3] for words in ("amount >= 100", "string", "number"))
    stand.gateway.SetVariables(pb.SetVariablesRequest(elementInstanceKey=int(told[1]), variables='{"amount": 99}'))
    stand.gateway.ResolveIncident(pb.ResolveIncidentRequest(incidentKey=int(told[2])))
    assert len(stand.activate("pay")) == 1


def test_a_result_that_no_client_can_receive_is_named_as_the_reason(stand):
    stand.deploy(process(start(), script_task("double", "=text + text", "twice"), end()))
    variables = json.dumps({"text": "x" * 2_000_000, "order": 7})

    with refused(StatusCode.ABORTED, "Name the variables that you need"):
        run(stand, variables=variables)

    assert json.loads(run(stand, variables=variables, names=["order"]).variables) == {"order": 7}


def test_an_instance_that_is_cancelled_has_no_result(stand):
    stand.deploy(process(start(), service_task("pay"), end()))

    def cancel():
        (job,) = stand.activate("pay")
        stand.gateway.CancelProcessInstance(pb.CancelProcessInstanceRequest(processInstanceKey=job.processInstanceKey))

    worker = threading.Thread(target=cancel)
    worker.start()
    with refused(StatusCode.ABORTED, "was cancelled"):
        run(stand)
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
def test_variables_that_cannot_be_stored_are_refused(stand, variables, text):
    stand.deploy(process(start(), end()))

    with refused(StatusCode.INVALID_ARGUMENT, text):
        create(stand, bpmnProcessId="process", variables=variables)


def test_a_process_that_is_not_there_is_named(stand):
    stand.deploy(process(start(), end()))

    with refused(StatusCode.NOT_FOUND, "'other'"):
        create(stand, bpmnProcessId="other", version=-1)
    with refused(StatusCode.NOT_FOUND, "in version 7"):
        create(stand, bpmnProcessId="process", version=7)
    with refused(StatusCode.NOT_FOUND, str(UNKNOWN)):
        create(stand, processDefinitionKey=UNKNOWN)
    with refused(StatusCode.INVALID_ARGUMENT, "Name the process"):
        create(stand)


def test_a_tenant_is_refused_as_there_are_none(stand):
    stand.deploy(process(start(), end()))

    assert create(stand, bpmnProcessId="process", tenantId="<default>").tenantId == "<default>"
    with refused(StatusCode.INVALID_ARGUMENT, "no tenants"):
        create(stand, bpmnProcessId="process", tenantId="blue")


def test_a_cancelled_instance_is_gone(stand):
    stand.deploy(process(start(), service_task("pay"), end()))
    request = pb.CancelProcessInstanceRequest(processInstanceKey=stand.start())

    stand.gateway.CancelProcessInstance(request)

    assert stand.activate("pay", wait_ms=-1) == []
    with refused(StatusCode.NOT_FOUND, "may have ended"):
        stand.gateway.CancelProcessInstance(request)


def test_variables_are_written_to_the_instance_or_to_one_element(stand):
    stand.deploy(process(start(), service_task("pay"), service_task("ship"), end()))
    key = stand.start({"a": 1})
    (job,) = stand.activate("pay")

    stand.gateway.SetVariables(pb.SetVariablesRequest(elementInstanceKey=key, variables='{"a": 2}'))
    stand.gateway.SetVariables(
        pb.SetVariablesRequest(elementInstanceKey=job.elementInstanceKey, variables='{"b": 3}', local=True)
    )
    stand.gateway.CompleteJob(pb.CompleteJobRequest(jobKey=job.key))

    (next_job,) = stand.activate("ship")
    assert json.loads(next_job.variables) == {"a": 2}
    with refused(StatusCode.NOT_FOUND, str(UNKNOWN)):
        stand.gateway.SetVariables(pb.SetVariablesRequest(elementInstanceKey=UNKNOWN, variables='{"a": 2}'))


def test_an_instance_is_moved_to_another_element(stand):
    stand.deploy(process(start(), service_task("pay"), service_task("ship"), end()))
    key = stand.start()
    (job,) = stand.activate("pay")

    activation = pb.ModifyProcessInstanceRequest.ActivateInstruction(
        elementId="ship", variableInstructions=[{"variables": '{"by": "hand"}'}]
    )
    stand.gateway.ModifyProcessInstance(
        pb.ModifyProcessInstanceRequest(
            processInstanceKey=key,
            activateInstructions=[activation],
            terminateInstructions=[{"elementInstanceKey": job.elementInstanceKey}],
        )
    )

    (moved,) = stand.activate("ship")
    assert (moved.processInstanceKey, json.loads(moved.variables)) == (key, {"by": "hand"})
    with refused(StatusCode.NOT_FOUND):
        stand.gateway.CompleteJob(pb.CompleteJobRequest(jobKey=job.key))
    with refused(StatusCode.INVALID_ARGUMENT, "no element 'nowhere'"):
        stand.gateway.ModifyProcessInstance(
            pb.ModifyProcessInstanceRequest(processInstanceKey=key, activateInstructions=[{"elementId": "nowhere"}])
        )


def test_an_instance_continues_with_another_version(stand):
    stand.deploy(process(start(), service_task("pay"), end()))
    key = stand.start()
    (target,) = stand.deploy(process(start(), service_task("charge", "pay"), service_task("ship"), end()))

    def migrate(*mappings):
        plan = pb.MigrateProcessInstanceRequest.MigrationPlan(
            targetProcessDefinitionKey=target.processDefinitionKey,
            mappingInstructions=[{"sourceElementId": source, "targetElementId": to} for source, to in mappings],
        )
        stand.gateway.MigrateProcessInstance(
            pb.MigrateProcessInstanceRequest(processInstanceKey=key, migrationPlan=plan)
        )

    with refused(StatusCode.INVALID_ARGUMENT, "mapped twice"):
        migrate(("pay", "charge"), ("pay", "ship"))
    with refused(StatusCode.FAILED_PRECONDITION, "'pay' has no counterpart"):
        migrate()
    migrate(("pay", "charge"))

    (job,) = stand.activate("pay")
    assert (job.elementId, job.processDefinitionVersion) == ("charge", 2)
    stand.gateway.CompleteJob(pb.CompleteJobRequest(jobKey=job.key))
    assert len(stand.activate("ship")) == 1


def test_an_incident_is_resolved_once_its_reason_is_gone(stand):
    stand.deploy(
        process(
            start(),
            exclusive("choose", default="cheap"),
            when("=price > 100"),
            service_task("insure"),
            end(),
            ["choose", flow("cheap"), service_task("send"), end("sent")],
        )
    )
    key = stand.start({"price": "a lot"})
    (incident,) = stand.incidents()

    stand.gateway.SetVariables(pb.SetVariablesRequest(elementInstanceKey=key, variables='{"price": 200}'))
    stand.gateway.ResolveIncident(pb.ResolveIncidentRequest(incidentKey=incident.key))

    assert len(stand.activate("insure")) == 1
    assert stand.incidents() == []
    with refused(StatusCode.NOT_FOUND, "may be resolved"):
        stand.gateway.ResolveIncident(pb.ResolveIncidentRequest(incidentKey=incident.key))


def test_a_process_that_only_a_message_starts_cannot_be_started_by_hand(stand):
    stand.deploy(process(start("called", message("order")), end()))

    with refused(StatusCode.FAILED_PRECONDITION, "no start event without a trigger"):
        stand.start()


def test_an_answer_waits_until_the_log_has_the_instance(stand):
    stand.deploy(process(start(), catch("wait", message("paid", "=order")), end()))

    with stand.log_stopped():
        answer = stand.gateway.CreateProcessInstance.future(
            pb.CreateProcessInstanceRequest(bpmnProcessId="process", version=-1, variables='{"order": "1"}')
        )
        with pytest.raises(grpc.FutureTimeoutError):
            answer.result(timeout=0.3)
    assert answer.result(timeout=10).processInstanceKey > 0
