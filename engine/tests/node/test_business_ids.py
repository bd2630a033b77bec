"""Business ids on a standalone engine with several partitions, in all three dialects and with the official client."""

from concurrent.futures import ThreadPoolExecutor

import camunda_orchestration_sdk as sdk
import grpc
import pytest
from camunda_orchestration_sdk import errors, models
from flowplane_engine.node.gateway.grpc_messages.instances import InstanceStart
from tests.languages.bpmn import build as b
from tests.node.process import NodeProcess
from tests.node.rest.client import Rest, assert_refused, result_of

ORDER = b.process(
    b.start(),
    b.service_task("pay"),
    b.catch("wait", b.message("paid", '="shop"')),
    b.end(),
    [b.start("ordered", event=b.message("order")), "pay"],
)


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with NodeProcess(tmp_path_factory.mktemp("node") / "data", "--view", "yes", "--partitions", "3") as node:
        yield node


@pytest.fixture(scope="module")
def rest(node):
    with Rest(node.port, retries=True) as rest:
        rest.deploy(ORDER)
        assert result_of(send(rest, "GET", "view/v1/settings")) == {"unique_business_ids": False}
        yield rest


@pytest.fixture
def client(node):
    configuration = {"CAMUNDA_REST_ADDRESS": f"http://127.0.0.1:{node.port}/v2", "CAMUNDA_AUTH_STRATEGY": "NONE"}
    with sdk.CamundaClient(configuration=configuration) as client:
        yield client


def send(rest, method, path, **members):
    return rest.send(method, rest.http.base_url.join(f"/{path}"), **members)


def switch(rest, *, is_on):
    changed = result_of(send(rest, "PATCH", "view/v1/settings", unique_business_ids=is_on))
    assert changed["unique_business_ids"] is is_on


def start(rest, business_id, key=""):
    body = {"processDefinitionId": "process", "businessId": business_id}
    return rest.http.post("process-instances", json=body, headers={"Idempotency-Key": key} if key else {})


def find(rest, business_id):
    found = rest.post("process-instances/search", filter={"businessId": business_id, "state": "ACTIVE"})
    return [it["processInstanceKey"] for it in found["items"]]


def test_one_of_many_racing_starts_wins_and_every_dialect_refuses_a_further_one(node, rest, client):
    switch(rest, is_on=True)
    with ThreadPoolExecutor(9) as pool:
        responses = list(pool.map(lambda number: start(rest, "A-1", f"race-{number}" * (number % 2)), range(9)))
    assert sorted(it.status_code for it in responses) == [200] + [409] * 8
    (key,) = find(rest, "A-1")

    with pytest.raises(errors.ConflictError, match=key):
        client.create_process_instance(
            data=models.ProcessCreationById.from_dict({"processDefinitionId": "process", "businessId": "A-1"})
        )
    with grpc.insecure_channel(f"127.0.0.1:{node.port}") as channel, pytest.raises(grpc.RpcError) as refusal:
        channel.unary_unary("/gateway_protocol.Gateway/CreateProcessInstance")(
            InstanceStart("process", business_id="A-1").SerializeToString()
        )
    assert refusal.value.code() is grpc.StatusCode.ALREADY_EXISTS
    for path, members in (
        ("engine-rest/process-definition/key/process/start", {}),
        ("engine-rest/process-definition/key/process/submit-form", {}),
        ("engine-rest/message", {"messageName": "order"}),
        ("engine-rest/message", {"messageName": "order", "all": True}),
    ) * 3:
        response = send(rest, "POST", path, businessKey="A-1", **members)
        assert (response.status_code, key in response.json()["message"]) == (400, True)
    assert_refused(send(rest, "POST", "view/v1/instances", process_id="process", business_key="A-1"), 409, key)
    assert_refused(rest.send("POST", "messages/correlation", name="order", businessId="A-1"), 404, "business id")

    client.publish_message(data=models.MessagePublicationRequest(name="order", business_id="A-1", time_to_live=600_000))
    assert find(rest, "A-1") == [key]
    rest.post(f"process-instances/{key}/cancellation")
    (successor,) = find(rest, "A-1")
    assert successor != key


def test_a_start_message_cannot_have_two_different_keys(rest):
    switch(rest, is_on=True)

    refused = rest.send("POST", "messages/publication", name="order", correlationKey="other", businessId="B-1")

    assert_refused(refused, 400, "with the business id as its correlation key")
    started = rest.post("messages/correlation", name="order", correlationKey="B-1", businessId="B-1")
    assert find(rest, "B-1") == [started["processInstanceKey"]]


def test_a_retry_finds_its_instance_whenever_the_switch_has_changed(rest):
    first = {}
    for is_on in (True, False, True):
        switch(rest, is_on=is_on)
        for name, response in first.items():
            assert result_of(start(rest, name, f"key of {name}")) == response
        for name in (f"C-{len(first) + number}" for number in range(4)):
            first[name] = result_of(start(rest, name, f"key of {name}"))


def test_a_late_id_is_searched_read_and_addressed(rest, client):
    switch(rest, is_on=False)
    key, other = rest.start(), rest.start()
    jobs = {job["processInstanceKey"]: job["jobKey"] for job in rest.take_jobs("pay")}

    def assign(business_id):
        instruction = models.ProcessInstanceBusinessIdAssignmentInstruction(business_id=business_id)
        client.assign_process_instance_business_id(key, data=instruction)

    assign("D-1")
    assign("D-1")
    with pytest.raises(errors.ConflictError, match="another business id"):
        assign("D-2")
    client.complete_job(jobs[key], data=models.JobCompletionRequest())
    client.complete_job(jobs[other], data=models.JobCompletionRequest(business_id="D-2"))

    assert (find(rest, "D-1"), find(rest, "D-2")) == ([key], [other])
    assert result_of(send(rest, "GET", f"view/v1/instances/{key}"))["business_id"] == "D-1"
    read = rest.post("expression/evaluation", expression="=camunda.processInstance", scopeKey=key)
    assert read["result"] == {"key": int(key), "businessId": "D-1"}
    message = models.MessageCorrelationRequest(name="paid", correlation_key="shop", business_id="D-2")
    assert client.correlate_message(data=message).process_instance_key == other


def call_by_grpc(node, method, *fields):
    """Send fields by the numbers that the official clients use, so that the engine's own description is tested too."""
    request = bytearray()
    for number, value in fields:
        is_text = isinstance(value, bytes)
        request.append(number << 3 | 2 * is_text)
        rest = len(value) if is_text else value
        while rest > 127:
            request.append(rest & 127 | 128)
            rest >>= 7
        request.append(rest)
        request += value if is_text else b""
    with grpc.insecure_channel(f"127.0.0.1:{node.port}") as channel:
        try:
            return b"".join(channel.unary_stream(f"/gateway_protocol.Gateway/{method}")(bytes(request), timeout=60))
        except grpc.RpcError as error:
            return error.code()


def test_grpc_has_the_id_of_a_message_a_completion_an_assignment_and_a_job(node, rest):
    switch(rest, is_on=False)
    key, other = rest.start(), rest.start()
    job_key = next(int(job["jobKey"]) for job in rest.take_jobs("pay") if job["processInstanceKey"] == other)
    assignment = "AssignProcessInstanceBusinessId"

    call_by_grpc(node, "PublishMessage", (1, b"order"), (7, b"E-1"))
    assert call_by_grpc(node, "CompleteJob", (1, job_key), (5, b"E-2")) == b""
    assert call_by_grpc(node, assignment, (1, int(key)), (2, b"E-3")) == b""

    assert (len(find(rest, "E-1")), find(rest, "E-2"), find(rest, "E-3")) == (1, [other], [key])
    # This is the field 20 of an activated job.
    assert b"\xa2\x01\x03E-1" in call_by_grpc(node, "ActivateJobs", (1, b"pay"), (2, b"ada"), (3, 60_000), (4, 100))
    assert call_by_grpc(node, assignment, (1, int(key)), (2, b"E-4")) is grpc.StatusCode.FAILED_PRECONDITION
    assert call_by_grpc(node, assignment, (1, int(key))) is grpc.StatusCode.INVALID_ARGUMENT
    for wrong in b" ", b"x" * 257, b"\xff":
        for method, first, number in (
            (assignment, int(key), 2),
            ("CompleteJob", job_key, 5),
            ("PublishMessage", b"a", 7),
        ):
            assert call_by_grpc(node, method, (1, first), (number, wrong)) is grpc.StatusCode.INVALID_ARGUMENT


@pytest.mark.parametrize("business_id", [" ", "x" * 257])
def test_a_blank_or_long_id_is_refused(rest, business_id):
    key = rest.start()
    for path, members in (
        (f"process-instances/{key}/business-id-assignment", {}),
        (f"jobs/{key}/completion", {}),
        ("messages/publication", {"name": "order"}),
        ("messages/correlation", {"name": "order"}),
    ):
        assert_refused(rest.send("POST", path, businessId=business_id, **members), 400, "1 to 256 characters")
