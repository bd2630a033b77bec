"""Fields that nobody has declared are compared in their classes. In the suite `servers`, Camunda 7 must pass too."""

import pytest
from tests.core.camunda7.build import decisions, listener, literal, node, parameters, repeat, tag
from tests.node.camunda7.client import AS_JSON, new_name, typed
from tests.node.camunda7.own_classes import DUE_MS, GIVEN, ORDER_CLASS, deploy, java, read, show

TRUE_CONDITIONS = [
    "longs.contains(order.id)",
    "longs.indexOf(order.parts[0].id) == 1",
    "longs.contains(orders[0].id)",
    "!longs.contains(order.count)",
    "integers.contains(order.count)",
    "shorts.contains(order.shelf)",
    "order.id.equals(seven) and seven.equals(order.id)",
    "order.ids.contains(7) and order.ids.contains(order.id) and !order.ids.contains(9)",
    "order.ids == longs and order.ids.containsAll(longs)",
    "uuids.contains(order.reference) and order.reference.equals(uuid)",
    "days.contains(order.due) and days.contains(order.paid)",
    "order.due == day and order.paid == day and order.paid != later",
    "order.due lt later and order.paid lt later and later gt order.paid",
    "prices.contains(order.price)",
    "shares.contains(order.share)",
    "order.tags == labels",
    "byId[order.id] == 'Ada' and byId.containsKey(order.id) and byId.get(order.count) == null",
    "order.names[7] == 'Ada' and order.names.containsKey(seven) and order.names.getOrDefault(8, 'none') == 'none'",
    "order.names == byId and byId == order.names",
    "order.notes[uuid] == 'late'",
    "order.names.keySet().contains(seven) and longs.containsAll(order.names.keySet())",
    "order.count gt 1 and !integers.contains(3)",
    "!longs.contains(order.id.intValue())",
    "order.price lt prices[0] + 1",
    "order.price ge prices[0].doubleValue()",
]


@pytest.mark.parametrize("condition", TRUE_CONDITIONS)
def test_a_field_is_compared_in_its_class(api, name, condition):
    assert read(api, name, show(condition)) == ["is true"]


def test_a_value_beside_a_field_keeps_its_class(api, name):
    give = node("task", "give", parameters(outputs={"first": "${order.id}", "second": "${integers[0]}"}))

    assert read(api, name, give, show("second.equals(3)")) == ["is false"]


@pytest.mark.parametrize("condition", ["order.price ge prices[0]", "order.share == shares[0]"])
def test_a_comparison_that_depends_on_the_class_of_a_fraction_gives_an_incident(api, ours, name, condition):
    deploy(api, name, show(condition))

    instance = api.start(name, variables=GIVEN)

    if api is ours:
        (incident,) = api.get("incident", processInstanceId=instance)
        assert "declare the field in the cluster variable JAVA_CLASSES" in incident["incidentMessage"]
    else:
        assert [task["name"] for task in api.get("task", processInstanceId=instance)] == ["is true"]


@pytest.mark.parametrize(
    ("tags", "expected"), [(list(range(2000)), "is true"), ([0] * 2000, "is false")], ids=["equal", "other"]
)
def test_a_field_is_compared_with_a_large_set(api, name, tags, expected):
    order = java(ORDER_CLASS, {"tags": list(map(str, tags))})
    labels = java("java.util.HashSet<java.lang.String>", list(map(str, range(2000))))

    assert read(api, name, show("order.tags == labels"), variables={"order": order, "labels": labels}) == [expected]


@pytest.mark.parametrize(
    ("value", "condition"),
    [
        ("${order.id}", "longs.contains(copy)"),
        ("${order.reference}", "uuids.contains(copy)"),
        ("${order.due}", "days.contains(copy)"),
        ("${order.ids}", "copy.contains(seven)"),
        (tag("c:list", tag("c:value", "${order.id}"), tag("c:value", "${day}")), "copy.contains(seven)"),
        (tag("c:map", tag("c:entry", "${order.id}", key="id")), "longs.contains(copy.id)"),
    ],
)
def test_a_copy_of_a_field_is_compared_in_its_class(api, name, value, condition):
    give = node("task", "give", parameters(outputs={"first": value}))
    pass_on = node("task", "pass", listener("end", "execution.setVariable('copy', first)"))

    assert read(api, name, give, pass_on, show(condition)) == ["is true"]


@pytest.mark.parametrize(
    ("collection", "item", "count"),
    [("${order.ids}", "item", 2), ("orders", "item.id", 1), ("${order.names.keySet()}", "item", 1)],
)
def test_the_item_of_a_loop_is_compared_in_its_class(api, name, collection, item, count):
    loop = repeat(False).replace("${items}", collection)

    assert read(api, name, show(f"longs.contains({item})", loop)) == ["is true"] * count


def test_a_called_process_compares_a_field_in_its_class(api, name):
    called = new_name()
    deploy(api, called, show("longs.contains(id)"))
    passed = tag("c:in", sourceExpression="${order.id}", target="id"), tag("c:in", source="longs", target="longs")
    deploy(api, name, node("callActivity", "call", *passed, calledElement=called))

    api.start(name, variables=GIVEN)

    assert [task["name"] for task in api.get("task", processDefinitionKey=called)] == ["is true"]


def test_the_result_of_a_decision_is_compared_in_its_class(api, name):
    required = literal("customer", "id", "${order.id}", expressionLanguage="juel")
    rule = literal(name, "found", "${longs.contains(id) ? id : 0}", expressionLanguage="juel", requires=["customer"])
    api.deploy(decisions(required, rule), "rules.dmn")
    settings = {"c_decisionRef": name, "c_resultVariable": "result", "c_mapDecisionResult": "singleEntry"}

    found = read(api, name, node("businessRuleTask", "decide", **settings), show("longs.contains(result)"))

    assert found == ["is true"]


def send_back(ours, name, variables, change, condition, inputs=()):
    """Let a worker return its variable `value` as `change` makes it. Return what it got, and the condition's text."""
    deploy(
        ours, name, node("serviceTask", "work", parameters(inputs), c_type="external", c_topic=name), show(condition)
    )
    instance = ours.start(name, variables=variables)
    (task,) = ours.fetch(name)
    fetched = task["variables"]["value"]
    assert ours.report(task, "complete", variables={"result" if inputs else "value": change(fetched)}) == 204
    (shown,) = ours.get("task", processInstanceId=instance)
    return fetched, shown["name"]


def test_a_worker_gets_a_copied_field_with_the_type_of_its_json_and_can_return_it(ours, name):
    fetched, shown = send_back(ours, name, GIVEN, dict, "longs.contains(result)", {"value": "${order.id}"})

    assert fetched == typed("Integer", 7, hasGuessedClasses=True)
    assert shown == "is true"


MIXED = "java.util.HashMap<java.lang.String,java.lang.Object>"
EXACT = f'{MIXED}{{"id":java.lang.Long,"due":java.util.Date}}'
ENTRIES = {"id": 7, "due": "2030-01-01T08:00:00Z", "note": "x"}


@pytest.mark.parametrize(
    ("change", "condition"),
    [
        pytest.param(dict, f"value.due.time == {DUE_MS} and longs.contains(value.id)", id="as it came"),
        pytest.param(
            lambda _: java(MIXED, ENTRIES), f"value.due.time == {DUE_MS} and longs.contains(value.id)", id="unchanged"
        ),
        pytest.param(
            lambda _: java(MIXED, ENTRIES | {"note": "y"}),
            "value.due == day and longs.contains(value.id)",
            id="changed",
        ),
        pytest.param(lambda _: java("java.util.HashMap", ENTRIES), "!longs.contains(value.id)", id="another class"),
    ],
)
def test_a_mixed_collection_that_a_worker_sends_back_has_its_former_results(ours, name, change, condition):
    """Java's client makes the `valueInfo` anew, without `exactTypeName`. Under another class, it sends plain JSON."""
    fetched, shown = send_back(ours, name, GIVEN | {"value": java(EXACT, ENTRIES)}, change, condition)

    assert fetched["valueInfo"] == {"objectTypeName": MIXED, "exactTypeName": EXACT} | AS_JSON
    assert shown == "is true"
