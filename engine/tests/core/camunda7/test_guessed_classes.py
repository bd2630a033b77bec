"""A type is marked as guessed only once no node of an earlier release could give that mark to a client."""

import pytest
from flowplane_engine.core.limits.host import StaticHost
from flowplane_engine.core.limits.memory_limits import MemoryLimits
from tests.core.camunda7.build import Camunda7, external, line, parameters


@pytest.mark.parametrize(("common_format", "value"), [(7, 7), (8, (7, "Integer?"))])
def test_the_mark_waits_for_the_upgrade_of_all_nodes(common_format, value):
    scenario = Camunda7(line(external("work", parameters({"id": "${order.id}"}))))
    scenario.engine.take_over(MemoryLimits(), StaticHost(common_format=common_format))

    scenario.start({"order": ({"id": 7}, "Object:com.example.Order")})

    (job,) = scenario.all_jobs()
    assert scenario.job_variables(job)["id"] == value
    assert (scenario.engine.state.format == 8) == (common_format == 8)
