"""Workers get the same typed variables as from Camunda 7.24.0."""

import json
from pathlib import Path

import pytest
from flowplane_engine.languages.bpmn.reading.activities import TASK_TYPES
from tests.core.camunda7.build import Camunda7, typed
from tests.core.camunda7.walks import WALKS


def drop_arguments(variable):
    """Camunda 7 has the items' classes in the serialized bytes, and not in the type's name."""
    if not isinstance(variable, tuple):
        return variable
    value, kind = variable
    kind = kind.partition("<")[0]
    return value if kind == "Object:java.util.ArrayList" else (value, kind)


def play(walk):
    scenario = Camunda7(*walk.files)
    key = scenario.start(walk.variables, business_id="order-1")
    seen = []
    for topic, variables in walk.steps:
        assert (scenario.problems(), set(scenario.jobs()) - TASK_TYPES) == ([], {topic.rstrip("!")})
        scenario.restore_from_snapshot()
        (job,) = scenario.take(topic.rstrip("!"))
        seen.append({name: drop_arguments(value) for name, value in scenario.job_variables(job).items()})
        if topic.endswith("!"):
            scenario.do(scenario.engine.throw_error, job.key, "E1", "Declined", typed(variables))
        else:
            scenario.do(scenario.engine.complete_job, job.key, typed(variables))
    assert scenario.results[key] is not None
    return json.loads(json.dumps(seen))


@pytest.mark.parametrize("name", WALKS)
def test_a_walk_gives_the_variables_of_camunda_7(name):
    recorded = json.loads(Path(__file__).with_name("walks.json").read_text())
    assert play(WALKS[name]) == recorded[name]
