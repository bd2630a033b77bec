"""When a type is marked as guessed. No node of an earlier release may give that mark to a client."""

import pytest
from flowplane_engine.core.limits.host import StaticHost
from flowplane_engine.core.limits.memory_limits import MemoryLimits
from tests.core.camunda7.build import Camunda7, external, line, parameters, repeat


@pytest.mark.parametrize(("common_format", "value"), [(7, 7), (8, (7, "Integer?"))])
def test_the_mark_waits_for_the_upgrade_of_all_nodes(common_format, value):
    scenario = Camunda7(line(external("work", parameters({"id": "${order.id}"}))))
    scenario.engine.take_over(MemoryLimits(), StaticHost(common_format=common_format))

    scenario.start({"order": ({"id": 7}, "Object:com.example.Order")})

    (job,) = scenario.all_jobs()
    assert scenario.job_variables(job)["id"] == value
    assert (scenario.engine.state.format == 8) == (common_format == 8)


def test_the_items_of_a_loop_have_no_mark_during_the_upgrade():
    scenario = Camunda7(line(external("work", repeat(True).replace("${items}", "${order.items}"))))
    scenario.engine.take_over(MemoryLimits(), StaticHost(common_format=7))
    scenario.start({"order": ({"items": [{"id": 7}, {"id": 8}]}, "Object:com.example.Order")})
    scenario.engine.take_over(MemoryLimits(), StaticHost(common_format=8))

    scenario.complete("work")

    (job,) = scenario.all_jobs()
    assert scenario.job_variables(job)["item"] == {"id": 8}


def test_the_object_of_a_script_has_no_guessed_classes():
    scenario = Camunda7(line(external("work", parameters({"id": "${order.id}"}))))

    scenario.start({"order": ({"id": 7}, 'Object:java.util.LinkedHashMap{"$origin":javascript}')})

    (job,) = scenario.all_jobs()
    assert scenario.job_variables(job)["id"] == 7
