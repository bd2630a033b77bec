"""The cluster variable that declares an application's classes: its checks, its warning, and an import's demand."""

import json

import pytest
from flowplane_engine.core.records.requests import ClusterVariable
from flowplane_engine.core.rejections import CommandRejected
from flowplane_engine.languages.bpmn.dialects import DialectChoice
from tests.core.camunda7.build import Camunda7, decisions, external, line, literal, node, parameters, tag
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
        ({ORDER: {"ids": "Map<Long, java.util.List>"}}, "needs the type of its items"),
        ({"com.shop.Order.Line": {}}, "has a dot before an inner class"),
        ({ORDER: {"lines": "List<com.shop.Order.Line>"}}, "has a dot before an inner class"),
        ({ORDER: {"id": "Lung"}}, "the unknown type Lung"),
        ({ORDER: {"items": "List<Item>"}}, "the unknown type Item. Give a class of your own with its package"),
        ({ORDER: {"at": "java.sql.Timestamp"}}, "or write Object"),
        ({ORDER: {"id": "long ="}}, "needs its initial value as JSON"),
        ({ORDER: {"id": "long = 0L"}}, "needs its initial value as JSON"),
        ({ORDER: {"id": "= 0"}}, "needs a type"),
        ({ORDER: {"id": "long = null"}}, "has the initial value null, which does not fit the type long"),
        ({ORDER: {"id": "int = 1.5"}}, "does not fit"),
        ({ORDER: {"id": "String = 0"}}, "does not fit"),
        ({ORDER: {"id": "boolean = []"}}, "does not fit"),
        ({ORDER: {"id": 'Date = "soon"'}}, "does not fit"),
        ({ORDER: {"ids": "List<Long> = {}"}}, "does not fit"),
        ({ORDER: {"id": "short = 70000"}}, "does not fit"),
        ({ORDER: {"id": f"long = {2**63}"}}, "does not fit"),
        ({ORDER: {"next": f'{ORDER} = "none"'}}, "does not fit"),
        ({ORDER: {"next": f"{ORDER} = {{}}"}}, "has an initial value that contains itself"),
        ({ORDER: {"part": "com.shop.Part = {}"}, "com.shop.Part": {"id": "long"}}, "Part lacks id."),
        ({ORDER: {"due": f"Date = {2**63 - 1}"}}, "does not fit"),
        ({ORDER: {"fee": "BigDecimal = 10.00"}}, 'in quotes, or it loses digits: "10.00"'),
        ({ORDER: {"note": f'String = "{"a" * 300}"'}}, "more than 300 characters"),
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


def evaluate(expression, fields, value, class_name=ORDER):
    """Return an input parameter as `typed` takes it, or the message of its incident."""
    scenario = Camunda7(line(external("work", parameters({"value": f"${{{expression}}}"}))))
    declare(scenario, {ORDER: fields})
    scenario.start({"order": (value, f"Object:{class_name}"), "longs": ([7], "Object:java.util.List<java.lang.Long>")})
    for incident in scenario.incidents():
        return incident.message
    (job,) = scenario.all_jobs()
    return scenario.job_variables(job)["value"]


@pytest.mark.parametrize(
    ("expression", "field_type", "expected"),
    [
        ("longs.contains(order.id)", "int", False),
        ("longs.contains(order.id)", "Object", True),
        ("order.id", "long", (7, "Long")),
        ("order.id", "Object", (7, "Integer?")),
    ],
)
def test_each_field_is_declared_or_guessed_by_itself(expression, field_type, expected):
    assert evaluate(expression, {"id": field_type}, {"id": 7, "other": 7}) == expected


@pytest.mark.parametrize("value", [7, "2030-01-01", [], {}])
def test_a_field_that_needs_a_declaration_gives_an_incident_without_one(value):
    message = evaluate("order.other", {}, {"other": value})

    assert "declare 'other' of com.shop.Order in the cluster variable JAVA_CLASSES" in message


def test_the_size_of_a_list_of_objects_is_no_guess():
    assert evaluate("longs.contains(order.size())", {}, [{"id": 1}] * 7, f"java.util.List<{ORDER}>") is False


@pytest.mark.parametrize(("value", "item"), [([7], "order[0]"), ([{"id": 7}], "order[0].id")])
def test_the_items_of_an_own_class_that_is_a_list_are_guessed(value, item):
    assert evaluate(f"longs.contains({item})", {}, value, "com.shop.Orders") is True


def test_an_inner_object_keeps_its_json():
    order = {"part": {"due": 1_893_484_800_000, "part": None}, "due": None}

    assert evaluate("order.part", {"part": ORDER, "due": "Date"}, order) == (order["part"], f"Object:{ORDER}")


def test_a_field_whose_json_does_not_fit_its_type_gives_an_incident():
    message = evaluate("order.due", {"due": "Date"}, {"due": "31.12.2030"})

    assert "declares the field 'due' of com.shop.Order as a java.util.Date, but its JSON is none" in message


def test_an_undeclared_property_that_the_json_lacks_gives_an_incident():
    assert "the JSON of com.shop.Order has no 'retries'" in evaluate("order.retries lt 3", {}, {})


@pytest.mark.parametrize("expression", ["order.part.retries", "order.retries", "JSON(order)"])
@pytest.mark.parametrize("field_type", ["int", "Integer"])
def test_an_object_that_lacks_a_field_without_an_initial_value_gives_an_incident(expression, field_type):
    message = evaluate(expression, {"retries": field_type, "part": f"{ORDER} = null"}, {"retries": 1, "part": {}})

    assert "the JSON of com.shop.Order lacks retries." in message


def test_an_object_of_an_undeclared_class_gives_no_null_beside_a_declared_one():
    message = evaluate("order.address.floor lt 3", {"address": "com.shop.Address"}, {"address": {}})

    assert "the JSON of com.shop.Address has no 'floor'" in message


def test_a_big_decimal_in_quotes_keeps_the_scale_of_its_initial_value():
    assert evaluate("(order.fee / 3).toString()", {"fee": 'BigDecimal = "10.00"'}, {}) == "3.33"


def test_adding_initial_values_counts_towards_the_limits_of_an_expression():
    fields = {f"field{number}": "int = 0" for number in range(1000)}

    assert "too many steps" in evaluate("order.size()", fields, [{}] * 2000, f"java.util.List<{ORDER}>")


@pytest.mark.parametrize(
    ("declaration", "expected"),
    [
        ("Integer = null", None),
        ("long = 3", (3, "Long")),
        ("boolean = false", False),
        ('String = "a = b"', "a = b"),
        ('com.shop.State = "NEW"', "NEW"),
    ],
)
def test_a_field_that_the_json_lacks_has_its_initial_value(declaration, expected):
    assert evaluate("order.it", {"it": declaration}, {}) == expected


def test_null_in_the_json_replaces_the_initial_value():
    assert evaluate("order.it == null", {"it": 'String = "EUR"'}, {"it": None}) is True


def test_the_order_of_an_enum_gives_an_incident():
    order = {"state": "NEW", "next": "APPROVED"}
    fields = dict.fromkeys(order, "com.shop.State")

    assert "orders the constants of an enum" in evaluate("order.state lt order.next", fields, order)
    assert evaluate("order.state.toString() > order.next.toString()", fields, order) is True
    assert evaluate("order.state > order.next", dict.fromkeys(order, "String"), order) is True


@pytest.mark.parametrize(("classes", "count"), [(None, 1), ({}, 0), ({ORDER: {}}, 0)])
def test_a_property_gets_a_warning_and_is_null_until_the_cluster_has_the_variable(classes, count):
    scenario = Camunda7(line())
    if classes is not None:
        declare(scenario, classes)

    tasks = [external(topic, parameters({"text": "${empty order.note}"})) for topic in ("first", "second")]
    (deployed,) = scenario.deploy(line(*tasks))
    scenario.start(DUE)

    assert [it.code for it in deployed.warnings].count("UNDECLARED_CLASSES") == count
    assert len(scenario.all_jobs()) == count
    assert len(scenario.incidents()) == 1 - count


def decide(decision, expression, variables, classes=None, shape="singleEntry"):
    """Return what an expression makes of the result `it`, or the message of an incident."""
    task = node("businessRuleTask", "decide", c_decisionRef="it", c_resultVariable="it", c_mapDecisionResult=shape)
    process = line(task, external("work", parameters({"value": f"${{{expression}}}"})))
    scenario = Camunda7(process, decisions(literal("it", "result", decision)))
    if classes is not None:
        declare(scenario, classes)
    scenario.start(variables | {"longs": ([7], "Object:java.util.List<java.lang.Long>")})
    for incident in scenario.incidents():
        return incident.message
    (job,) = scenario.all_jobs()
    return scenario.job_variables(job)["value"]


SEVEN = {"order": ({"id": 7, "due": "2030-01-01", "name": "Ada"}, f"Object:{ORDER}")}
DECLARED = {ORDER: {"id": "long", "due": "LocalDate", "name": "String"}}


def test_a_decision_names_all_fields_of_its_object_that_need_a_declaration():
    assert decide("order.name", "it", SEVEN, {}).endswith("These have no declaration: id, due, name")


def test_a_decision_needs_the_class_of_an_initial_value():
    classes = {ORDER: DECLARED[ORDER] | {"address": "com.shop.Address = {}"}}

    assert "declare those of com.shop.Address" in decide("order.address = {}", "it", SEVEN, classes)


def test_an_incident_names_all_fields_that_lack_an_initial_value():
    assert "lacks id, due. Camunda 7" in evaluate("order.id", {"id": "long", "due": "Date"}, {})


@pytest.mark.parametrize("classes", [None, {ORDER: {"id": "Object", "due": "String", "name": "String"}}])
def test_a_guessed_field_in_a_decisions_result_is_still_guessed(classes):
    assert decide("order", "longs.contains(it.id) and it.id.equals(longs.size() * 7)", SEVEN, classes) is True


@pytest.mark.parametrize("shape", ["singleResult", "resultList"])
@pytest.mark.parametrize("count", [2, 40, 60_000])
def test_each_whole_number_of_a_mixed_result_is_a_long(count, shape):
    limits = {f"limit{number}": 7 for number in range(count)} | {"name": "Ada", "inner": [{"id": 7}, 7.5]}
    found = "it.result" if shape == "singleResult" else "it[0].result"
    checks = f"{found}.limit1.equals(7) and {found}.inner[0].id.equals(7)"
    checks += f" and !integers.contains({found}.limit1) and {found}.day.year == 2030"
    variables = {"limits": limits, "integers": [7]}

    assert decide('context put(limits, "day", date("2030-01-08"))', checks, variables, shape=shape) is True


def test_a_long_list_of_longs_names_its_class_for_a_worker():
    task = node(
        "businessRuleTask", "decide", c_decisionRef="it", c_resultVariable="it", c_mapDecisionResult="singleEntry"
    )
    scenario = Camunda7(line(task, external("work")), decisions(literal("it", "result", "ids")))
    ids = list(range(100_000))

    scenario.start({"ids": ids})

    (job,) = scenario.all_jobs()
    assert scenario.job_variables(job)["it"] == (ids, "Object:java.util.ArrayList<java.lang.Long>")


def test_a_result_is_guessed_while_nobody_has_declared_its_objects():
    assert decide("[order]", "integers.contains(it[0].id)", SEVEN | {"integers": [7]}) is True


def test_a_declaration_of_null_ends_the_incident_about_a_copy():
    assert '"currency": null' in decide("order", "empty it.currency", SEVEN, DECLARED)
    assert decide("order", "empty it.currency", SEVEN, {ORDER: DECLARED[ORDER] | {"currency": None}}) is True


def test_a_map_beside_the_copy_of_an_object_has_no_hidden_fields():
    assert decide('{order: order, extra: {note: "a"}}', "empty it.extra.currency", SEVEN, DECLARED) is True


def test_a_period_with_days_gives_an_incident():
    assert "P14D has days" in decide("today() + term", "it", {"term": ("P14D", "Object:java.time.Period")})


def test_a_decision_of_camunda_8_keeps_the_standards_times():
    task = node(
        "businessRuleTask", "decide", c_decisionRef="it", c_resultVariable="it", c_mapDecisionResult="singleEntry"
    )
    scenario = Camunda7(line(task, external("work")))
    formula = '[due = date and time("2030-01-08T09:00:00Z"), due.second, duration(term).days]'
    scenario.deploy(decisions(literal("it", "result", formula)), choice=DialectChoice.DETECT)

    scenario.start({"due": ("2030-01-08T09:00:00.500Z", "Date"), "term": ("P14D", "Object:java.time.Period")})

    (job,) = scenario.all_jobs()
    assert scenario.job_variables(job)["it"] == [False, 0.5, 14]


def test_a_field_that_is_declared_after_its_object_was_copied_is_not_null():
    copy = {"id": 7}, f'Object:java.util.LinkedHashMap{{"$copyOf":java.lang.Class<{ORDER}>}}'

    message = decide("1", "copy.currency", {"copy": copy}, {ORDER: {"id": "long", "currency": 'String = "EUR"'}})

    assert "evaluate the decision again or add the entry to the variable" in message


@pytest.mark.parametrize("formula", ["{overdue: [order][overdue]}", "for overdue in [false] return [order][overdue]"])
def test_a_name_that_the_expression_defines_may_be_a_getter_in_a_filter(formula):
    assert '"overdue": null' in decide(formula, "it", SEVEN, DECLARED)


def test_a_deep_result_keeps_its_longs():
    deep = json.loads('{"a":' * 290 + "7" + "}" * 290)

    assert decide("[deep]", f"longs.contains(it[0]{'.a' * 20}.size() * 7)", {"deep": deep}) is True


@pytest.mark.parametrize("formula", ["10 ** 400", "[order, huge]"])
def test_a_number_that_java_cannot_hold_gives_an_incident(formula):
    assert "the result is Infinity" in decide(formula, "it", SEVEN | {"huge": 10**400}, DECLARED)


def test_a_search_for_a_list_of_objects_gives_an_incident():
    assert "calls equals()" in decide("list contains([[order]], [order])", "it", SEVEN, DECLARED)


def test_the_copies_of_an_object_count_towards_the_limits_of_an_expression():
    order = dict.fromkeys(map(str, range(200)), True), f"Object:{ORDER}"
    formula = 'every i in 1..20000 satisfies context put(order, "n", i).n > 0'

    assert "too much data" in decide(formula, "it", {"order": order}, {ORDER: dict.fromkeys(order[0], "boolean")})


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
        (reading("${order[key]}"), ORDER, FIELDS, "due, id of com.shop.Order,"),
        (SCRIPT.replace("order.getDue()", "const { due } = order"), ORDER, FIELDS, "due of com.shop.Order,"),
        (SCRIPT, f"[L{ORDER};", [FIELDS], "due of com.shop.Order,"),
        (node("businessRuleTask", "bill", c_decisionRef="rules"), ORDER, FIELDS, "due, id, isPaid, name, note of"),
    ],
)
def test_an_import_names_the_undeclared_fields_that_a_model_may_read(following, class_name, value, named):
    refusal = stage(following, class_name, value).refusal

    assert f"may read {named}" in refusal
    declared = {"id": "long", "due": "LocalDate", "name": "String", "isPaid": "boolean", "note": "String"}
    assert stage(following, class_name, value, {ORDER: declared}).refusal == ""


@pytest.mark.parametrize(
    ("expression", "class_name"),
    [
        ("${other} ${execution.id}", ORDER),
        ("${order.id}", "java.util.HashMap"),
        ("${order.id}", "org.operaton.bpm.engine.variable.impl.VariableMapImpl"),
    ],
)
def test_an_import_needs_no_declaration_for_other_fields(expression, class_name):
    assert stage(reading(expression), class_name, FIELDS).refusal == ""


def test_an_import_needs_the_class_itself_because_its_json_may_lack_a_property():
    following = reading("${order.name} ${order.isPaid} ${order.note} ${order.renamed}")

    assert "may read the properties of com.shop.Order," in stage(following, ORDER, FIELDS).refusal
    assert stage(following, ORDER, FIELDS, {ORDER: {}}).refusal == ""


def test_an_import_needs_the_initial_value_of_a_field_that_the_json_of_a_used_variable_lacks():
    following = reading("${order[0].currency}")
    orders = f"java.util.ArrayList<{ORDER}>"
    value = [{"currency": "USD"}, {}]

    refusal = stage(following, orders, value, {ORDER: {"currency": "String"}}).refusal

    assert "lacks currency of com.shop.Order. Camunda 7 gives such a field its initial value" in refusal
    assert stage(following, orders, value, {ORDER: {"currency": 'String = "EUR"'}}).refusal == ""
    assert stage(reading("${other}"), orders, value, {ORDER: {"currency": "String"}}).refusal == ""
