"""The example worker runs the JavaScript tasks of Camunda 7 models."""

import json
import os
import shutil
import subprocess
from xml.sax.saxutils import escape

import msgspec
import pytest
from flowplane_engine.core.imports.documents import Instance
from flowplane_engine.core.imports.java_variables import convert_variables
from flowplane_engine.languages.bpmn.camunda7 import script_needs
from tests.core.imports import sources
from tests.node.camunda7 import own_classes
from tests.node.camunda7.client import (
    AS_JSON,
    CATCH_ERROR,
    EACH_TYPE,
    REVIEW,
    Api,
    external,
    model,
    new_name,
    step,
    typed,
)
from tests.node.process import ROOT
from tests.npm_tools import BIN, provide_npm_packages
from tests.servers.camunda7 import TIME_ZONE, running_camunda7
from tests.servers.java_values import deserialize, serialize_all
from tests.testing.script_cases import AFTER_OWN_VALUES, ORDINARY_SCRIPTS, REFUSED_SCRIPTS, SAME_AS_JAVA
from tests.testing.script_classes import JAVA_OBJECTS, SINGLE_VALUES, STORED_CLASSES, TYPED_RESULTS

from tests.waiting import wait_until

pytestmark = pytest.mark.servers

EXAMPLE = ROOT.parent / "examples/script_worker"
LONGS = "java.util.ArrayList<java.lang.Long>"
OWN_ARRAY = 'java.util.ArrayList{"$origin":javascript}'
GIVEN = EACH_TYPE | {"huge": typed("Long", 2**53 + 1), "never": typed("Date", None)}
GIVEN |= {
    "order": typed(
        "Object", '{"role":"clerk","no":null,"items":[{"id":1}]}', objectTypeName="java.util.LinkedHashMap", **AS_JSON
    ),
    "ids": typed("Object", "[7,8]", objectTypeName=LONGS, **AS_JSON),
    "byId": typed("Object", '{"7":[8]}', objectTypeName=f"java.util.HashMap<java.lang.Long,{LONGS}>", **AS_JSON),
    "byHugeId": typed(
        "Object",
        f'{{"{2**53 + 1}":"a"}}',
        objectTypeName="java.util.HashMap<java.lang.Long,java.lang.String>",
        **AS_JSON,
    ),
    "price": typed("Object", "1.5", objectTypeName="java.math.BigDecimal", **AS_JSON),
    "tags": typed("Object", '["x"]', objectTypeName="java.util.LinkedHashSet", **AS_JSON),
    "letters": typed("Object", '["b","a","c"]', objectTypeName="java.util.ArrayList", **AS_JSON),
    "hashed": typed("Object", '{"role":"clerk","age":30}', objectTypeName="java.util.HashMap", **AS_JSON),
    "noTags": typed("Object", "[]", objectTypeName="java.util.HashSet", **AS_JSON),
    "queue": typed("Object", '["a"]', objectTypeName="java.util.ArrayDeque", **AS_JSON),
    "shared": typed("Object", '{"a":1}', objectTypeName="java.util.concurrent.ConcurrentHashMap", **AS_JSON),
    "user": typed(
        "Object",
        '{"id":"ada","name":null,"type":null}',
        objectTypeName="org.camunda.bpm.engine.rest.dto.identity.GroupDto",
        **AS_JSON,
    ),
}
PATH = {"PATH": f"{BIN}:{os.environ['PATH']}"}


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("worker")
    shutil.copytree(EXAMPLE, folder, dirs_exist_ok=True, ignore=shutil.ignore_patterns("node_modules"))
    (folder / "node_modules").symlink_to(provide_npm_packages(EXAMPLE))
    return folder


@pytest.fixture(scope="module")
def theirs():
    with running_camunda7(has_javascript=True) as client, Api(client.base_url.port) as api:
        yield api


@pytest.fixture(scope="module")
def api(flowplane_url, folder):
    environment = PATH | {"ZEEBE_REST_ADDRESS": flowplane_url, "TZ": TIME_ZONE}
    with (
        Api(flowplane_url.rpartition(":")[2], retries=True) as api,
        subprocess.Popen(["node", "worker.mjs"], cwd=folder, env=environment) as worker,
    ):
        yield api
        worker.kill()


def run(api, script, given=GIVEN):
    """Return the next user task or the incident's message, and the variables that have changed."""
    name = new_name()
    settings = 'scriptFormat="JavaScript" camunda:resultVariable="result"'
    task = step("scriptTask", "work", settings, f"<script>{escape(script)}</script>")
    api.deploy(model(name, task, REVIEW, extra=CATCH_ERROR))
    instance = api.start(name, "A-1", given)
    wait_until(lambda: not api.get("external-task", processInstanceId=instance, withRetriesLeft=True))
    tasks = [it["taskDefinitionKey"] for it in api.get("task", processInstanceId=instance)]
    (outcome,) = tasks + [it["incidentMessage"] for it in api.get("incident", processInstanceId=instance)]
    variables = api.variables(instance)
    for name, variable in variables.items():
        # Camunda 7 stores a new collection with Java's serialization, and the worker sends it as JSON.
        if variable["valueInfo"].get("serializationDataFormat") == "application/x-java-serialized-object":
            value = api.get(f"process-instance/{instance}/variables/{name}")["value"]
            variable["value"] = json.dumps(value, separators=(",", ":"))
    return outcome, {name: it for name, it in variables.items() if it != given.get(name)}


def test_a_script_reads_and_writes_typed_variables(api):
    script = """
        var usual = execution.getVariable("usual") * 2;
        const small = 1;
        execution.setVariable("large", large + usual + small);
        execution.setVariable("real", real + 1);
        execution.setVariable("later", new java.util.Date(day.getTime() + 1000));
        execution.setVariable("list", [never, execution.getVariable("missing")]);
        names.add("c");
        execution.setVariable("tree", tree.prop("b", tree.prop("a").elements()[1].numberValue()));
        execution.getProcessBusinessKey() + S('{"x": "!"}').prop("x").stringValue();
    """
    expected = {
        "large": typed("Double", 16.0),
        "real": typed("Double", 6.0),
        "later": typed("Date", "2027-01-31T10:00:01.250+0000"),
        "list": typed(
            "Object", "[null,null]", objectTypeName="java.util.ArrayList", exactTypeName=OWN_ARRAY, **AS_JSON
        ),
        "names": EACH_TYPE["names"] | {"value": '["a","b","c"]'},
        "tree": typed("Json", '{"a":[1,2],"b":2}'),
        "result": typed("String", "A-1!"),
    }
    assert run(api, script) == ("review", expected)


def test_a_script_throws_a_bpmn_error(api):
    script = 'execution.setVariable("why", "late"); throw new org.camunda.bpm.engine.delegate.BpmnError("NO")'
    assert run(api, script) == ("repair", {"why": typed("String", "late")})


@pytest.mark.parametrize(
    ("script", "message"),
    [
        ("while (true) {}", "timed out"),
        ('Java.type("java.util.UUID")', "no class java.util.UUID"),
        ("java.lang.System.getenv()", "no class java.lang"),
        ("names.get(2)", "IndexOutOfBoundsException: Index: 2, Size: 2"),
        ("execution.tenantId", "no execution.tenantId"),
        ('String(execution.getVariable("huge"))', "not exact"),
        ("String(huge)", "not exact"),
        ('execution.removeVariable("usual")', "cannot remove the variable usual"),
        ('"removeVariableLocal" in execution', "no execution.removeVariableLocal"),
        ('try { execution.removeVariable("usual") } catch (error) {}', "cannot remove the variable usual"),
        ("try { new java.util.Random() } catch (error) {}", "no class java.util.Random"),
        ("try { huge } catch (error) {}", "not exact"),
        ("try { text.hashCode() } catch (error) {}", "lacks: text.hashCode"),
        ("try { names.stream() } catch {} finally {}", "member stream of a Java list"),
        ("try { com.example.Prices.find() } catch (error) {}", "no class com.example"),
        ("day.toLocaleString()", "Use toISOString"),
        ("tree.elements()", "Expected 'SpinList'"),
        (
            'try { execution.tenantId } catch (error) { throw new org.camunda.bpm.engine.delegate.BpmnError("NO") }',
            "no execution.tenantId",
        ),
        ("byId[7]", "Brackets lose the class of the key 7"),
        ('byId.put("x", 1)', "The keys of a map must be all"),
        ("for (var id of Array(99)) names.add(large), names.add(1)", "mixes more classes than its type can name"),
        ("byHugeId.keySet().toArray()", "not exact"),
        ("price + 1", "no class java.math.BigDecimal"),
        ("0 / 0", "NaN"),
        ("new Set([1])", "cannot hold"),
        (r'execution.setVariable("a\0", 1)', "U+0000"),
        *[(f"try {{ {script} }} catch (error) {{}}", message) for script, message in REFUSED_SCRIPTS.items()],
    ],
)
def test_a_script_that_fails_gets_an_incident_and_sets_nothing(api, script, message):
    outcome, changed = run(api, f'execution.setVariable("early", 1); {script}')
    assert message in outcome
    assert changed == {}


# Each is the body of a function. Its result and its changes of the variables are compared.
SAME_SCRIPTS = [
    "var key = byId.entrySet().iterator().next().getKey(); return [typeof key, byId.keySet().contains(key)]",
    'execution.setVariable("usual", 9); return [usual, execution.getVariable("usual")]',
    'execution.setVariable("names", "none"); names.add("c"); return [names, execution.getVariable("names")]',
    'try { JSON.parse("{") } catch (error) { return ["caught"] }',
    'return [order.get("role"), order.get("other"), order.get("toString"), order.get("items").get(0).get("id")]',
    'day.setDate(1); tree.prop("b", 1); return [day.getTime(), tree]',
    'execution.setVariable("due", day); return ["" + day, day.setMonth(5) == null, `${day}`]',
    'execution.setVariable("copy", tree); tree.prop("b", 1); return [execution.getVariable("copy")]',
    "return [day instanceof Date, names instanceof Array, order instanceof Object, large instanceof Object]",
    "try { nothing.count++ } catch (error) { return [error instanceof TypeError, error instanceof RangeError] }",
    "var all = []; try { all.push(1); throw 2 } catch (it) { all.push(it) } finally { all.push(3) } return all",
    'return [S("{}").prop("a", day.getTime()).prop("b", 0.1 + 0.2).prop("c", real).prop("d", 1e-7)]',
    'var inner = S("{}"), outer = S("{}").prop("inner", inner); inner.prop("a", 12345678.5); return [outer]',
    'names.add(real); names.add(real * 1e7); order.put("share", real); return [names.toString(), order.toString()]',
    "try { names.clear(); names.getLast() } catch (error) { names.add(1); names.add(2) } return [names.getFirst()]",
    'return [order["role"], order.role, names[1], names.length]',
    'return [order.size(), order.isEmpty(), order.containsKey("no"), order.containsValue("clerk"), order]',
    'return [order.getOrDefault("no", 1), order.getOrDefault("other", 1), order.keySet(), order.values().size()]',
    'return [order.put("role", "boss"), order.put("new", 2), order.putIfAbsent("no", 3), order.putIfAbsent("new", 4)]',
    'return [order.remove("role", "boss"), order.remove("role"), order.remove("other")]',
    'var all = []; order.forEach(function (key, value) { all.push(key + ":" + value) }); order.clear(); return all',
    "var entry = order.entrySet().iterator().next(); return [entry.getKey(), entry.getValue(), entry.setValue(1)]",
    'return [names.size(), names.isEmpty(), names.contains("b"), names.indexOf("b"), names.lastIndexOf("c"), names]',
    (
        'names.add(0, "z"); '
        'return [names.add("c"), names.set(1, "y"), names.remove(0), names.remove("c"), names.remove("q")]'
    ),
    (
        "return [names.addAll(tags), names.addAll(1, tags), names.containsAll(tags), names.subList(1, 3), "
        "names.toArray()[0]]"
    ),
    (
        "names.addAll(tags); "
        'return [names.removeIf(function (it) { return it == "a" }), names.retainAll(tags), tags.removeAll(names)]'
    ),
    'var it = names.iterator(); while (it.hasNext()) { if (it.next() == "a") it.remove() } return [names]',
    (
        "var all = []; for (var it of names) all.push(it); names.forEach(function (it) { all.push(it) }); "
        "names.clear(); return all"
    ),
    'return [tags.add("x"), tags.add("y"), tags.size(), tags.remove("x"), tags.contains("y")]',
    (
        'var copy = new java.util.ArrayList(names); execution.setVariable("copy", copy); '
        "return [copy.equals(names), copy.equals(tags)]"
    ),
    (
        'var Map = Java.type("java.util.HashMap"); var item = new Map(); item.put("id", 1); '
        'return [order.get("items").contains(item)]'
    ),
    (
        'var copy = new java.util.LinkedHashMap(); copy.putAll(order); execution.setVariable("copy", copy); '
        "return [copy.equals(order)]"
    ),
    (
        'var items = tree.prop("a").elements(); '
        'return [items.size(), items.get(1).numberValue(), tree.prop("a").isArray()]'
    ),
]


def list_values(api, script):
    outcome, changed = run(api, f"(function () {{ {script} }})().map(String).join('|')")
    # Camunda 7 also writes the collections that a script has only read, with their items' classes.
    before = {name: it["value"] for name, it in GIVEN.items()}
    return outcome, {name: it["value"] for name, it in changed.items() if it["value"] != before.get(name)}


@pytest.mark.parametrize("script", [*SAME_SCRIPTS, *SAME_AS_JAVA, *ORDINARY_SCRIPTS])
def test_a_script_has_the_same_result_as_in_camunda_7_and_no_warning(api, theirs, script):
    assert list_values(api, script) == list_values(theirs, script)
    assert script_needs.list_needs(script) == []


def store_own_values(engine, script, loop=""):
    """Return the result of a script that follows one which has stored JavaScript's own objects."""
    name = new_name()
    first = """
        execution.setVariable("own", {b: 1, rows: [{id: large}], none: undefined, letters: letters});
        execution.setVariable("rows", [{id: 2, tags: ["x"]}]);
        execution.setVariable("result", "");
    """
    second = f'execution.setVariable("result", [{script}].join("|"))'
    steps = [
        step("scriptTask", step_id, 'scriptFormat="JavaScript"', f"{content}<script>{escape(text)}</script>")
        for step_id, content, text in (("first", "", first), ("second", loop, second))
    ]
    engine.deploy(model(name, *steps, REVIEW))
    instance = engine.start(name, variables=GIVEN)
    wait_until(lambda: any(engine.get(it, processInstanceId=instance) for it in ("task", "incident")))
    assert engine.get("incident", processInstanceId=instance) == []
    return {name: engine.variables(instance)[name]["value"] for name in ("result", "own", "rows")}


@pytest.mark.parametrize("script", AFTER_OWN_VALUES)
def test_an_object_of_a_script_is_no_java_object_in_the_next_script_as_in_camunda_7(api, theirs, script):
    assert store_own_values(api, script) == store_own_values(theirs, script)


def test_an_item_of_a_scripts_array_is_no_java_object_in_a_multi_instance_script_as_in_camunda_7(api, theirs):
    loop = '<multiInstanceLoopCharacteristics camunda:collection="${rows}" camunda:elementVariable="row"/>'
    script = "JSON.stringify(row), Object.keys(row), row.tags"

    assert store_own_values(api, script, loop) == store_own_values(theirs, script, loop)


def test_the_properties_of_an_object_of_an_applications_class_are_its_fields(api):
    outcome, changed = run(api, 'user.id += "!"; [user.id, user.other, "id" in user].join()')

    assert (outcome, changed["result"]["value"]) == ("review", "ada!,,true")
    assert changed["user"] == GIVEN["user"] | {"value": '{"id":"ada!","name":null,"type":null}'}


def test_the_fields_of_an_applications_class_are_compared_in_their_classes_as_in_camunda_7(api, theirs):
    script = """
        execution.setVariable("found", [
            longs.contains(order.id), longs.contains(order.count), order.ids.contains(seven), byId.get(order.id),
            order.names.get(seven), uuids.contains(order.reference),
            days.contains(order.due), days.contains(order.paid),
        ].join());
        execution.setVariable("copy", order.id);
    """
    expected = [("String", "true,false,true,Ada,Ada,true,true,true"), ("Boolean", True)]

    for engine in (api, theirs):
        assert list_results(engine, own_classes.GIVEN, script, ["found", "longs.contains(copy)"]) == expected


def test_the_getters_of_a_declared_class_have_the_same_results_as_in_camunda_7(api, theirs):
    script = """
        execution.setVariable("found", [
            longs.contains(invoice.getId()), longs.contains(invoice.getCount()), invoice.getDue() < later,
            invoice.getDue().before(later), invoice.getNames().get(seven), invoice.getTags().contains("a"),
            invoice.getParts().get(0).getDue().getTime(), uuids.contains(invoice.getReference()),
            invoice.getParts().get(1).getDue() === null, invoice.getCurrency(), longs.contains(invoice.getAttempts()),
            invoice.getAddress().getCountry(), invoice.getParts().get(1).getCount(),
        ].join());
        execution.setVariable("id", invoice.getId());
        execution.setVariable("part", invoice.getParts().get(0));
        invoice.setId(8);
        invoice.getRemarks().add("late");
    """
    expressions = ["found", "id", "longs.contains(part.id)", "longs.indexOf(invoice.id)", "invoice.due == day"]
    expressions.append("invoice.remarks[0]")
    found = f"true,false,true,true,Ada,true,{own_classes.DUE_MS},true,true,EUR,true,DE,0"
    expected = [("String", found), ("Long", 7), ("Boolean", True), ("Integer", 1), ("Boolean", True)]
    expected.append(("String", "late"))

    with own_classes.declaring(api):
        for engine in (api, theirs):
            assert list_results(engine, own_classes.WITH_INVOICE, script, expressions) == expected


@pytest.mark.parametrize("due", [own_classes.DUE_MS, "01.02.2030", "2030-01-01 10:00:00"])
def test_a_field_keeps_its_json_when_a_script_changes_another_one(api, due):
    others = {"due": due, "serial": 2**53 + 1, "parts": [{"id": 2**53 + 1, "due": None, "parts": None}]}
    given = {"invoice": own_classes.java(own_classes.INVOICE_CLASS, {"id": 7} | others)}
    fields = {"id": "long", "due": "Date", "parts": f"List<{own_classes.INVOICE_CLASS}>"}

    with own_classes.declaring(api, {own_classes.INVOICE_CLASS: fields}):
        _, changed = run(api, "invoice.setId(8)", given)

    assert json.loads(changed["invoice"]["value"]) == {"id": 8} | others
    assert changed["invoice"]["valueInfo"] == given["invoice"]["valueInfo"]


@pytest.mark.parametrize(
    ("script", "message"),
    [
        ("invoice.partCount", "has no partCount"),
        ("invoice.getPartCount()", "member getPartCount"),
        ("invoice.getPartCount()", f"Its class is {own_classes.INVOICE_CLASS}."),
    ],
)
def test_a_script_that_reads_a_property_which_only_the_class_has_gets_an_incident(api, script, message):
    with own_classes.declaring(api):
        outcome, _ = run(api, script, own_classes.WITH_INVOICE)

    assert message in outcome


def test_a_script_gets_an_incident_for_an_object_that_lacks_a_field_without_an_initial_value(api):
    with own_classes.declaring(api):
        outcome, _ = run(api, "'price' in invoice", {"invoice": own_classes.java(own_classes.INVOICE_CLASS, {"id": 7})})

    assert "lacks price." in outcome


def make_result(value, members):
    """Return a map as a decision's result has it."""
    class_name = "java.util.LinkedHashMap<java.lang.String,java.lang.Object>"
    details = {"objectTypeName": class_name, "exactTypeName": f"{class_name}{{{members}}}"}
    return typed("Object", json.dumps(value), **details, **AS_JSON)


def test_a_script_keeps_the_longs_of_a_mixed_map_apart_from_its_own_integers(api):
    given = own_classes.GIVEN | {"it": make_result({"id": 7, "inner": [{"id": 8}, "a"]}, '"$longs":java.lang.Long')}
    script = "it.put('found', longs.contains(it.get('inner')[0].id)); it.put('count', 3); it.inner[0].put('count', 3)"
    expressions = ["it.found", "it.id", "it.inner[0].id", "it.count", "it.inner[0].count"]

    found = list_results(api, given, script, expressions)

    assert found == [("Boolean", True), ("Long", 7), ("Long", 8), ("Integer", 3), ("Integer", 3)]


COPY = {"copy": make_result({"count": 7}, f'"$copyOf":java.lang.Class<{own_classes.INVOICE_CLASS}>')}


@pytest.mark.parametrize("script", ["copy.note", "copy.get('note')", "copy.containsKey('note')"])
def test_a_script_gets_an_incident_for_a_field_that_the_copy_of_an_object_may_have_lost(api, script):
    with own_classes.declaring(api):
        outcome, _ = run(api, script, COPY)

    assert 'declare "note": null' in outcome


@pytest.mark.parametrize(
    ("script", "is_copy"),
    [("copy.put('id', seven); copy.get('seven')", True), ("copy.remove('count'); copy.get('count')", False)],
)
def test_a_map_stays_the_copy_of_an_object_until_a_script_removes_an_entry(api, script, is_copy):
    with own_classes.declaring(api):
        outcome, changed = run(api, script, COPY | {"seven": typed("Long", 7)})

    assert outcome == "review"
    assert ("$copyOf" in changed["copy"]["valueInfo"].get("exactTypeName", "")) == is_copy


def test_a_script_that_only_reads_an_initial_value_changes_no_variable(api):
    with own_classes.declaring(api):
        _, changed = run(api, "execution.setVariable('copy', invoice.currency)", own_classes.WITH_INVOICE)

    assert changed["copy"]["value"] == "EUR"
    assert "invoice" not in changed


@pytest.mark.parametrize("script", ["order.getId()", "order.paid < later"])
def test_a_script_that_depends_on_the_class_of_an_undeclared_field_gets_an_incident(api, script):
    outcome, _ = run(api, script, own_classes.GIVEN)

    assert "Declare the field's type in the cluster variable JAVA_CLASSES" in outcome


@pytest.mark.parametrize("script", ["order.count", "order.partCount"])
def test_an_empty_declaration_lets_a_script_guess_nothing(api, script):
    with own_classes.declaring(api, {}):
        outcome, _ = run(api, script, own_classes.GIVEN)

    assert "JAVA_CLASSES" in outcome


def test_a_script_adds_many_objects_of_its_own_to_a_list_of_other_items(api):
    outcome, changed = run(api, "for (var id = 0; id < 100; id++) names.add({ id: id }); null")

    assert outcome == "review"
    assert json.loads(changed["names"]["value"]) == ["a", "b", *({"id": it} for it in range(100))]


def test_a_script_removes_a_variable_that_its_task_does_not_have_as_in_camunda_7(api, theirs):
    script = """
        execution.removeVariable("missing");
        execution.setVariable("draft", 1);
        execution.removeVariable("draft");
        return [execution.hasVariable("draft"), execution.getVariable("draft")];
    """

    assert list_values(api, script) == list_values(theirs, script) == ("review", {"result": "false|null"})


@pytest.mark.parametrize(
    ("script", "condition"),
    [
        ("new java.util.ArrayList(ids)", "result.contains(seven)"),
        ("var all = new java.util.HashSet(); all.addAll(ids); all", "result.contains(seven)"),
        ("new java.util.ArrayList(ids.subList(0, 1))", "result.contains(seven)"),
        ("new java.util.ArrayList(byId.keySet())", "result.contains(seven)"),
        ("new java.util.HashMap(byId)", "result[7].contains(eight)"),
        ("byId.values().iterator().next()", "result.contains(eight)"),
    ],
)
def test_a_copy_keeps_its_longs_as_in_camunda_7(api, theirs, script, condition):
    name = new_name()
    settings = 'scriptFormat="JavaScript" camunda:resultVariable="result"'
    work = step("scriptTask", "work", settings, f"<script>{escape(script)}</script>")
    file = model(name, work, step("userTask", "review", f'camunda:assignee="is-${{{condition}}}"'))
    for engine in (api, theirs):
        engine.deploy(file)

        instance = engine.start(name, "A-1", GIVEN | {"seven": typed("Long", 7), "eight": typed("Long", 8)})

        wait_until(lambda: engine.get("task", processInstanceId=instance))  # noqa: B023 - called at once
        assert [it["assignee"] for it in engine.get("task", processInstanceId=instance)] == ["is-true"]


def test_a_script_without_a_result_leaves_its_variable_alone_as_in_camunda_7(api, theirs):
    assert run(api, "null") == run(theirs, "null") == ("review", {})


def list_results(engine, given, script, expressions):
    """Return the type and the value of what JUEL gives for each expression after a script."""
    name = new_name()
    work = step("scriptTask", "work", 'scriptFormat="JavaScript"', f"<script>{escape(script)}</script>")
    outputs = "".join(
        f'<camunda:inputParameter name="is{number}">${{{escape(it)}}}</camunda:inputParameter>'
        for number, it in enumerate(expressions)
    )
    mapping = f"<camunda:inputOutput>{outputs}</camunda:inputOutput>"
    engine.deploy(model(name, work, external(name, "look", extensions=mapping)))
    instance = engine.start(name, variables=given)
    wait_until(
        lambda: engine.get("external-task", topicName=name) or engine.get("incident", processInstanceId=instance)
    )
    assert [it["incidentMessage"] for it in engine.get("incident", processInstanceId=instance)] == []
    (task,) = engine.fetch(name)
    found = [task["variables"][f"is{number}"] for number in range(len(expressions))]
    return [(it["type"], it["value"]) for it in found]


@pytest.fixture(scope="module", params=["api", "theirs"])
def engine_with_values(request):
    """Return an engine, and variables. A cluster gets the Java objects as an import converts them."""
    objects = serialize_all(JAVA_OBJECTS)
    if request.param == "api":
        objects = {name: convert_as_import(request.getfixturevalue("theirs"), it) for name, it in objects.items()}
    return request.getfixturevalue(request.param), SINGLE_VALUES | objects


def convert_as_import(theirs, given):
    shown = json.dumps({"value": deserialize(theirs, given)})
    row = sources.variable("it", given["value"], "a", type="Object", valueInfo=given["valueInfo"], deserialized=shown)
    document = msgspec.json.decode(json.dumps(sources.instance("a", variables=[row])), type=Instance)
    convert_variables(document)
    (converted,) = document.variables
    return typed("Object", json.loads(converted.deserialized)["value"], **converted.value_info, **AS_JSON)


@pytest.mark.parametrize("kind", TYPED_RESULTS)
def test_a_value_has_the_same_class_as_in_camunda_7(engine_with_values, kind):
    expected = TYPED_RESULTS[kind]
    bodies = [text if "return" in text else f"return {text}" for text in expected]
    script = "".join(f'execution.setVariable("r{at}", (function () {{ {it} }})());' for at, it in enumerate(bodies))

    found = list_results(*engine_with_values, script, [f"r{at}" for at in range(len(expected))])

    assert dict(zip(expected, found, strict=True)) == {text: (kind, value) for text, value in expected.items()}


@pytest.mark.parametrize("script", STORED_CLASSES)
def test_a_stored_value_has_the_same_classes_as_in_camunda_7(engine_with_values, script):
    conditions = STORED_CLASSES[script]

    found = list_results(*engine_with_values, script, conditions)

    assert dict(zip(conditions, found, strict=True)) == dict.fromkeys(conditions, ("Boolean", True))


def test_a_string_has_the_methods_of_java_that_nashorn_gave_it(api):
    script = 'return ["a".equals("a"), "a".equalsIgnoreCase("A"), "ab".contains("c"), "".isEmpty()]'

    assert list_values(api, script) == ("review", {"result": "true|true|false|true"})


LIST_NAMES = """
    import vm from "node:vm";
    import { JavaIterator, JavaSet, LinkedList } from "./collections.mjs";
    import { JavaDate } from "./dates.mjs";
    import { BpmnError, JavaException } from "./errors.mjs";
    import { JavaMap, MapEntry } from "./maps.mjs";
    import { CLASSES, Execution, LANGUAGES, runScript } from "./script.mjs";
    import { JsonNode } from "./spin.mjs";
    import { TaskVariables } from "./variables.mjs";

    function evaluate(script) {
      const variables = new TaskVariables({});
      runScript({ activityId: "a", extensionProperties: { script, resultVariable: "it" } }, variables, 5000);
      return variables.get("it");
    }
    const listMethods = (owner) => Object.entries(Object.getOwnPropertyDescriptors(owner))
      .filter(([name, it]) => typeof it.value === "function" && name !== "constructor").map(([name]) => name);
    const plain = vm.runInNewContext("globalThis");
    const added = (own, usual) => listMethods(own).filter((name) => !(name in usual));
    const types = [LinkedList, JavaSet, JavaIterator, JavaMap, MapEntry, JavaDate, JsonNode];
    const standard = [Object, Function, Array, String, Number, Date, RegExp, Map, Math, JSON, console];
    console.log(JSON.stringify({
      LANGUAGES,
      CLASSES: Object.keys(CLASSES),
      EXECUTION: Execution.methods,
      FUNCTIONS: evaluate("Object.keys(globalThis).filter((name) => typeof globalThis[name] === 'function')"),
      METHODS: [
        ...types.flatMap((type) => type.methods),
        ...[BpmnError, JavaException].flatMap((type) => listMethods(type.prototype)),
        ...added(evaluate("String.prototype"), String.prototype),
      ],
      JAVASCRIPT_FUNCTIONS: listMethods(plain),
      JAVASCRIPT_METHODS: standard.flatMap((it) => [it, it.prototype ?? {}]).flatMap(listMethods),
    }));
"""


def test_the_report_knows_the_same_names_as_the_worker(folder):
    command = ["node", "--input-type=module", "--eval", LIST_NAMES]

    names = json.loads(subprocess.check_output(command, cwd=folder, env=PATH))

    for kind in ("LANGUAGES", "CLASSES", "EXECUTION", "FUNCTIONS", "METHODS"):
        assert getattr(script_needs, kind) == set(names[kind])
    for kind in ("JAVASCRIPT_FUNCTIONS", "JAVASCRIPT_METHODS"):
        assert getattr(script_needs, kind) - set(names[kind]) == set()
