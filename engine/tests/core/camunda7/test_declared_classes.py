"""The cluster variable that declares an application's classes: its checks, its warning, and an import's demand."""

import json

import pytest
from flowplane_engine.core.records.requests import ClusterVariable
from flowplane_engine.core.rejections import CommandRejected
from tests.core.camunda7.build import Camunda7, external, line, node, parameters, tag
from tests.core.imports.sources import Import, activity, instance, task, variable

ORDER = "com.shop.Order"
DUE = {"order": ({"due": 1_893_484_800_000}, f"Object:{ORDER}")}


def declare(scenario, classes):
    scenario.do(
        scenario.engine.change_cluster_variable, ClusterVariable("JAVA_CLASSES", False, json.dumps(classes).encode())
    )


@pytest.mark.parametrize(
    ("classes", "message"),
    [
        ([ORDER], "does not give each class its fields"),
        ({ORDER: ["id"]}, "does not give each class its fields"),
        ({"java.util.Date": {}}, "not the full name of one of your classes"),
        ({"class Order": {}}, "not the full name of one of your classes"),
        ({ORDER: {"id": 7}}, "the field 'id' of com.shop.Order needs a type"),
        ({ORDER: {"id": ""}}, "needs a type"),
        ({ORDER: {"ids": "List<Long"}}, "needs a type"),
        ({ORDER: {"ids": "List<Long>[]"}}, "needs a type"),
        ({ORDER: {"id": "private long"}}, "needs a type"),
        ({ORDER: {"id": "Lung"}}, "the unknown type Lung"),
        ({ORDER: {"items": "List<Item>"}}, "the unknown type Item. Give a class of your own with its package"),
        ({ORDER: {"at": "java.sql.Timestamp"}}, "or write Object"),
    ],
)
def test_a_wrong_declaration_is_refused(classes, message):
    with pytest.raises(CommandRejected, match=message):
        declare(Camunda7(line()), classes)


def test_a_running_instance_continues_once_its_field_is_declared():
    scenario = Camunda7(line(external("work", parameters({"time": "${order.due.time}"}))))
    scenario.start(DUE)
    (incident,) = scenario.incidents()
    assert "declare it in the cluster variable JAVA_CLASSES" in incident.message

    declare(scenario, {ORDER: {"due": " Date "}})
    scenario.do(scenario.engine.resolve_incident, incident.key)

    (job,) = scenario.all_jobs()
    assert scenario.job_variables(job)["time"] == 1_893_484_800_000


def test_a_field_beside_the_declared_ones_is_still_a_guess():
    scenario = Camunda7(line(external("work", parameters({"found": "${order.id.equals(7)}"}))))
    declare(scenario, {ORDER: {"due": "Date"}})

    scenario.start({"order": ({"id": 7, "due": 0}, f"Object:{ORDER}")})

    (job,) = scenario.all_jobs()
    assert scenario.job_variables(job)["found"] is True


def test_the_warning_ends_with_a_declaration():
    scenario = Camunda7(line())
    declare(scenario, {})

    (deployed,) = scenario.deploy(line(external("work", parameters({"text": "Due on ${order.due}"}))))

    assert [it.code for it in deployed.warnings] == ["POSSIBLE_BEAN"]


def stage(following, class_name, value, classes=None):
    scenario = Import(line(external("ship"), following))
    if classes:
        declare(scenario, classes)
    details = {"objectTypeName": class_name, "serializationDataFormat": "application/json"}
    order = variable("order", json.dumps(value), "a", type="Object", valueInfo=details)
    return scenario.stage(instance("a", activity("ship", "a1"), variables=[order], externalTasks=[task("ship", "a1")]))


def reading(expression):
    return external("bill", parameters({"value": expression}))


FIELDS = {"id": 7, "due": "2030-01-01", "name": "Ada", "isPaid": True, "note": None}
SCRIPT = node("scriptTask", "bill", tag("script", "order.getDue()"), scriptFormat="javascript")


@pytest.mark.parametrize(
    ("following", "class_name", "value", "named"),
    [
        (reading("${order.id + order.name}"), ORDER, FIELDS, "id of com.shop.Order,"),
        (reading("${order[0]['due']}"), f"java.util.ArrayList<{ORDER}>", [FIELDS], "due of com.shop.Order,"),
        (SCRIPT, f"[L{ORDER};", [FIELDS], "due of com.shop.Order,"),
        (node("businessRuleTask", "bill", c_decisionRef="rules"), ORDER, FIELDS, "due, id of com.shop.Order,"),
    ],
)
def test_an_import_names_the_undeclared_fields_that_a_model_may_read(following, class_name, value, named):
    refusal = stage(following, class_name, value).refusal

    assert f"may read {named}" in refusal
    assert stage(following, class_name, value, {ORDER: {"id": "long", "due": "LocalDate"}}).refusal == ""


@pytest.mark.parametrize(
    ("expression", "class_name"),
    [
        ("${order.name} ${order.isPaid} ${order.note}", ORDER),
        ("${order}", ORDER),
        ("${order.id}", "java.util.HashMap"),
        ("${order.id}", "org.camunda.bpm.engine.variable.impl.VariableMapImpl"),
    ],
)
def test_an_import_needs_no_declaration_for_other_fields(expression, class_name):
    assert stage(reading(expression), class_name, FIELDS).refusal == ""
