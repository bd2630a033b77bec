"""An imported Java collection gives each expression the result that it has in Camunda 7.24.0, or is refused."""

import json

import pytest
from tests.core.camunda7.build import decisions, line, listener, literal, node, require, tag
from tests.core.imports.java_examples import RECORDED, REFUSED, RESULTS
from tests.node.camunda7.client import typed
from tests.node.imports.twins import ask_camunda, assign, decide, run_twins
from tests.node.imports.typed_collections import PROBES, generate_collection, list_expressions
from tests.seeds import sample
from tests.servers.java_values import deserialize, serialize, serialize_all

pytestmark = pytest.mark.servers

COLLECTIONS_PER_SEED = 8
FOR_DECISIONS = {
    "ids": "fill(new ArrayList<>(), 7L, 8L)",
    "counts": "fill(new ArrayList<>(), 7, 8)",
    "days": "fill(new ArrayList<>(), new Date(1801389600250L))",
    "names": 'put(new HashMap<>(), 7L, "Ada")',
    "order": 'put(new HashMap<>(), "id", 7L, "due", new Date(1801389600250L), "note", "x")',
    "tags": "fill(new HashSet<>(), 7L, 8L)",
}
FEEL = (
    "list contains(ids, integer7)",
    "sum(ids)",
    "days[1] = day",
    'order.due > date and time("2027-01-01T00:00:00")',
    "order.due.year",
    "order.id + 1",
    'get value(names, "7")',
    "tags != null",
    "string([tags])",
)
JUEL = (
    "ids.contains(7)",
    "ids.contains(long7)",
    "ids.contains(integer7)",
    "counts.contains(integer7)",
    "names[7]",
    "names[integer7]",
    "days.contains(day)",
    "order.due.time",
    "order.due",
    "tags.contains(7)",
)


def loop_over(name):
    """Return a task that notes the class and the text of each item, in their order."""
    notes = [f"item.equals({probe})" for probe in PROBES]
    text = "".join(f".concat({it})" for it in ("item", *(f"item != null && {it}" for it in notes)))
    loop = tag("multiInstanceLoopCharacteristics", isSequential="true", c_collection=name, c_elementVariable="item")
    note = listener("end", f"execution.setVariable('{name}Items', {name}Items{text})")
    return assign(f"{name}Clear", {f"{name}Items": "''"}), node("task", f"{name}Loop", note, loop)


@pytest.mark.parametrize("seed", sample(range(40), in_ci=range(3)))
def test_generated_collections(engines, seed):
    numbers = range(seed * COLLECTIONS_PER_SEED, (seed + 1) * COLLECTIONS_PER_SEED)
    values = {f"value{number}": generate_collection(number) for number in numbers}
    sources = {name: it.java for name, it in values.items()}
    print(*sources.items(), sep="\n")
    sources |= {name.replace("value", "twin"): it.java for name, it in values.items()}
    sources |= {name.replace("value", "reordered"): it.reordered for name, it in values.items()}
    variables = PROBES | serialize_all(sources)
    candidates = [text for name, it in values.items() for text in list_expressions(it, name)]
    texts = {f"r{number}": it for number, it in enumerate(ask_camunda(engines.theirs, variables, candidates))}
    names = list(texts)
    steps = [assign(f"step{at}", {it: texts[it] for it in names[at : at + 100]}) for at in range(0, len(names), 100)]
    steps += [step for name, it in values.items() if it.kind != "map" for step in loop_over(name)]

    expected, found = run_twins(engines, variables, *steps)

    assert len(texts) > len(candidates) * 0.6
    assert [
        (texts.get(name, name), it, found.get(name)) for name, it in expected.items() if found.get(name) != it
    ] == []


def test_a_part_keeps_its_classes_in_a_variable_of_its_own(engines):
    order = 'put(new HashMap<>(), "id", 7L, "note", "x", "parts", List.of(Map.of(7L, new Date(1801389600250L)), 7))'
    copies = {"parts": "order.parts", "days": "parts[0]", "first": "days[7]"}
    tests = {"hasInteger": "parts.contains(integer7)", "hasLong": "parts.contains(7)", "isDay": "days[7] == day"}

    expected, found = run_twins(engines, PROBES | serialize_all({"order": order}), assign("copy", copies | tests))

    assert found == expected


def test_a_collection_whose_order_changes_at_each_reading_can_be_committed(engines):
    sources = {"ids": "Set.of(7L, 23L, 17L)", "flags": "Map.of((short) -1, false, (short) 7, true)"}
    tests = {"hasLong": "ids.contains(23)", "hasInteger": "ids.contains(integer7)", "flag": "flags[short7]"}

    expected, found = run_twins(engines, PROBES | serialize_all(sources), assign("test", tests))

    assert found == expected


def cell(kind, text, **attributes):
    language = {"expressionLanguage": "juel"} if "${" in text else {}
    return tag(kind, tag("text", text), **language, **attributes)


def first_match(decision_id, source, output, rules, requires=(), **declared):
    columns = (
        tag("input", cell("inputExpression", source, **declared), id=f"{decision_id}-input"),
        tag("output", id=f"{decision_id}-output", name=output, **({} if requires else declared)),
    )
    rows = [
        tag("rule", cell("inputEntry", test), cell("outputEntry", result), id=f"{decision_id}-{number}")
        for number, (test, result) in enumerate(rules)
    ]
    logic = tag("decisionTable", *columns, *rows, hitPolicy="FIRST")
    return tag("decision", require(requires), logic, id=decision_id, name=decision_id)


def look_up(decision_id, source, **declared):
    """Return decisions whose JUEL looks for a value in both lists: as its input, and as a required output."""
    required = first_match(f"{decision_id}Given", source, "given", [("", source)], **declared)
    found = "${ids.contains(given)} ${counts.contains(given)}"
    rules = [(f"${{{name}.contains(cellInput)}}", f"${{'{name}'}} {found}") for name in ("ids", "counts")]
    return required + first_match(decision_id, source, "found", rules, [f"{decision_id}Given"], **declared)


def test_decisions_read_the_same_classes(engines):
    parts = {f"feel{number}": literal(f"feel{number}", "result", text) for number, text in enumerate(FEEL)}
    for number, text in enumerate(JUEL):
        parts[f"juel{number}"] = literal(f"juel{number}", "result", f"${{{text}}}", expressionLanguage="juel")
    for number, source in enumerate(("integer7", "${integer7}", "${long7}")):
        for kind in ("", "integer", "long"):
            declared = {"typeRef": kind} if kind else {}
            parts[f"table{number}{kind}"] = look_up(f"table{number}{kind}", source, **declared)
    engines.theirs.deploy(decisions(*parts.values()), "rules.dmn")

    expected, found = run_twins(engines, PROBES | serialize_all(FOR_DECISIONS), *map(decide, parts))

    assert len(expected) == len(parts)
    assert found == expected


@pytest.mark.parametrize("java", ["fill(new HashSet<>(), 7L)", "Set.of(7L)", "new long[] {7}", "new Object[] {7L}"])
def test_a_decision_gives_an_incident_where_camunda_7_finds_no_items(engines, java):
    theirs, ours = engines.theirs, engines.ours
    theirs.deploy(decisions(literal("found", "result", "list contains(ids, 7)")), "rules.dmn")
    theirs.deploy(line(node("userTask", "before"), decide("found"), node("userTask", "after")))
    stays, moves = (theirs.start("process", variables=serialize_all({"ids": java})) for _ in range(2))
    theirs.post(f"task/{theirs.ids('task', processInstanceId=stays).pop()}/complete")
    assert theirs.variables(stays)["found"]["value"] is None
    theirs.send("DELETE", f"process-instance/{stays}")
    engines.move()

    ours.post(f"task/{ours.ids('task', processInstanceId=moves).pop()}/complete")

    (incident,) = ours.get("incident", processInstanceId=moves)
    assert "'ids' is a Java set, array or other object" in incident["incidentMessage"]


def test_a_worker_gets_the_classes_in_a_name_that_java_reads(engines):
    engines.theirs.deploy(line(node("userTask", "review")))
    instance = engines.theirs.start("process", variables=serialize_all(FOR_DECISIONS))
    engines.move()
    expressions = [
        "ids.contains(7)",
        "counts.contains(7)",
        "days[0].time",
        "names[7]",
        "order.note",
        "tags.contains(7)",
    ]

    found = ask_camunda(engines.theirs, engines.ours.variables(instance), expressions)

    assert found == ask_camunda(engines.theirs, serialize_all(FOR_DECISIONS), expressions)


def test_each_refusal_names_its_variable_and_its_reason(engines):
    engines.theirs.deploy(line(node("userTask", "review")))
    for java, variable in zip(REFUSED, serialize(REFUSED), strict=True):
        engines.theirs.start("process", java, {"value": variable})

    reasons = {it["business_key"]: it["reason"] for it in engines.run("check", code=6)["refused"]}

    assert [java for java, text in REFUSED.items() if f"'value' {text}" not in reasons.get(java, "")] == [], reasons


def test_a_map_that_the_source_cannot_show_refuses_only_its_instance(engines):
    engines.theirs.deploy(line(node("userTask", "review")))
    engines.theirs.start("process", "order-1", serialize_all({"names": 'put(new HashMap<>(), null, "nobody")'}))
    engines.theirs.start("process", "order-2", {"total": typed("Long", 1)})

    (refused,) = engines.run("check", code=6)["refused"]

    assert "'names'" in refused["reason"]


def test_the_examples_of_the_quick_tests_come_from_camunda(engines, tmp_path):
    sources = [*RESULTS, *REFUSED]
    variables = dict(zip(sources, serialize(sources), strict=True))
    recorded = {
        java: {"bytes": it["value"], "shown": deserialize(engines.theirs, it)} for java, it in variables.items()
    }
    (new_file := tmp_path / RECORDED.name).write_text(json.dumps(recorded, indent=1) + "\n")

    found = {
        java: ask_camunda(engines.theirs, PROBES | {"value": variables[java]}, list(it)) for java, it in RESULTS.items()
    }

    assert {java: {text: it["value"] for text, it in results.items()} for java, results in found.items()} == RESULTS
    assert json.loads(RECORDED.read_text()) == recorded, f"Copy {new_file} to {RECORDED}."
