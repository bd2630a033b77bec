"""Only what release 1.6.0 cannot read raises the data format, and what it has stored still deploys."""

import pytest
from flowplane_engine.core.engine import CommandRejected, Engine
from flowplane_engine.core.records.events import ResourceDeployed
from flowplane_engine.core.records.requests import AddForm
from tests.core.scenario import Scenario
from tests.languages.bpmn.build import catch, process, script_task, start, timer
from tests.languages.dmn.build import decision, decisions, entries, knowledge_model, literal, needs, table

RECENT = {
    "timer": process(start(), catch("wait", timer("PT30s"))),
    "name": process(start(), script_task("copy", "=a$", "b")),
    "cell": decisions(decision("d", table(["x"], ["y"], ["> a$", "1"]))),
    "policy": decisions(decision("d", table([], ["y"], policy="PRIORITY"))),
    "function": decisions(decision("f", literal("function(n) n")), decision("d", literal("f(1)"), ["f"])),
    "box": decisions(decision("d", entries(a=literal("1")))),
    "knowledge": decisions(knowledge_model("f", literal("n")), decision("d", needs("f") + literal("f(1)"))),
}


@pytest.mark.parametrize("name", RECENT)
def test_a_recent_model_waits_for_the_upgrade(name):
    with pytest.raises(CommandRejected, match=r"need release 1\.7\.0"):
        Engine().deploy([("model", RECENT[name])], 4)
    assert Scenario(RECENT[name]).engine.state.format == 5


def test_earlier_models_keep_their_format():
    cycles = "R/2030-01-01T10:00:00Z[UTC]/PT1.5S", "0 0 0 15W JUL *", "0 0 0 L * *", "@midnight", "@annually"
    files = [process(start("start", timer(cycle=it))) for it in cycles]
    files.append(process(start("start", timer(date="2030-01-01T10:00:00@Asia/Phnom_Penh"))))
    files.append(decisions(knowledge_model("unused", "<for/>"), decision("d", literal("1"))))
    assert Scenario(*files).engine.state.format == 3


def test_a_form_must_be_json_unless_it_is_stored_already():
    engine, form = Engine(), b'{"id": "f", "max": NaN}'
    with pytest.raises(CommandRejected, match="has NaN, which is not valid JSON"):
        engine.deploy([("f.form", form)])
    engine.apply_all([ResourceDeployed(AddForm(engine.state.next_key(), 1, form, "f"))])
    (deployed,) = engine.deploy([("f.form", form)])
    assert (deployed.model.version, deployed.warnings[0].code) == (1, "INVALID_FORM")
