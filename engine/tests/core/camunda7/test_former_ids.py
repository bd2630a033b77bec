"""What was imported keeps its id from Camunda 7."""

import pytest
from flowplane_engine.core.flow.former_ids import set_former_id
from flowplane_engine.core.rejections import CommandRejected
from msgspec.structs import replace
from tests.core.camunda7.build import Camunda7, external, line, listener, node, parameters


def test_expressions_see_former_ids_after_a_snapshot():
    ids = {"instance": "${execution.processInstanceId}", "definition": "${execution.processDefinitionId}"}
    review = node("userTask", "review", listener("complete", "execution.setVariable('task', task.id)", "task"))
    scenario = Camunda7(line(review, external("ship", parameters(ids))))
    (deployed,) = scenario.engine.state.processes.list_packed()
    imported = replace(deployed, key=deployed.key + 1, version=2, former_id="process:2:17")
    scenario.do(scenario.engine._deployments.receive, imported)
    scenario.start()
    (task,) = scenario.all_jobs()
    scenario.do(set_former_id, scenario.engine._tokens, task.process_instance, "101")
    scenario.do(set_former_id, scenario.engine._tokens, task, "105")
    scenario.restore_from_snapshot()

    scenario.do(scenario.engine.complete_user_task, task.key, b"{}")

    assert scenario.complete("ship") == {"instance": "101", "definition": "process:2:17", "task": "105"}


@pytest.mark.parametrize("former_id", ["", "a,b", "a/b", "x" * 65, "2251799813685250", "order:1:2251799813685250"])
def test_an_id_that_clients_could_not_use_is_refused(former_id):
    scenario = Camunda7(line(external("ship")))
    instance = scenario.engine.state.instances[scenario.start()]

    with pytest.raises(CommandRejected, match="cannot be kept"):
        scenario.do(set_former_id, scenario.engine._tokens, instance, former_id)
