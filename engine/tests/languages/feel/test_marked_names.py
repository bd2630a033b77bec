"""DMN's grammar admits combining marks in a name."""

import pytest
from flowplane_engine.core.rejections import CommandRejected
from flowplane_engine.languages.feel import Context, Expression
from tests.core.scenario import Scenario
from tests.languages.bpmn.build import catch, end, process, start, timer
from tests.languages.dmn.build import decision, decisions, literal


@pytest.mark.parametrize("name", ["राशि", "कुल राशि", "จำนวนเงิน", "cafe\u0301", "or\u030cech"])
def test_such_a_name_needs_no_backticks(name):
    assert Expression(f'={name} + "{name}"').evaluate(Context({name: "is "}, 0)) == f"is {name}"


def test_a_mark_begins_no_name():
    assert Expression("=1 + \u03015").error


@pytest.mark.parametrize(
    "file",
    [
        ("a.bpmn", process(start(), catch("wait", timer("=राशि")), end())),
        ("a.dmn", decisions(decision("rate", literal("राशि")))),
    ],
    ids=["process", "decision"],
)
def test_its_model_waits_until_all_nodes_can_read_it(file):
    scenario = Scenario(process(start(), end()))
    with pytest.raises(CommandRejected, match=r"1\.9\.0"):
        scenario.do(scenario.engine.deploy, [file], max_format=6)
