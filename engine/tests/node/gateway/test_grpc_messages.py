"""A command's plain values travel as the protocol's messages, which clients and nodes of other releases exchange."""

import msgspec
import pytest
from flowplane_engine.core.commands.deployment_records import DeploymentDetails
from flowplane_engine.languages.bpmn.dialects import DialectChoice
from flowplane_engine.languages.bpmn.job_kinds import JobKind, ListenerEvent
from flowplane_engine.node.gateway.command_table import load_commands
from flowplane_engine.node.gateway.grpc_messages import (
    activations,
    decisions,
    deployments,
    encoding,
    events,
    instances,
    jobs,
    topology,
)
from flowplane_engine.node.gateway.own_protocol import DeploymentReceipt
from flowplane_engine.node.gateway.protocol import GATEWAY_SERVICE, gateway
from flowplane_engine.protocol.refusals import Refused

START = instances.InstanceStart("order", 1, 2, "{}", "t", ("pay",), ("ship",), ("red", "größe"), "b")
START_BUFFER = gateway.CreateProcessInstanceRequest(
    bpmnProcessId="order",
    processDefinitionKey=1,
    version=2,
    variables="{}",
    tenantId="t",
    startInstructions=[{"elementId": "pay"}],
    runtimeInstructions=[b"\x0a\x06\x0a\x04ship"],
    tags=[b"red", "größe".encode()],
    businessId=b"b",
)
STARTED = {"processInstanceKey": 1, "processDefinitionKey": 2, "bpmnProcessId": "order", "version": 3}
RESULT_BUFFER = gateway.JobResult(
    denied=True,
    deniedReason="no",
    corrections={"assignee": "", "candidateGroups": {"values": ["a"]}, "priority": 0},
    activateElements=[{"elementId": "call", "variables": "{}"}],
    isCompletionConditionFulfilled=True,
    isCancelRemainingInstances=True,
    problem="bad",
)
RESULT = jobs.ReportedResult(
    is_denied=True,
    denied_reason="no",
    corrections={"assignee": "", "candidateGroups": ["a"], "priority": 0},
    elements=[("call", "{}")],
    is_fulfilled=True,
    cancels_remaining=True,
    problem="bad",
)
TENANT = {"tenantId": "<default>"}
JOB = {
    "key": 1,
    "type": "pay",
    "processInstanceKey": 2,
    "bpmnProcessId": "order",
    "processDefinitionVersion": 3,
    "processDefinitionKey": 4,
    "elementId": "task",
    "elementInstanceKey": 5,
    "customHeaders": '{"a":"b"}',
    "worker": "w",
    "retries": 6,
    "deadline": 7,
    **TENANT,
}
LISTENER_JOB_BUFFER = gateway.ActivatedJob(
    **JOB,
    variables="{}",
    jobPriority=-8,
    jobLeaseToken="l",
    kind=2,
    exactListenerEvent=8,
    listenerEventType=2,
    userTask={"action": "", "assignee": "ada", "candidateGroups": ["g"], "priority": 0, "userTaskKey": 9},
    tags=[b"red"],
    businessId=b"b",
    clientBusinessId="b",
    rootProcessInstanceKey="10",
)
# The lengths of these jobs take one, two and three bytes.
TEXTS = ['{"a":"%s"}' % ("ä" * length) for length in (0, 100, 10_000)]
WARNING = {"code": "c"}
PROCESS = deployments.DeployedProcess("order", 1, 2, "order.bpmn")
PROCESS_BUFFER = gateway.ProcessMetadata(
    bpmnProcessId="order", version=1, processDefinitionKey=2, resourceName="order.bpmn", **TENANT
)
DMN_FILE = {"dmnDecisionRequirementsId": "file", "decisionRequirementsKey": 5, **TENANT}
DECISION = {"decisionKey": 1, "decisionId": "d", "decisionName": "D", "decisionVersion": 2, "decisionOutput": "3"}


def make_job(variables, **members):
    return activations.ActivatedJob(
        1, "pay", 2, "order", 3, 4, "task", 5, b'{"a":"b"}', "w", 6, 7, variables, **members
    )


PAIRS = [
    (
        activations.JobSubscription("pay", "w", 1, ("a",), ("t",)),
        gateway.StreamActivatedJobsRequest(type="pay", worker="w", timeout=1, fetchVariable=["a"], tenantIds=["t"]),
    ),
    (
        activations.JobPoll("pay", "w", 1, ("a",), ("t",), 2, -1, with_lease=True),
        gateway.ActivateJobsRequest(
            type="pay",
            worker="w",
            timeout=1,
            fetchVariable=["a"],
            tenantIds=["t"],
            maxJobsToActivate=2,
            requestTimeout=-1,
            withLease=True,
        ),
    ),
    (
        make_job(
            b"{}",
            priority=-8,
            lease="l",
            kind=JobKind.TASK_LISTENER,
            listener_event=ListenerEvent.COMPLETING,
            user_task=activations.ListenedTask(assignee="ada", candidate_groups=["g"], user_task_key=9),
            tags=("red",),
            business_id="b",
            root_key=10,
        ),
        LISTENER_JOB_BUFFER,
    ),
    (
        activations.ActivatedJobs([make_job(text.encode()) for text in TEXTS]),
        gateway.ActivateJobsResponse(jobs=[{**JOB, "variables": text, "listenerEventType": 6} for text in TEXTS]),
    ),
    (
        instances.ElementChanges(
            1,
            [instances.ElementActivation("pay", -1, [instances.ScopeVariables("{}", "s")])],
            [instances.ElementTermination(2)],
        ),
        gateway.ModifyProcessInstanceRequest(
            processInstanceKey=1,
            activateInstructions=[
                {
                    "elementId": "pay",
                    "ancestorElementInstanceKey": -1,
                    "variableInstructions": [{"variables": "{}", "scopeId": "s"}],
                }
            ],
            terminateInstructions=[{"elementInstanceKey": 2}],
        ),
    ),
    (
        deployments.Deployment([("a.bpmn", b"\xff")], "t", DialectChoice.CAMUNDA7, DeploymentDetails("n")),
        gateway.DeployResourceRequest(
            resources=[{"name": "a.bpmn", "content": b"\xff"}],
            tenantId="t",
            dialect=b"camunda7",
            details=msgspec.msgpack.encode({"name": "n"}),
        ),
    ),
    (
        deployments.ProcessDeployment([("a.bpmn", b"\xff")]),
        gateway.DeployProcessRequest(processes=[{"name": "a.bpmn", "definition": b"\xff"}]),
    ),
    (
        deployments.DeployedModels(
            9,
            [
                PROCESS,
                deployments.DeployedDecision("d", 3, 4, "D", "file", 5),
                deployments.DeployedDecisionFile("file", 6, 5, "a.dmn", "File"),
                deployments.DeployedForm("f", 7, 8, "a.form"),
            ],
            [WARNING],
            DeploymentReceipt(1, 2),
        ),
        gateway.DeployResourceResponse(
            key=9,
            deployments=[
                {"process": PROCESS_BUFFER},
                {
                    "decision": {
                        "dmnDecisionId": "d",
                        "version": 3,
                        "decisionKey": 4,
                        "dmnDecisionName": "D",
                        **DMN_FILE,
                    }
                },
                {
                    "decisionRequirements": {
                        "version": 6,
                        "resourceName": "a.dmn",
                        "dmnDecisionRequirementsName": "File",
                        **DMN_FILE,
                    }
                },
                {"form": {"formId": "f", "version": 7, "formKey": 8, "resourceName": "a.form", **TENANT}},
            ],
            warnings=['[{"code": "c"}]'],
            receipt=msgspec.msgpack.encode({"key": 1, "time": 2, "holders": {}, "other_files": {}}),
            **TENANT,
        ),
    ),
    (
        deployments.DeployedProcesses(9, [PROCESS], [WARNING]),
        gateway.DeployProcessResponse(key=9, processes=[PROCESS_BUFFER], warnings=['[{"code": "c"}]']),
    ),
    (
        deployments.ResourceDeletion(1, deletes_history=True),
        gateway.DeleteResourceRequest(resourceKey=1, deleteHistory=True),
    ),
    (
        deployments.DeletedResource(1, {"batchOperationKey": "2", "batchOperationType": "DELETE_DECISION_INSTANCE"}),
        gateway.DeleteResourceResponse(
            resourceKey="1", batchOperation={"batchOperationKey": "2", "batchOperationType": 9}
        ),
    ),
    (
        decisions.DecisionResult(
            1,
            "d",
            "D",
            2,
            "3",
            "file",
            4,
            5,
            [
                decisions.DecisionStep(
                    1,
                    "d",
                    "D",
                    2,
                    "3",
                    "DECISION_TABLE",
                    [decisions.EvaluatedInput("i", "I", "6")],
                    [decisions.MatchedRule("r", 7, [decisions.EvaluatedOutput("o", "O", "8")])],
                )
            ],
            "failed",
            "e",
        ),
        gateway.EvaluateDecisionResponse(
            **DECISION,
            **TENANT,
            decisionRequirementsId="file",
            decisionRequirementsKey=4,
            decisionInstanceKey=5,
            evaluatedDecisions=[
                {
                    **DECISION,
                    **TENANT,
                    "decisionType": "DECISION_TABLE",
                    "evaluatedInputs": [{"inputId": "i", "inputName": "I", "inputValue": "6"}],
                    "matchedRules": [
                        {
                            "ruleId": "r",
                            "ruleIndex": 7,
                            "evaluatedOutputs": [{"outputId": "o", "outputName": "O", "outputValue": "8"}],
                        }
                    ],
                }
            ],
            failureMessage="failed",
            failedDecisionId="e",
        ),
    ),
    (topology.TopologyQuery(), gateway.TopologyRequest()),
    (
        topology.DescribedCluster(
            [
                topology.DescribedNode(
                    1,
                    "h",
                    2,
                    "1.9.0",
                    [topology.DescribedPartition(3, topology.Role.FOLLOWER, topology.Health.UNHEALTHY)],
                )
            ],
            4,
            5,
            6,
            "8.8.0",
        ),
        gateway.TopologyResponse(
            brokers=[
                {
                    "nodeId": 1,
                    "host": "h",
                    "port": 2,
                    "version": "1.9.0",
                    "partitions": [{"partitionId": 3, "role": "FOLLOWER", "health": "UNHEALTHY"}],
                }
            ],
            clusterSize=4,
            partitionsCount=5,
            replicationFactor=6,
            gatewayVersion="8.8.0",
        ),
    ),
    (START, START_BUFFER),
    (
        instances.AwaitedStart("order", timeout_ms=5, variable_names=("a",)),
        gateway.CreateProcessInstanceWithResultRequest(
            request={"bpmnProcessId": "order"}, requestTimeout=5, fetchVariables=["a"]
        ),
    ),
    (
        instances.StartedInstance(1, 2, "order", 3, ("red",), "b"),
        gateway.CreateProcessInstanceResponse(**STARTED, tenantId="<default>", tags=[b"red"], businessId=b"b"),
    ),
    (
        instances.InstanceResult(1, 2, "order", 3, variables=b"{}"),
        gateway.CreateProcessInstanceWithResultResponse(**STARTED, tenantId="<default>", variables="{}"),
    ),
    (instances.InstanceCancellation(1), gateway.CancelProcessInstanceRequest(processInstanceKey=1)),
    (
        instances.InstanceMigration(1, 2, [("a", "b")]),
        gateway.MigrateProcessInstanceRequest(
            processInstanceKey=1,
            migrationPlan={
                "targetProcessDefinitionKey": 2,
                "mappingInstructions": [{"sourceElementId": "a", "targetElementId": "b"}],
            },
        ),
    ),
    (
        instances.VariablesWrite(1, "{}", is_local=True),
        gateway.SetVariablesRequest(elementInstanceKey=1, variables="{}", local=True),
    ),
    (
        instances.IdAssignment(1, "b"),
        gateway.AssignProcessInstanceBusinessIdRequest(processInstanceKey=1, businessId=b"b"),
    ),
    (jobs.JobCompletion(1, business_id="b"), gateway.CompleteJobRequest(jobKey=1, businessId=b"b")),
    (instances.WrittenVariables(1), gateway.SetVariablesResponse(key=1)),
    (instances.IncidentResolution(1), gateway.ResolveIncidentRequest(incidentKey=1)),
    (
        jobs.JobCompletion(1, "{}", "l", RESULT),
        gateway.CompleteJobRequest(
            jobKey=1, variables="{}", jobLeaseToken="l", result=[RESULT_BUFFER.SerializeToString()]
        ),
    ),
    (
        jobs.JobFailure(1, 2, "m", 3, "{}", "l"),
        gateway.FailJobRequest(
            jobKey=1, retries=2, errorMessage="m", retryBackOff=3, variables="{}", jobLeaseToken="l"
        ),
    ),
    (
        jobs.JobError(1, "c", "m", "{}", "l"),
        gateway.ThrowErrorRequest(jobKey=1, errorCode="c", errorMessage="m", variables="{}", jobLeaseToken="l"),
    ),
    (jobs.JobRetriesUpdate(1, 2, "l"), gateway.UpdateJobRetriesRequest(jobKey=1, retries=2, jobLeaseToken="l")),
    (jobs.JobTimeoutUpdate(1, 2, "l"), gateway.UpdateJobTimeoutRequest(jobKey=1, timeout=2, jobLeaseToken="l")),
    (
        events.MessagePublication("n", "k", 1, "i", "{}", "t", "b"),
        gateway.PublishMessageRequest(
            name="n", correlationKey="k", timeToLive=1, messageId="i", variables="{}", tenantId="t", businessId=b"b"
        ),
    ),
    (events.PublishedMessage(1), gateway.PublishMessageResponse(key=1, tenantId="<default>")),
    (events.Signal("n", "{}", "t"), gateway.BroadcastSignalRequest(signalName="n", variables="{}", tenantId="t")),
    (events.SentSignal(1), gateway.BroadcastSignalResponse(key=1, tenantId="<default>")),
    (
        decisions.DecisionEvaluation("d", 1, "{}", "t"),
        gateway.EvaluateDecisionRequest(decisionId="d", decisionKey=1, variables="{}", tenantId="t"),
    ),
]
each_pair = pytest.mark.parametrize(("message", "buffer"), PAIRS, ids=[type(it).__name__ for it, _ in PAIRS])


@each_pair
def test_plain_values_are_written_as_the_protocols_message(message, buffer):
    assert message.SerializeToString() == buffer.SerializeToString()


@each_pair
def test_the_protocols_message_is_read_as_plain_values(message, buffer):
    # A job keeps its bytes once it has been written.
    message.SerializeToString()

    assert type(message).FromString(buffer.SerializeToString()) == message


def test_each_message_of_the_protocols_methods_has_a_pair():
    paired = {buffer.DESCRIPTOR for _, buffer in PAIRS}

    for method in GATEWAY_SERVICE.methods:
        assert method.input_type in paired
        assert method.output_type in paired or not method.output_type.fields


def test_each_method_of_grpc_is_declared_with_its_own_messages():
    commands = load_commands()

    for method in GATEWAY_SERVICE.methods:
        if command := commands.get(method.name):
            assert command.request_type.DESCRIPTOR is method.input_type
            if command.response_type is encoding.NoValues:
                assert not method.output_type.fields
            else:
                assert command.response_type.DESCRIPTOR is method.output_type


def test_a_start_by_version_tag_is_refused_instead_of_starting_the_latest_version():
    # Camunda's clients send the tag as field 11 from 8.10 on.
    content = (
        gateway.CreateProcessInstanceRequest(bpmnProcessId="order", version=-1).SerializeToString() + b"\x5a\x02v1"
    )

    with pytest.raises(Refused, match="versionTag"):
        instances.InstanceStart.FromString(content)
