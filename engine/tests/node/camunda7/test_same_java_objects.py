"""FEEL has no type for a Java set, array or UUID. In the suite `servers`, Camunda 7 must pass these tests too."""

import pytest
from tests.core.camunda7.build import decisions, literal, table
from tests.node.camunda7.client import AS_JSON, REVIEW, model, new_name, step, typed

ID = "00000000-0000-0001-0000-000000000002"
SET = "java.util.HashSet<java.lang.String>"


def java(class_name, json):
    return typed("Object", json, objectTypeName=class_name, **AS_JSON)


WITHOUT_TYPE = {
    "set": java("java.util.HashSet", '["a"]'),
    "set of dates": java("java.util.Set<java.util.Date>", "[1801389600250]"),
    "array": java("[Ljava.lang.String;", '["a"]'),
    "primitives": java("[I", "[1]"),
    "deque": java("java.util.ArrayDeque", '["a"]'),
    "uuid": java("java.util.UUID", f'"{ID}"'),
}
LISTS = "Vector", "Stack", "Collection<java.lang.String>", "Queue", "Deque", "concurrent.CopyOnWriteArrayList"
GIVEN = {
    "tags": java(SET, '["a"]'),
    "groups": java(f"java.util.ArrayList<{SET}>", '[["a"]]'),
    "byName": java(f"java.util.HashMap<java.lang.String,{SET}>", '{"x":["a"]}'),
    "id": WITHOUT_TYPE["uuid"],
    "paid": java("java.time.Instant", "5"),
    "count": typed("Integer", 7),
}
# What Camunda 7 gives, where a cluster gives an incident.
REFUSED = {
    "count(tags)": None,
    'list contains(tags, "a")': None,
    '"a" in tags': None,
    "tags[1]": None,
    'some tag in tags satisfies tag = "a"': None,
    "tags.size": 1,
    'tags.contains("a")': True,
    "count(byName.x)": None,
    'count(get value(byName, "x"))': None,
    "count(groups[1])": None,
    "sum(groups.size)": 1,
    "count(groups[size = 1])": 1,
    "id.mostSignificantBits": 1,
    "paid.epochSecond": 5,
}


def juel(decision, element):
    return decision.replace(f"<{element}", f'<{element} expressionLanguage="juel"')


def check(name, source, cell, source_type=""):
    """Return a table that tells whether an input passes a cell."""
    rules = [(cell, "true"), ("-", "false")]
    found = table(name, source, {"result": "boolean"}, rules, source_type=source_type, hitPolicy="FIRST")
    return juel(found, "inputExpression") if "${" in source else found


def decide(api, name, variables, *content):
    """Return the result of a business rule task, or the message of its incident."""
    api.deploy(decisions(*content).replace(b' typeRef=""', b""), "rules.dmn")
    settings = f'camunda:decisionRef="{name}" camunda:resultVariable="result" camunda:mapDecisionResult="singleEntry"'
    api.deploy(model(name, step("businessRuleTask", "decide", settings), REVIEW))
    instance = api.start(name, variables=variables)
    for incident in api.get("incident", processInstanceId=instance):
        return {"value": incident["incidentMessage"]}
    return api.variables(instance)["result"]


def evaluate(api, variables, text):
    name = new_name()
    return decide(api, name, variables, literal(name, "result", text))["value"]


def assert_refused_or(expected, found, api, ours):
    if api is ours:
        assert "is a Java set, array or other object for which FEEL has no type" in str(found)
    else:
        assert found == expected


@pytest.mark.parametrize("kind", WITHOUT_TYPE)
def test_feel_finds_no_items(api, ours, kind):
    found = evaluate(api, {"x": WITHOUT_TYPE[kind]}, "count(x)")

    assert_refused_or(None, found, api, ours)


@pytest.mark.parametrize("text", REFUSED)
def test_a_look_inside_gives_an_incident(api, ours, text):
    assert_refused_or(REFUSED[text], evaluate(api, GIVEN, text), api, ours)


@pytest.mark.parametrize("source", ["tags", "${tags}", "${byName.keySet()}"])
def test_a_cell_that_looks_inside_its_input_gives_an_incident(api, ours, name, source):
    found = decide(api, name, GIVEN, check(name, source, 'list contains(?, "a") or list contains(?, "x")'))

    assert_refused_or(False, found["value"], api, ours)


def test_a_set_stays_one_in_the_output_of_a_required_decision(api, ours, name):
    required = literal("given", "copy", "${tags}", expressionLanguage="juel")

    found = decide(api, name, GIVEN, required, literal(name, "result", "count(copy)", requires=["given"]))

    assert_refused_or(None, found["value"], api, ours)


@pytest.mark.parametrize(
    "condition",
    ["!empty tags", "tags.contains('a')", "byName.x.size() == 1", "groups[0].size() == 1", f"id.toString() == '{ID}'"],
)
def test_juel_looks_inside_when_a_client_evaluates_the_decision(ours, name, condition):
    """Camunda 7 fails this request, and gives these results only to a business rule task."""
    ours.deploy(decisions(literal(name, "result", f"${{{condition}}}", expressionLanguage="juel")), "rules.dmn")

    (row,) = ours.post(f"decision-definition/key/{name}/evaluate", variables=GIVEN)

    assert row["result"]["value"] is True


def test_a_variable_named_item_is_not_the_item_of_a_filter(api):
    assert evaluate(api, {"item": WITHOUT_TYPE["uuid"]}, "some number in [1] satisfies number = missing") is False


@pytest.mark.parametrize("class_name", LISTS)
def test_any_list_has_its_items(api, class_name):
    assert evaluate(api, {"x": java(f"java.util.{class_name}", '["a"]')}, 'list contains(x, "a")') is True


def test_a_use_that_does_not_look_inside_has_the_same_result(api):
    text = f'string([tags, tags != null, id = "{ID}", count(groups), byName, {{a: id}}])'

    assert evaluate(api, GIVEN, text) == "[{}, true, null, 1, {x:{}}, {a:{}}]"


@pytest.mark.parametrize(
    ("source", "source_type", "cell", "passes"),
    [
        ("tags", "", '"a"', False),
        ("tags", "", "not(null)", True),
        ("tags", "string", '"{}"', True),
        ('"a"', "", "tags", False),
        ('["a", count, 0.00001, null, byName]', "string", '"[a, 7, 1.0E-5, null, {x={}}]"', True),
        ("${tags}", "string", '"[a]"', True),
        ("${id}", "", f'"{ID}"', False),
        ("${id}", "string", f'"{ID}"', True),
    ],
)
def test_which_cells_it_passes(api, name, source, source_type, cell, passes):
    assert decide(api, name, GIVEN, check(name, source, cell, source_type))["value"] is passes


@pytest.mark.parametrize(
    ("variable", "class_name"), [("tags", "java.util.HashSet"), ("id", "java.util.UUID"), ("count", "Integer")]
)
def test_a_result_of_juel_keeps_its_class(api, name, variable, class_name):
    found = decide(api, name, GIVEN, literal(name, "result", f"${{{variable}}}", expressionLanguage="juel"))

    assert found["valueInfo"].get("objectTypeName", found["type"]).partition("<")[0] == class_name


def test_a_decision_of_camunda_8_reads_a_set_as_a_list(ours, name):
    file = decisions(literal(name, "result", "count(tags)"))
    platform = b'xmlns:m="http://camunda.org/schema/modeler/1.0" m:executionPlatform="Camunda Cloud"'
    ours.deploy(file.replace(b"<definitions ", b"<definitions %b " % platform), "rules.dmn")

    (row,) = ours.post(f"decision-definition/key/{name}/evaluate", variables=GIVEN)

    assert row["result"]["value"] == 1
