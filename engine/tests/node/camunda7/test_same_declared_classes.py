"""A declared field has the results that its class gives it. In the suite `servers`, Camunda 7 must pass too."""

import pytest
from tests.core.camunda7.build import decisions, literal, node, parameters, repeat, table, tag
from tests.node.camunda7.client import typed
from tests.node.camunda7.own_classes import (
    CLASSES,
    DUE_MS,
    INVOICE,
    INVOICE_CLASS,
    REFERENCE,
    WITH_INVOICE,
    declaring,
    deploy,
    java,
    list_of,
    read,
    redeclaring,
    show,
)

TEXTS = {
    "longs.contains(invoice.id)": "true",
    "longs.contains(invoice.count)": "false",
    "invoice.count.equals(7)": "false",
    "longs.contains(invoices[0].parts[0].id)": "true",
    "longs.contains(invoice.numbers[1])": "true",
    "invoice.due": "Tue Jan 01 09:00:00 CET 2030",
    "invoice.parts[0].due.time": str(DUE_MS),
    "invoice.due.before(later) and later.after(invoice.due)": "true",
    "invoice.reminders.contains(day)": "true",
    "invoice.price * 3": "59.97",
    "invoice.rate * 3": "59.97",
    "invoice.price * 3 - invoice.price": "39.98",
    "invoice.rate * 1.1": "21.989",
    "invoice.parts[0].price / 3": "33",
    "invoice.parts[1].price / 3": "33.4",
    "integers.contains(invoice.parts[0].count)": "true",
    "invoice.price ge prices[0]": "true",
    "invoice.rate ge prices[0]": "false",
    "uuids.contains(invoice.reference)": "true",
    f"invoice.reference.equals('{REFERENCE}')": "false",
    "invoice.state == 'OPEN'": "true",
    "invoice.names[7]": "Ada",
    "invoice.names.containsKey('7')": "false",
    "invoice.tags.equals(invoice.names.values())": "false",
    "invoice.currency": "EUR",
    "longs.contains(invoice.parts[1].attempts)": "true",
    "invoice.remarks.size()": "0",
    "invoice.address.country": "DE",
    "invoice.parts[1].count == 0": "true",
    "JSON(invoice.parts[1]).prop('currency').stringValue()": "EUR",
    "invoice.parts[1].due == null": "true",
    "execution.getVariableTyped('invoice').value.id.equals(7)": "true",
}


@pytest.fixture(scope="module", autouse=True)
def _declared(ours):
    with declaring(ours):
        yield


@pytest.mark.parametrize("expression", TEXTS)
def test_an_expression_has_the_same_text(api, name, expression):
    assert read(api, name, show(expression)) == [f"is {TEXTS[expression]}"]


def fetch_inputs(api, name, inputs, *content):
    deploy(api, name, node("serviceTask", "work", parameters(inputs), *content, c_type="external", c_topic=name))
    api.start(name, variables=WITH_INVOICE)
    (task,) = api.fetch(name)
    return task["variables"]


def test_a_worker_gets_a_field_with_its_type(api, name):
    fields = {"id": "Long", "count": "Integer", "rate": "Double", "due": "Date"}

    found = fetch_inputs(api, name, {field: f"${{invoice.{field}}}" for field in fields})

    assert {field: found[field]["type"] for field in fields} == fields
    assert [found[field]["valueInfo"] for field in fields] == [{}] * len(fields)


def test_a_worker_gets_an_inner_object_with_its_class(ours, name):
    """Camunda 7 would give these to the worker in Java's serialization."""
    loop = repeat(True).replace("${items}", "${invoice.parts}")
    both = tag("c:list", tag("c:value", "${invoice}"), tag("c:value", "${invoice.parts[0]}"))

    found = fetch_inputs(ours, name, {"part": "${invoice.parts[0]}", "both": both, "id": "${item.id}"}, loop)

    assert found["part"]["valueInfo"]["objectTypeName"] == INVOICE_CLASS
    assert found["item"]["valueInfo"]["objectTypeName"] == INVOICE_CLASS
    assert found["both"]["valueInfo"]["objectTypeName"] == f"java.util.ArrayList<{INVOICE_CLASS}>"
    assert found["id"]["type"] == "Long"


@pytest.mark.parametrize("collection", ["${invoice.reminders}", "${inMilliseconds}"])
def test_a_loop_gives_a_date_that_its_json_has_as_a_number(api, name, collection):
    variables = WITH_INVOICE | {"inMilliseconds": list_of("java.util.Date", DUE_MS)}
    task = show("item.before(later) and inMilliseconds.contains(day)", repeat(False).replace("${items}", collection))

    assert read(api, name, task, variables=variables) == ["is true"]


def test_a_timer_takes_a_date_field(api, name):
    timer = tag("timerEventDefinition", tag("timeDate", "${invoice.due}"))
    deploy(api, name, node("intermediateCatchEvent", "wait", timer))

    instance = api.start(name, variables=WITH_INVOICE)

    assert [job["dueDate"] for job in api.get("job", processInstanceId=instance)] == ["2030-01-01T08:00:00.000+0000"]


def test_the_default_of_a_form_field_sees_the_types_of_its_variables(api, name):
    field = tag("c:formField", id="time", type="long", defaultValue="${invoice.due.time}")
    deploy(api, name, node("userTask", "shown", tag("c:formData", field)))
    (task,) = api.ids("task", processInstanceId=api.start(name, variables=WITH_INVOICE))

    assert api.get(f"task/{task}/form-variables", variableNames="time")["time"]["value"] == DUE_MS


def decide(api, name, decision, *required, shown="result", variables=WITH_INVOICE):
    api.deploy(decisions(decision, *required).replace(b' typeRef=""', b""), "rules.dmn")
    settings = {"c_decisionRef": name, "c_resultVariable": "result", "c_mapDecisionResult": "singleEntry"}
    return read(api, name, node("businessRuleTask", "decide", **settings), show(shown), variables=variables)


@pytest.mark.parametrize(
    "condition",
    [
        "invoice.due < later",
        "invoice.due = day",
        "invoice.due.year = 2030",
        "invoices[1].parts[1].due = day",
        "list contains(invoice.reminders, day)",
        "invoice.price * 3 = 59.97",
        "invoice.parts[1].count = 3",
        "invoice.parts[2].due = null",
        "invoice.parts.reference = [null, null]",
        'invoice.currency = "EUR"',
        "sum(invoice.parts.attempts) = 14",
        "count(invoices[attempts = 7]) = 1",
        "invoice.remarks = []",
        'invoice.address.country = "DE"',
        "invoice.parts[2].count = 0",
        "invoice.parts[2].state = null",
        "count(invoices[id = seven]) = 1",
        "invoice.seven = null",
        "count(invoices[item.id = 7]) = 1",
        'string(decimal(invoice.parts[1].rate + 2, 2)) = "2.00"',
        'context put(invoice, "note", 1).seven = null',
        "context merge(invoice, {note: 1}).seven = null",
        'not(list contains(get entries(invoice).key, "partCount"))',
        'invoice.address = {country: "DE"}',
    ],
)
def test_feel_sees_a_field_in_its_class(api, name, condition):
    assert decide(api, name, literal(name, "result", condition)) == ["is true"]


@pytest.mark.parametrize("source_type", ["", "date"])
def test_a_cell_compares_a_date_field(api, name, source_type):
    rules = [('> date and time("2030-01-01T08:59:00")', "true"), ("-", "false")]
    decision = table(name, "invoice.due", {"result": "boolean"}, rules, source_type=source_type, hitPolicy="FIRST")

    assert decide(api, name, decision) == ["is true"]


@pytest.mark.parametrize(
    "condition",
    [
        "invoice.partCount = 2",
        "sum(invoices.partCount) = 2",
        "count(invoices[partCount = 2]) = 1",
        'get value(invoice, "partCount") = 2',
    ],
)
def test_feel_gives_an_incident_for_a_property_that_only_the_class_has(api, ours, name, condition):
    names = decide(api, name, literal(name, "result", condition))

    if api is ours:
        assert f"the JSON of {INVOICE_CLASS} has no" in read_incident(ours, name)
    else:
        assert names == ["is true"]


def read_incident(ours, name):
    (incident,) = ours.get("incident", processDefinitionKeyIn=name)
    return incident["incidentMessage"]


def test_a_variable_in_a_filter_gives_an_incident_while_a_getter_may_hide_it(api, ours, name):
    decision = literal(name, "result", "count(invoices[partCount = 2])")

    names = decide(api, name, decision, variables=WITH_INVOICE | {"partCount": typed("Integer", 5)})

    if api is ours:
        assert 'as "partCount": null if the class has no such property' in read_incident(ours, name)
    else:
        assert names == ["is 1"]


DUE = TEXTS["invoice.due"]
RESULTS = [
    ("[7]", "result.contains(seven)", "true"),
    ('{ids: [7], name: "Ada", share: 7.5}', "longs.contains(result.ids[0])", "true"),
    ("invoice", "result.seven", ""),
    ("invoice", "result.due", DUE),
    ("invoice", "longs.contains(result.id)", "true"),
    ("invoice", "longs.contains(result.count)", "false"),
    ("invoice", "result.price * 3 - result.price", "39.98"),
    ("invoice", "result.tags", "[a]"),
    ("invoice", "result.names[7]", "Ada"),
    ("invoice", "result.reference", REFERENCE),
    ("invoice", "result.parts[0].due", DUE),
    ("invoice.parts[3]", "result.price / 3", "33.3"),
    ("invoice.address", "result", "{country=DE}"),
    ("invoices[id = 7]", "result[0].due", DUE),
    ("invoices", "longs.contains(result.get(0).get('count'))", "false"),
    ("{first: invoice}", "result.first.due", DUE),
    ('context put(invoice, "note", 1)', "result.due", DUE),
    ('context put(invoice, "count", 7)', "longs.contains(result.count)", "true"),
    ('context put(invoice, ["address", "floor"], 1)', "result.due", DUE),
    ("context merge({due: 1}, invoice, {note: 1})", "result.due", DUE),
]


@pytest.mark.parametrize("is_required", [False, True], ids=["to a task", "to a decision"])
@pytest.mark.parametrize(("formula", "expression", "expected"), RESULTS)
def test_a_result_of_feel_has_the_same_classes_inside(api, name, formula, expression, expected, is_required):
    invoice = INVOICE | {"parts": [*INVOICE["parts"], {"price": 100.0}]}
    variables = WITH_INVOICE | {"invoice": java(INVOICE_CLASS, invoice)}

    if is_required:
        text = f"${{''}}${{{expression}}}"
        reader = literal(name, "text", text, requires=[f"{name}a"], expressionLanguage="juel")
        names = decide(api, name, reader, literal(f"{name}a", "result", formula), variables=variables)
    else:
        names = decide(api, name, literal(name, "result", formula), shown=expression, variables=variables)

    assert names == [f"is {expected}"]


@pytest.mark.parametrize(
    ("aggregation", "type_ref", "outputs", "expected"),
    [
        ("SUM", "", ["0.1", "0.2"], "0.30000000000000004"),
        ("SUM", "double", ["0.1", "0.2"], "0.30000000000000004"),
        ("SUM", "", ["1.5", "2.5"], "4.0"),
        ("SUM", "", ['"1"', '"2"'], "3"),
        ("SUM", "number", ["1.5", "1.5"], "3.0"),
        ("SUM", "number", ["1", "2.0"], "3"),
        ("SUM", "", ["1.5 * 2", "1"], "4"),
        ("SUM", "", ["${1.5 * 2}", "1"], "4.0"),
        ("SUM", "", ["${3}", "1"], "4"),
        ("SUM", "", ["1 / 3", "1"], "1.3333333333333333"),
        ("SUM", "double", ["1", "2"], "3.0"),
        ("SUM", "long", ["1.0", "2"], "3"),
        ("MAX", "number", ["1.5", "2"], "2.0"),
        ("MAX", "", ["19.99", "100"], "100.0"),
        ("MAX", "", ['"9"', '"10"'], "10"),
        ("MIN", "", ["19.99", "10"], "10.0"),
        ("MIN", "", ["20", "10"], "10"),
    ],
)
def test_an_aggregation_computes_with_doubles_if_it_has_a_fraction(api, name, aggregation, type_ref, outputs, expected):
    rules = [("-", output) for output in outputs]
    decision = table(name, "1", {"result": type_ref}, rules, hitPolicy="COLLECT", aggregation=aggregation)
    decision = decision.replace("<outputEntry><text>$", '<outputEntry expressionLanguage="juel"><text>$')

    assert decide(api, name, decision) == [f"is {expected}"]


@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ("result.due", "2030-01-01T09:00"),
        ("result.price / 2", "9.995"),
        ("longs.contains(result.count)", "true"),
        ("result.tags", "{}"),
        ("result.parts[0].due", DUE),
    ],
)
def test_a_later_decision_converts_the_fields_of_an_object_that_is_a_map_by_then(api, name, expression, expected):
    later = literal(name, "result", "first", requires=[f"{name}a"])

    assert decide(api, name, later, literal(f"{name}a", "first", "invoice"), shown=expression) == [f"is {expected}"]


# Its declaration and the JSON of its objects both lack the field `currency`.
INCOMPLETE = CLASSES | {INVOICE_CLASS: {key: it for key, it in CLASSES[INVOICE_CLASS].items() if key != "currency"}}


@pytest.mark.parametrize(
    ("formula", "shown", "later"),
    [
        ("invoices[price > 1]", "result[0].currency", ""),
        ("invoice", "result.get('currency')", ""),
        ("invoice", "result.containsKey('currency') ? 'EUR' : ''", ""),
        ('{first: context put(invoice, "note", 1 / 3)}', "result.first.currency", ""),
        ('context put(invoice, "note", 1).currency', "result", ""),
        ("context merge({note: 1}, invoice).currency", "result", ""),
        ("invoices", "second", "result[1].currency"),
        ("invoices", "second", 'if count(result[currency = "EUR"]) = 1 then "EUR" else ""'),
        ("invoices", "second[0].currency", "reverse(result)"),
    ],
)
def test_a_copy_gives_an_incident_for_a_field_that_nobody_has_declared(api, ours, name, formula, shown, later):
    api.deploy(decisions(literal(name, "result", formula), literal(f"{name}b", "second", later or "1")), "rules.dmn")
    tasks = [
        node(
            "businessRuleTask", variable, c_decisionRef=it, c_resultVariable=variable, c_mapDecisionResult="singleEntry"
        )
        for it, variable in ((name, "result"), (f"{name}b", "second"))
    ]

    with redeclaring(ours, INCOMPLETE):
        names = read(api, name, *tasks, show(shown))

    if api is ours:
        assert 'declare "currency": null' in read_incident(ours, name)
    else:
        assert names == ["is EUR"]


def test_an_object_inside_a_result_keeps_its_class(api, ours, name):
    names = decide(api, name, literal(name, "result", "invoice"), shown="result.parts[0].partCount")

    if api is ours:
        assert f"the JSON of {INVOICE_CLASS} has no 'partCount'" in read_incident(ours, name)
    else:
        assert names == ["is 0"]


@pytest.mark.parametrize(
    ("formula", "shown", "method"),
    [
        ("1", "invoice.address == invoice.parts[0].address", "equals"),
        ("1", "invoices.contains(invoice)", "equals"),
        ("1", "invoice.address.toString().equals('{country=DE}')", "toString"),
        ("1", "invoice.address == '{country=DE}'", "toString"),
        ("list contains(invoice.parts.address, invoice.address)", "result", "equals"),
        ("index of(invoice.parts.address, invoice.address) != []", "result", "equals"),
        ("invoice.address in invoice.parts.address", "result", "equals"),
    ],
)
def test_what_needs_a_method_of_the_class_gives_an_incident(api, ours, name, formula, shown, method):
    """Each would be true for maps."""
    names = decide(api, name, literal(name, "result", formula), shown=shown)

    if api is ours:
        assert f"Camunda 7 calls {method}() of {INVOICE_CLASS}" in read_incident(ours, name)
    else:
        assert names == ["is false"]


def test_a_decision_gives_an_incident_for_an_object_that_lacks_a_field_without_an_initial_value(ours, name):
    ours.deploy(decisions(literal(name, "result", "invoices[1]")), "rules.dmn")
    deploy(ours, name, node("businessRuleTask", "decide", c_decisionRef=name, c_resultVariable="result"))

    instance = ours.start(name, variables={"invoices": list_of(INVOICE_CLASS, {"id": 7})})

    (incident,) = ours.get("incident", processInstanceId=instance)
    assert f"the JSON of {INVOICE_CLASS} lacks price." in incident["incidentMessage"]


def test_a_client_evaluates_a_decision_with_a_declared_field(ours, name):
    ours.deploy(decisions(literal(name, "result", "invoice.due.year")), "rules.dmn")

    (row,) = ours.post(f"decision-definition/key/{name}/evaluate", variables=WITH_INVOICE)

    assert row["result"]["value"] == 2030
