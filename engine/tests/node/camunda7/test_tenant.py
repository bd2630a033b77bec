"""An application with one tenant id. Camunda 7 passes the tests that take `api`."""

import pytest
from tests.node.camunda7.client import RECEIVE, REVIEW, Api, assert_refused, decision, external, model, step
from tests.node.process import NodeProcess

COPY_TENANT = """<camunda:inputOutput>
    <camunda:inputParameter name="own">${execution.tenantId}</camunda:inputParameter></camunda:inputOutput>"""


@pytest.fixture(scope="module")
def ours(tmp_path_factory):
    folder = tmp_path_factory.mktemp("tenant") / "data"
    with NodeProcess(folder, "--view", "yes", "--partitions", "2") as node, Api(node.port, retries=True) as api:
        yield api


def start(api, name, *steps):
    api.deploy_files({"a.bpmn": model(name, *steps)}, tenant_id="north")
    return api.post(f"process-definition/key/{name}/tenant-id/north/start")


def test_a_key_is_found_only_with_its_tenant(api, name):
    deployment = api.deploy_files({"a.bpmn": model(name), "a.dmn": decision(name)}, tenant_id="north")

    assert deployment["tenantId"] == "north"
    for kind, action in (("process", "start"), ("decision", "evaluate")):
        path = f"{kind}-definition/key/{name}"
        (deployed,) = deployment[f"deployed{kind.title()}Definitions"].values()
        assert deployed["tenantId"] == api.get(f"{path}/tenant-id/north")["tenantId"] == "north"
        statuses = [api.status(f"{path}{it}/{action}", variables={}) for it in ("/tenant-id/north", "/tenant-id/b", "")]
        assert statuses == [200, 404, 404]


@pytest.mark.parametrize("path", ["process-instance", "task", "history/process-instance"])
def test_a_list_has_all_items_or_none(api, name, path):
    assert start(api, name, REVIEW)["tenantId"] == "north"

    def list_tenants(**filters):
        return [it["tenantId"] for it in api.post(path, processDefinitionKey=name, **filters)]

    assert list_tenants() == list_tenants(tenantIdIn=["south", "north"]) == list_tenants(tenantIdIn=[]) == ["north"]
    assert list_tenants(tenantIdIn=["south"]) == list_tenants(withoutTenantId=True) == []
    assert len(api.get(path, processDefinitionKey=name, tenantIdIn="b,north", sortBy="tenantId", sortOrder="asc")) == 1


def test_only_a_worker_of_the_tenant_gets_its_tasks(api, name):
    for _ in range(2):
        start(api, name, external(name, extensions=COPY_TENANT))
    assert api.fetch(name, tenantIdIn=["south"], wait_ms=50) == api.fetch(name, withoutTenantId=True) == []

    tasks = api.fetch(name, tenantIdIn=["north"])

    assert [(it["tenantId"], it["variables"]["own"]["value"]) for it in tasks] == [("north", "north")] * 2


@pytest.mark.parametrize("other", [{"tenantId": "south"}, {"tenantId": ""}, {"withoutTenantId": True}])
def test_messages_and_signals_for_another_tenant_reach_nobody(api, name, other):
    signal = step("intermediateCatchEvent", "listen", content='<signalEventDefinition signalRef="signal"/>')
    start(api, name, RECEIVE, signal)

    assert api.status("message", messageName=name, **other) == 400
    assert api.status("message", messageName=name, tenantId="north") == 204
    api.post("signal", name=name, **other)
    assert api.get("process-instance/count", processDefinitionKey=name) == {"count": 1}
    api.post("signal", name=name, tenantId="north")
    assert api.get("process-instance/count", processDefinitionKey=name) == {"count": 0}


@pytest.mark.parametrize("options", [{"tenant-id": "south"}, {}])
def test_a_second_tenant_is_sent_to_another_cluster(ours, name, options):
    start(ours, name)
    response = ours.send("POST", "deployment/create", data=options, files={"a": ("a.bpmn", model(name, REVIEW))})
    assert_refused(response, 400, "Use another cluster")
    assert len(ours.get("process-definition", key=name)) == 1
