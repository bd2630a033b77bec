"""The rules of Camunda 8's documentation: modeler/bpmn/user-tasks."""

import json

import pytest
from flowplane_engine.languages.bpmn.assignments import read_attribute
from flowplane_engine.languages.bpmn.reading.activities import USER_TASK_TYPE
from tests.conformance.variable_models import play
from tests.core.scenario import Scenario
from tests.languages.bpmn import build as b


def approve(native=True, **options):
    return b.user_task("approve", native, **options)


def read(scenario, name):
    (task,) = scenario.all_jobs()
    return read_attribute(json.loads(task.headers), name)


def deploy_form(scenario, text, *others, **settings):
    form = json.dumps({"id": "form", "components": [{"type": "text", "text": text}], **settings}).encode()
    return str(scenario.do(scenario.engine.deploy, [("a.form", form), *others])[0].model.key)


@pytest.mark.parametrize(("outputs", "expected"), [({}, {"x": 1}), ({"y": "=x"}, {"y": 1})])
def test_the_instance_waits_for_the_task_and_takes_its_variables(outputs, expected):
    scenario, key = play(approve(outputs=outputs))
    scenario.do(scenario.engine.complete_job, scenario.all_jobs()[0].key, b'{"x": 1}')
    assert scenario.results[key] == expected


@pytest.mark.parametrize("assignee", ["Ada", '="Ada"'])
def test_the_assignee_is_a_text_or_an_expression(assignee):
    scenario, _ = play(approve(assignment={"assignee": assignee}))
    assert read(scenario, "assignee") == "Ada"


@pytest.mark.parametrize("name", ["candidateUsers", "candidateGroups"])
@pytest.mark.parametrize("text", ["a, b", '=["a", "b"]'])
def test_candidates_are_names_with_commas_or_an_expression(name, text):
    scenario, _ = play(approve(assignment={name: text}))
    assert read(scenario, name) == ["a", "b"]


@pytest.mark.parametrize("native", [False, True])
@pytest.mark.parametrize("owner", [["ada"], {"name": "ada"}, True])
def test_the_assignee_must_be_a_string(native, owner):
    scenario, key = play(approve(native, assignment={"assignee": "=owner"}), variables={"owner": owner})
    scenario.set(key, owner="ada")
    scenario.resolve()
    assert read(scenario, "assignee") == "ada"


@pytest.mark.parametrize("native", [False, True])
@pytest.mark.parametrize("text", ["=[1]", "=true", "={a: 1}", '=[["a"]]'])
def test_candidates_must_be_a_list_of_strings(native, text):
    scenario, _ = play(approve(native, assignment={"candidateGroups": text}))
    assert len(scenario.incidents()) == 1


def test_difference_a_number_is_a_name_and_a_single_name_is_a_list():
    scenario, _ = play(approve(assignment={"assignee": "=42", "candidateGroups": '="sales"'}))
    assert read(scenario, "assignee") == "42"
    assert read(scenario, "candidateGroups") == ["sales"]


@pytest.mark.parametrize("name", ["dueDate", "followUpDate"])
@pytest.mark.parametrize("text", ["2030-01-01T12:00:00+02:00", '=date and time("2030-01-01T10:00:00Z")'])
def test_a_date_is_a_text_or_an_expression(name, text):
    scenario, _ = play(approve(schedule={name: text}))
    assert read(scenario, name) == "2030-01-01T10:00:00.000Z"


@pytest.mark.parametrize(("native", "text"), [(True, '="soon"'), (True, "=1"), (False, "=[1]")])
def test_a_date_must_be_a_date_and_time(native, text):
    scenario, _ = play(approve(native, schedule={"dueDate": text}))
    assert len(scenario.incidents()) == 1


@pytest.mark.parametrize(("priority", "expected"), [(None, 50), ("0", 0), ("=100", 100)])
def test_the_priority_is_fifty_unless_it_is_given(priority, expected):
    scenario, _ = play(approve(priority=priority))
    assert read(scenario, "priority") == expected


@pytest.mark.parametrize("priority", ["=101", "=-1", "=1.5"])
def test_the_priority_must_be_a_whole_number_up_to_a_hundred(priority):
    scenario, _ = play(approve(priority=priority))
    assert len(scenario.incidents()) == 1


@pytest.mark.parametrize(("binding", "version"), [(None, 2), ("latest", 2), ("deployment", 0), ("versionTag", 1)])
def test_the_binding_selects_the_version_of_the_form(binding, version):
    file = b.process(b.start(), approve(form={"formId": "form", "bindingType": binding, "versionTag": "v1"}))
    scenario = Scenario()
    forms = [
        deploy_form(scenario, "a", ("a.bpmn", file)),
        deploy_form(scenario, "b", versionTag="v1"),
        deploy_form(scenario, "c"),
    ]
    scenario.start()
    assert read(scenario, "formKey") == forms[version]


def test_difference_a_missing_form_is_only_a_warning():
    file = b.process(b.start(), approve(form={"formId": "missing"}))
    (deployed,) = Scenario().engine.deploy([("a.bpmn", file)])
    assert [(it.element_id, it.code) for it in deployed.warnings] == [("approve", "MISSING_MODEL")]


def test_a_task_can_refer_to_an_external_form():
    scenario, _ = play(approve(form={"externalReference": "mine"}))
    assert read(scenario, "externalReference") == "mine"


def test_a_task_has_its_headers():
    scenario, _ = play(approve(headers={"colour": "red"}))
    assert json.loads(scenario.all_jobs()[0].headers)["colour"] == "red"


def test_a_listener_has_three_retries_by_default():
    scenario, _ = play(approve(listeners={"creating": "check"}))
    assert scenario.take("check")[0].retries == 3


def test_without_the_extension_a_task_is_a_job_with_its_assignment_in_headers():
    scenario, _ = play(approve(False, assignment={"assignee": "ada"}))
    assert not scenario.engine.state.user_tasks
    assert json.loads(scenario.take(USER_TASK_TYPE)[0].headers)["io.camunda.zeebe:assignee"] == "ada"
