"""The history names the version of a form that a task shows, or that it showed when it ended."""

import json

import pytest
from flowplane_engine.languages.bpmn.dialects import DialectChoice
from flowplane_engine.view.history.projection import Projection
from tests.core.camunda7.build import line, node
from tests.view.scenario import ViewScenario
from tests.view.tasks.linked_form import CAMUNDA_8


def camunda_7(binding):
    return line(node("userTask", "fill", c_formRef="check", c_formRefBinding=binding))


class Forms(ViewScenario):
    """One task has begun with the first version of its form."""

    def __init__(self, model):
        super().__init__()
        self.titles = {}
        self.deploy("first", ("a.bpmn", model))
        self.start()

    def deploy(self, title, *others):
        self.wait(1)
        form = "a.form", json.dumps({"id": "check", "title": title}).encode()
        self.do(self.engine.deploy, [form, *others], choice=DialectChoice.DETECT)
        self.titles[str(self.engine.state.resources.latest_forms["check"].key)] = title

    def complete_task(self):
        (task,) = self.find("user-tasks")
        self.do(self.engine.complete_user_task, int(task["userTaskKey"]), b"{}")

    @property
    def shown(self):
        (task,) = self.find("user-tasks", state={"$in": ["CREATED", "COMPLETED"]})
        return self.titles.get(task["formKey"])


MODELS = pytest.mark.parametrize(
    ("model", "title"),
    [(camunda_7("latest"), "second"), (camunda_7("deployment"), "first"), (CAMUNDA_8, "first")],
    ids=["latest", "deployment", "Camunda 8"],
)


@MODELS
def test_only_camunda_7s_binding_latest_changes_an_open_tasks_form(model, title):
    forms = Forms(model)

    forms.deploy("second")

    assert forms.shown == title


@MODELS
def test_an_ended_task_keeps_the_form_that_it_ended_with(model, title):
    forms = Forms(model)
    forms.deploy("second")
    forms.complete_task()

    forms.deploy("third")

    assert forms.shown == title


@pytest.mark.parametrize("model", [camunda_7("latest"), CAMUNDA_8], ids=["Camunda 7", "Camunda 8"])
def test_no_other_form_replaces_the_deleted_one_of_an_ended_task(model):
    forms = Forms(model)
    (first,) = forms.titles
    forms.complete_task()
    forms.deploy("second")

    forms.do(forms.engine.delete_resource, int(first))

    assert forms.shown is None


@pytest.mark.parametrize("model", [camunda_7("deployment"), CAMUNDA_8], ids=["Camunda 7", "Camunda 8"])
def test_an_ended_task_keeps_the_version_that_had_replaced_its_deleted_one(model):
    forms = Forms(model)
    (first,) = forms.titles
    forms.deploy("second")
    forms.do(forms.engine.delete_resource, int(first))
    forms.complete_task()

    forms.deploy("third")

    assert forms.shown == "second"


def test_a_form_from_a_snapshot_does_not_change_an_ended_task():
    forms = Forms(camunda_7("latest"))
    forms.complete_task()
    forms.is_following = False
    forms.deploy("second")

    forms.continue_from_snapshot()

    assert forms.shown == "first"


@MODELS
def test_a_task_that_the_engine_1_8_has_stored_follows_the_same_rule(model, title):
    forms = Forms(model)
    with forms.database:
        forms.database.execute("UPDATE user_tasks SET form_tag = NULL")
    forms.projection = Projection(forms.database)

    forms.deploy("second")

    assert forms.shown == title
