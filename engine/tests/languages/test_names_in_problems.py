"""Errors and warnings call an element by its name, and keep its id for programs."""

import pytest
from flowplane_engine.core.tables.files import read_models
from flowplane_engine.languages.bpmn.problems import ModelError
from tests.languages.dmn.build import decision, decisions, table

TASKS = b"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL"><process id="order">
<startEvent id="start"/><serviceTask id="a1" name="Charge&#10;card"/><serviceTask id="a2" name="Charge card"/>
<serviceTask id="ship"/></process></definitions>"""


def refuse(content):
    with pytest.raises(ModelError) as raised:
        read_models("model", content)
    return {element_id: message for message, element_id in raised.value.element_ids.items()}


def test_each_element_has_its_own_error_even_if_two_share_a_name():
    errors = refuse(TASKS)
    assert errors["a1"].startswith("The service task 'Charge card' ")
    assert errors["a2"] == f"{errors['a1']} Its id is 'a2'."
    assert errors["ship"].startswith("The service task 'ship' ")


def test_a_decisions_error_has_its_name_and_its_id():
    assert refuse(decisions(decision("risk", ""))) == {"risk": "The decision 'Risk' has no table and no expression."}


@pytest.mark.parametrize(
    ("result", "count"), [("nein", 1), ("geprüft", 1), ('"nein"', 0), ("total", 0), ("false", 0), ("a.b", 0), ("", 0)]
)
def test_a_result_without_quotes_gets_a_warning(result, count):
    (file,) = read_models("a.dmn", decisions(decision("risk", table(["total"], ["ok"], ["1", result], ["2", result]))))
    assert [f'write "{result}" with the quotes' in it.message for it in file.warnings] == [True] * count


def test_quotes_are_no_advice_for_a_column_of_booleans():
    model = decisions(decision("risk", table(["total"], ["ok"], ["1", "yes"])))

    (file,) = read_models("a.dmn", model.replace(b'name="ok"', b'name="ok" typeRef="boolean"'))

    (warning,) = file.warnings
    assert warning.message.endswith("which is null unless a variable has that name.")
