"""Commands take the ids from Camunda 7, at a node of either cell."""

import pytest
from flowplane_engine.core.partitioning import partition_of_key
from tests.core.imports.sources import order
from tests.node.camunda7.client import RECEIVE, Api, assert_refused, model, typed
from tests.node.camunda7.instructing import draw, instruct
from tests.node.cells.cells import Cells
from tests.node.imports.steps import commit, stage
from tests.view.client import ViewClient

DEFINITION = "process:7:old"
NUMBERS = [str(number) for number in range(101, 109)]
UUID = "7c1e5a10-0b1d-11ef-9a3c-0242ac110002"

pytestmark = pytest.mark.product


@pytest.fixture(scope="module")
def cells(tmp_path_factory):
    with Cells(tmp_path_factory.mktemp("cells"), "--view", "yes") as cells:
        cells.wait_until_healthy()
        with ViewClient(cells.nodes[0].port) as client:
            commit(client, len(stage(client, *map(order, [*NUMBERS, UUID, "1"]))))
        yield cells


@pytest.fixture
def second(cells):
    with Api(cells.nodes[1].port, retries=True) as api:
        yield api


def test_a_worker_gets_former_ids_and_reports_with_them(second):
    second.put(f"process-instance/{UUID}/variables/total", value=7)
    (task,) = second.fetch("ship", processDefinitionId=DEFINITION, processVariables={"total": 7})

    assert second.report(task, "complete") == 204

    assert task["id"] == f"task-{UUID}1"
    assert task["processInstanceId"] == UUID
    assert task["processDefinitionId"] == DEFINITION
    assert draw(second, UUID) == "bill"
    assert_refused(second.send("POST", f"external-task/{task['id']}/unlock"), 404, task["id"])


def test_an_application_starts_by_its_stored_definition_id(second):
    assert second.post(f"process-definition/{DEFINITION}/start")["definitionId"] == DEFINITION


def test_an_instance_keeps_its_id_through_a_migration_to_its_end(second):
    content = model("later", RECEIVE, extra='<serviceTask id="ship" camunda:type="external" camunda:topic="ship"/>')
    (target,) = second.deploy(content)["deployedProcessDefinitions"]
    plan = second.post("migration/generate", sourceProcessDefinitionId=DEFINITION, targetProcessDefinitionId=target)
    second.post("migration/execute", migrationPlan=plan, processInstanceIds=["1"])
    second.post(
        "process-instance/1/modification", instructions=instruct("-ship +receive", ancestorActivityInstanceId="1")
    )

    (result,) = second.post("message", messageName="later", processInstanceId=1, resultEnabled=True)

    assert result["execution"]["processInstanceId"] == "1"
    assert second.ids("history/process-instance", finished=True, processDefinitionId=target) == {"1"}


def test_a_query_and_a_list_select_instances_in_both_cells(second):
    selection = {"processInstanceIds": NUMBERS[:4], "processInstanceQuery": {"processInstanceIds": NUMBERS[4:]}}

    second.put("process-instance/suspended", suspended=True, **selection)

    assert second.ids("process-instance", suspended=True) == set(NUMBERS)


def test_only_the_ids_that_a_missing_cell_may_have_get_503(cells, second):
    tasks = second.get("external-task", processInstanceIdIn=",".join(NUMBERS))
    by_cell = {partition_of_key(int(it["executionId"])): it["processInstanceId"] for it in tasks}
    assert second.send("GET", "process-instance/999").status_code == 404

    cells.kill_cell(2)

    try:
        with Api(cells.nodes[0].port, retries=True) as first:
            assert first.variables(by_cell[1]) == {"total": typed("Integer", 1)}
            assert first.http.get(f"process-instance/{by_cell[2]}").status_code == 503
    finally:
        cells.start_cell(2)
        cells.wait_until_healthy()
