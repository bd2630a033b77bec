"""Deployment calls."""

from grpc import StatusCode
from pyzeebe.proto import gateway_pb2 as pb
from tests.languages.bpmn.build import element, end, process, service_task, start
from tests.node.gateway.refusals import refused


def one_task(process_id="process", task="pay"):
    return process(start(), service_task(task), end(), process_id=process_id)


def deploy(harness, **files):
    """Deploy files, each given by its name with `_` for the dot."""
    resources = [pb.Resource(name=name.replace("_", "."), content=content) for name, content in files.items()]
    return harness.gateway.DeployResource(pb.DeployResourceRequest(resources=resources))


def test_each_process_of_a_deployment_is_described(harness):
    response = deploy(harness, a_bpmn=one_task("a"), b_bpmn=one_task("b"))

    processes = [deployment.process for deployment in response.deployments]
    assert [(item.bpmnProcessId, item.version, item.resourceName) for item in processes] == [
        ("a", 1, "a.bpmn"),
        ("b", 1, "b.bpmn"),
    ]
    assert len({item.processDefinitionKey for item in processes}) == 2
    assert response.key > 0
    assert response.tenantId == "<default>"


def test_a_changed_file_is_a_new_version_and_the_same_one_is_not(harness):
    (first,) = harness.deploy(one_task())
    (again,) = harness.deploy(one_task())
    (changed,) = harness.deploy(one_task(task="ship"))

    assert again == first
    assert changed.version == 2
    assert changed.processDefinitionKey != first.processDefinitionKey


def test_the_older_call_deploys_too(harness):
    file = pb.ProcessRequestObject(name="a.bpmn", definition=one_task("a"))

    response = harness.gateway.DeployProcess(pb.DeployProcessRequest(processes=[file]))

    (deployed,) = response.processes
    assert (deployed.bpmnProcessId, deployed.version, deployed.resourceName) == ("a", 1, "a.bpmn")
    assert harness.start(process_id="a") > 0


def test_one_invalid_file_rejects_the_whole_deployment(harness):
    unknown = process(start(), element("complexGateway", "odd"), end(), process_id="b")

    with refused(StatusCode.INVALID_ARGUMENT, "odd"):
        deploy(harness, a_bpmn=one_task("a"), b_bpmn=unknown)
    with refused(StatusCode.NOT_FOUND, "'a'"):
        harness.start(process_id="a")


def test_a_robots_script_is_refused_by_name(harness):
    request = pb.DeployResourceRequest(resources=[pb.Resource(name="robot.rpa", content=b"{}")])

    with refused(StatusCode.INVALID_ARGUMENT, "robot.rpa is a robot's script"):
        harness.gateway.DeployResource(request)


def test_a_deployment_without_files_is_refused(harness):
    with refused(StatusCode.INVALID_ARGUMENT, "no files"):
        deploy(harness)
    with refused(StatusCode.INVALID_ARGUMENT, "no files"):
        harness.gateway.DeployProcess(pb.DeployProcessRequest())


def test_a_non_bpmn_file_is_refused_by_name(harness):
    with refused(StatusCode.INVALID_ARGUMENT, "notes.txt cannot be deployed"):
        deploy(harness, notes_txt=b"Buy milk.")
