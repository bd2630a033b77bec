"""A value keeps its class in a list or a map that a model makes. In the suite `servers`, Camunda 7 must pass too."""

import pytest
from tests.core.camunda7.build import decisions, line, node, parameters, table, tag
from tests.node.camunda7.client import AS_JSON, typed

GIVEN = {
    "id": typed("Long", 7),
    "count": typed("Integer", 7),
    "due": typed("Date", "2030-01-01T08:00:00.000+0000"),
    "longs": typed("Object", "[7]", objectTypeName="java.util.ArrayList<java.lang.Long>", **AS_JSON),
}
# The type of an output, its cell, and what must be true of its `value`.
OUTPUTS = [
    ("long", "7", "longs.contains(value)"),
    ("", "7", "longs.contains(value)"),
    ("integer", "7", "!longs.contains(value)"),
    ("double", "7", "value.toString() == '7.0'"),
    ("date", '"2030-01-01T08:00:00"', "value.before(due) or !value.before(due)"),
]
SHAPES = {"singleResult": "result.get('out')", "collectEntries": "result[0]", "resultList": "result[0].get('out')"}


def read(api, name, maker, expression):
    """Return the text of an expression after an element has run."""
    shown = node("userTask", "shown", name=f"is ${{{expression}}}")
    api.deploy(line(maker, shown).replace(b'id="process"', f'id="{name}"'.encode()))
    instance = api.start(name, variables=GIVEN)
    (task,) = api.get("task", processInstanceId=instance)
    return task["name"].removeprefix("is ")


def decide(api, name, shape, outputs, rules):
    rules = table(name, "count", outputs, [("-", *cells) for cells in rules], hitPolicy="COLLECT")
    api.deploy(decisions(rules).replace(b' typeRef=""', b""), "rules.dmn")
    return node("businessRuleTask", "decide", c_decisionRef=name, c_resultVariable="result", c_mapDecisionResult=shape)


def make_list(*expressions):
    return tag("c:list", *(tag("c:value", f"${{{it}}}") for it in expressions))


def give(collection):
    return node("task", "give", parameters(outputs={"result": collection}))


@pytest.mark.parametrize("shape", SHAPES)
@pytest.mark.parametrize(("type_ref", "cell", "condition"), OUTPUTS)
def test_a_decisions_result_has_the_class_of_its_output(api, name, shape, type_ref, cell, condition):
    task = decide(api, name, shape, {"out": type_ref}, [[cell]])

    assert read(api, name, task, condition.replace("value", SHAPES[shape])) == "true"


@pytest.mark.parametrize("other", ["2.5", '"none"', "true"])
def test_many_rows_can_mix_whole_numbers_and_other_values(api, name, other):
    rules = [[f'"row {number}"', other if number % 2 else "7"] for number in range(200)]
    task = decide(api, name, "resultList", {"label": "string", "out": ""}, rules)

    assert read(api, name, task, f"longs.contains(result[198].out) and result[199].out == {other}") == "true"


@pytest.mark.parametrize(
    ("items", "condition"),
    [
        (["id"], "result.contains(7) and !result.contains(count)"),
        (["count"], "!result.contains(7) and result.contains(count)"),
        (["count", "id", "null", "due"], "result.indexOf(7) == 1 and result[3].time == due.time"),
        (["longs", "count"], "result[0].contains(7)"),
    ],
)
def test_the_items_of_a_list_keep_their_classes(api, name, items, condition):
    assert read(api, name, give(make_list(*items)), condition) == "true"


def test_the_entries_of_a_map_keep_their_classes(api, name):
    entries = {"id": "${id}", "count": "${count}", "due": "${due}", "ids": make_list("id")}
    task = give(tag("c:map", *(tag("c:entry", value, key=key) for key, value in entries.items())))
    condition = (
        "longs.contains(result.id) and !longs.contains(result.count) "
        "and result.due.time == due.time and result.ids.contains(7)"
    )

    assert read(api, name, task, condition) == "true"


def test_a_java_worker_can_read_the_type_of_a_list_with_its_own_class(ours, name):
    customer = typed("Object", '{"number":5000000000}', objectTypeName="com.example.Customer", **AS_JSON)
    inner = make_list("customer")
    file = line(give(tag("c:list", inner, make_list("id"))), node("userTask", "shown"))
    ours.deploy(file.replace(b'id="process"', f'id="{name}"'.encode()))
    instance = ours.start(name, variables=GIVEN | {"customer": customer})

    assert "Customer<" not in str(ours.variables(instance)["result"]["valueInfo"])


def test_a_list_can_hold_an_item_that_no_expression_can_read(ours, name):
    huge = typed("Object", '{"size":1e999}', objectTypeName="java.util.HashMap", **AS_JSON)
    file = line(give(make_list("id", "huge")), node("userTask", "shown"))
    ours.deploy(file.replace(b'id="process"', f'id="{name}"'.encode()))

    instance = ours.start(name, variables=GIVEN | {"huge": huge})

    assert len(ours.get("task", processInstanceId=instance)) == 1
