"""Every protocol enters the same declared commands, and one that need not wait creates no task."""

import asyncio

import msgspec
import pytest
from flowplane_engine.node.gateway.calls.camunda7 import Camunda7Call
from flowplane_engine.node.gateway.calls.imports import ImportCall
from flowplane_engine.node.gateway.camunda7.commands import Lock, LockedTask
from flowplane_engine.node.gateway.command_table import load_commands
from flowplane_engine.node.gateway.commands import serve_partition
from flowplane_engine.node.gateway.own_protocol import Found, FoundValue
from flowplane_engine.node.rest.service import RestService
from flowplane_engine.node.view_host.manual_steps import serve_manual_steps
from flowplane_engine.node.view_host.task_work import serve_task_work
from flowplane_engine.node.view_host.view_commands import run_view_command
from flowplane_engine.protocol import messages
from flowplane_engine.protocol.manual_actions import MANUAL_PATH
from flowplane_engine.protocol.task_callers import WORK_PATH
from pyzeebe.proto import gateway_pb2 as pb
from tests.languages.bpmn import build as b
from tests.node.rest.client import Rest, result_of

ORDER = b.process(b.start(), b.service_task("pay"), b.receive_task("wait", b.message("paid", "=order")))
QUICK = b.process(b.start(), b.end(), process_id="quick")
# A node of the release 1.9.0 forwards these, so they must keep their names.
EARLIER_NAMES = """
ActivateAdHocElements ActivateJobs ApplyMigration ApplyModification BeginAttachment BroadcastSignal CancelInstances
CancelProcessInstance ChangeClusterVariable ChangeSuspension ChangeUserTask ChangeVariables CheckMigration CheckUnused
CompleteJob CompleteUserTask ContinueAttachment CorrelateMessage CreateProcessInstance CreateProcessInstanceWithResult
DecideImport DeleteAttachments DeleteDeployment DeleteMessages DeleteResource DeliverMessage DeployPreviewed
DeployProcess DeployResource EndBackoffs EraseChanges EvaluateConditions EvaluateDecision EvaluateExpression
FailAnyJob FailJob FindAttachment FireTimer FollowAttachmentLink GetDecisionFileXml GetDecisionXml GetForm
GetProcessXml GetStartForm GetUserTask GetUserTaskForm GetVariable ListChanges ListClusterVariables ListJobLimits
MigrateProcessInstance ModifyProcessInstance MoveTimers PauseProcess PreviewVariables PublishMessage Purge
ReadAttachment ReadTask ReleaseBacklog ReleaseTimer ResolveIncident RunCamunda7 RunImport SearchUserTaskVariables
SearchUserTasks SetJobLimit SetLimits SetVariables StartCamunda7 ThrowError UpdateJobRetries UpdateJobTimeout
WorkOnTask
"""


@pytest.fixture
def rest(harness):
    with Rest(harness.port) as rest:
        rest.deploy(ORDER)
        rest.deploy(QUICK)
        yield rest


def watch_tasks(harness):
    """Return a list that gets the name of each task that the node creates from now on."""
    names = []

    def create_task(loop, work, **options):
        names.append(work.__qualname__)
        return asyncio.Task(work, loop=loop, **options)

    async def watch():
        # On a slow machine, a call could otherwise have to wait for its turn.
        harness.partition.time_sharing.try_admit = lambda _kind: True
        asyncio.get_running_loop().set_task_factory(create_task)

    harness.run(watch())
    return names


def start_and_take_job(rest):
    rest.post("process-instances", processDefinitionId="process", variables={"order": "a"})
    (job,) = rest.take_jobs("pay")
    return int(job["jobKey"])


@pytest.mark.interpreted
def test_the_common_calls_of_grpc_create_no_task(harness, rest):
    job_key = start_and_take_job(rest)
    gateway = harness.gateway
    gateway.Topology(pb.TopologyRequest())
    tasks = watch_tasks(harness)

    start = pb.CreateProcessInstanceRequest(bpmnProcessId="quick")
    gateway.CreateProcessInstance(start, metadata=[("idempotency-key", "one")])
    gateway.CreateProcessInstanceWithResult(pb.CreateProcessInstanceWithResultRequest(request=start))
    gateway.CompleteJob(pb.CompleteJobRequest(jobKey=job_key))
    gateway.PublishMessage(pb.PublishMessageRequest(name="paid", correlationKey="a"))
    gateway.BroadcastSignal(pb.BroadcastSignalRequest(signalName="closed"))
    gateway.Topology(pb.TopologyRequest())

    assert tasks == []


@pytest.mark.interpreted
def test_the_common_requests_of_rest_create_no_task(harness, rest):
    job_key = start_and_take_job(rest)
    tasks = watch_tasks(harness)

    rest.post("process-instances", processDefinitionId="quick")
    rest.post("process-instances", processDefinitionId="quick", awaitCompletion=True)
    rest.http.patch(f"jobs/{job_key}", json={"changeset": {"retries": 2, "timeout": 60_000}}).raise_for_status()
    rest.post(f"jobs/{job_key}/completion")
    rest.post("messages/correlation", name="paid", correlationKey="a")
    rest.post("messages/publication", name="paid", correlationKey="a")
    rest.post("signals/broadcast", signalName="closed")
    rest.post("expression/evaluation", expression="=1")
    rest.post("cluster-variables/global", name="region", value="eu")
    rest.post("cluster-variables/search")
    rest.http.get("topology").raise_for_status()
    key = rest.post("process-instances", processDefinitionId="process")["processInstanceKey"]
    rest.post(f"process-instances/{key}/suspension")
    rest.post(f"process-instances/{key}/resumption")
    rest.post("conditionals/evaluation", variables={})

    assert tasks == []


@pytest.mark.interpreted
@pytest.mark.parametrize(
    ("path", "body", "status"),
    [
        (f"{MANUAL_PATH}PauseProcess", b'{"process_id": "process", "is_paused": true}', 200),
        ("/v2/process-instances", b'{"processDefinitionId": "quick"}', 200),
        (WORK_PATH, b"no work", 500),
    ],
)
def test_a_command_of_the_view_creates_no_task(harness, rest, path, body, status):
    commands = serve_partition(harness.partition)
    service = serve_manual_steps(commands, serve_task_work(commands, RestService(commands, harness).route))

    async def run_command():
        reply = run_view_command(service, messages.Command("POST", path, body))
        future = reply.start()
        await future
        return type(future), messages.read_response(reply.finish(future)).status

    watch_tasks(harness)

    assert harness.run(run_command()) == (asyncio.Future, status)


def test_an_idempotency_key_does_not_reach_the_next_call_on_its_connection(harness, rest):
    start = pb.CreateProcessInstanceRequest(bpmnProcessId="quick")
    body = {"processDefinitionId": "quick"}

    keys = [
        harness.gateway.CreateProcessInstance(start, metadata=[("idempotency-key", "one")]).processInstanceKey,
        harness.gateway.CreateProcessInstance(start).processInstanceKey,
        result_of(rest.http.post("process-instances", json=body, headers={"Idempotency-Key": "two"}))[
            "processInstanceKey"
        ],
        rest.post("process-instances", **body)["processInstanceKey"],
    ]

    assert len(set(map(int, keys))) == 4


def test_the_commands_keep_their_names_between_nodes():
    assert set(EARLIER_NAMES.split()) <= load_commands().keys()


def test_an_imports_command_travels_as_json_within_its_call():
    command = b'{"type":"ChangeTrees","action":"leave","ids":["a"]}'
    content = msgspec.msgpack.encode({"partition": 2, "import_id": "first", "command": command})

    call = ImportCall.FromString(content)

    assert call.command.ids == ["a"]
    assert call.SerializeToString() == content


def test_a_value_is_encoded_only_for_another_node():
    tasks = [LockedTask(7, 9, b"{}")]
    found = FoundValue.of(tasks)
    decode = msgspec.msgpack.Decoder(list[LockedTask]).decode

    assert found.read_value(decode) is tasks
    assert found.SerializeToString() == msgspec.msgpack.encode({"content": msgspec.msgpack.encode([[7, 9, b"{}"]])})
    assert Found.FromString(found.SerializeToString()).read_value(decode) == tasks


def test_a_camunda7_command_travels_as_bytes_within_its_call():
    command = {"type": "Lock", "worker": "w", "lock_ms": 5}
    content = msgspec.msgpack.encode({"key": 7, "command": msgspec.msgpack.encode(command), "variables": b"{}"})

    call = Camunda7Call.FromString(content)

    assert call == Camunda7Call(7, Lock("w", 5), b"{}")
    assert call.SerializeToString() == content
