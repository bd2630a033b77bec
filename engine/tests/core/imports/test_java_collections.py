"""A Java value or collection keeps its classes in an import, or refuses its instance."""

import json
from base64 import b64decode, b64encode
from random import Random

import msgspec
import pytest
from flowplane_engine.core.imports.documents import Instance
from flowplane_engine.core.imports.java_classes import MAX_VALUES, open_collection
from flowplane_engine.core.imports.java_streams import NotConvertible, read_stream
from flowplane_engine.core.imports.java_variables import convert_variables
from flowplane_engine.languages.bpmn.dialects import DialectChoice
from tests.core.camunda7.build import decisions, external, line, listener, literal, node, parameters
from tests.core.imports.java_examples import RECORDED, REFUSED, RESULTS
from tests.core.imports.sources import Import, activity, instance, task, variable

EXAMPLES = json.loads(RECORDED.read_text())
LONGS = "fill(new ArrayList<>(), 7L, 8L)"
# By the Java Object Serialization Specification: the start of a stream with an ArrayList, and that of a further one.
FIRST_LIST = (
    b"\xac\xed\x00\x05sr\x00\x13java.util.ArrayListx\x81\xd2\x1d\x99\xc7a\x9d\x03\x00\x01I\x00\x04sizexp\0\0\0\0"
)
NEXT_LIST = b"sq\x00~\x00\x00\0\0\0\0"


def serialized(content, shown):
    details = {
        "objectTypeName": "java.util.ArrayList",
        "serializationDataFormat": "application/x-java-serialized-object",
    }
    response = json.dumps({"value": shown})
    return variable("value", content, "a", type="Object", valueInfo=details, deserialized=response)


def example(java):
    return serialized(EXAMPLES[java]["bytes"], EXAMPLES[java]["shown"])


def waiting_with(collection):
    others = variable("integer7", 7, "a"), variable("day", "2027-01-31T10:00:00.250+0000", "a", type="Date")
    return instance("a", activity("ship", "a1"), variables=[collection, *others], externalTasks=[task("ship", "a1")])


def stage(collection):
    return Import(line(external("ship"))).stage(waiting_with(collection))


def go_on(collection, *steps):
    """Import an instance, complete its task, and return its variables at the next one."""
    scenario = Import(line(external("ship"), *steps))
    assert scenario.stage(waiting_with(collection)).refusal == ""
    scenario.commit()
    scenario.complete("ship")
    return scenario.job_variables(scenario.take("bill")[0])


@pytest.mark.parametrize("java", RESULTS)
def test_an_expression_keeps_its_result(java):
    inputs = {f"result{number}": f"${{{text}}}" for number, text in enumerate(RESULTS[java])}

    variables = go_on(example(java), external("bill", parameters(inputs)))

    assert [variables[name] for name in inputs] == list(RESULTS[java].values())


def test_a_part_keeps_its_classes_in_a_variable_of_its_own():
    copy = listener("start", "execution.setVariable('part', value[0].ids)")
    test = listener("start", "execution.setVariable('found', part.contains(7))")
    java = next(it for it in RESULTS if '"ids"' in it)

    assert go_on(example(java), external("bill", copy, test))["found"] is True


@pytest.mark.parametrize("java", ["fill(new HashSet<>(500), 2L, 17L)", 'new String[] {"a", "b"}'])
def test_a_decision_gives_an_incident_where_camunda_7_finds_no_items(java):
    decide = node("businessRuleTask", "decide", c_decisionRef="size")
    scenario = Import(line(external("ship"), decide))
    scenario.stage(waiting_with(example(java)))
    scenario.commit()
    file = "size.dmn", decisions(literal("size", "result", "count(value)"))
    scenario.do(scenario.engine.deploy, [file], choice=DialectChoice.CAMUNDA7)

    scenario.complete("ship")

    (incident,) = scenario.incidents()
    assert "'value' is a Java set, array or other object" in incident.message


@pytest.mark.parametrize("java", REFUSED)
def test_what_would_change_a_result_is_refused(java):
    assert f"The variable 'value' {REFUSED[java]}" in stage(example(java)).refusal


@pytest.mark.parametrize(
    ("java", "warnings"),
    [
        (LONGS, ["becomes JSON"]),
        ("List.of(7, (short) 8, 9L, 7.0)", ["becomes JSON", "mixes classes"]),
        ("fill(new HashSet<>(500), 2L, 17L)", ["becomes JSON"]),
        ('new String[] {"a", "b"}', ["becomes JSON"]),
        ('LocalDate.parse("2027-01-31")', ["becomes JSON", "holds a value of java"]),
    ],
)
def test_the_warnings_say_what_an_application_may_notice(java, warnings):
    found = stage(example(java)).warnings

    assert [it.removeprefix("The Java object 'value' ").partition(".")[0] for it in found] == warnings


def test_an_importer_that_sends_only_json_is_asked_to_upgrade():
    assert "flowctl 0.4.0" in stage(serialized(None, [7, 8])).refusal


def test_bytes_that_differ_from_the_json_are_refused():
    assert "cannot read" in stage(serialized(EXAMPLES[LONGS]["bytes"], [7])).refusal


def nest(levels):
    return FIRST_LIST + NEXT_LIST * levels + b"x" * (levels + 1), json.loads("[" * (levels + 1) + "]" * (levels + 1))


@pytest.mark.parametrize(
    ("content", "shown", "reason"),
    [
        pytest.param(*nest(31), "", id="deepest"),
        pytest.param(*nest(32), "more than 32 levels deep", id="deep"),
        pytest.param(*nest(200), "nested too deeply", id="very deep"),
        pytest.param(FIRST_LIST + b"p" * MAX_VALUES + b"x", [None] * MAX_VALUES, "more than 200,000", id="long"),
        pytest.param(FIRST_LIST + b"t\x00\x03\xed\xa0\xbdx", ["?"], "not valid Unicode", id="half a character"),
    ],
)
def test_the_limits(content, shown, reason):
    refusal = stage(serialized(b64encode(content).decode(), shown)).refusal

    assert reason in refusal
    assert bool(refusal) == bool(reason)


def repeat_text(count):
    """Return a list with one text of 50 kB, and references to it. The class and the list have the first handles."""
    return FIRST_LIST + b"t\xc3\x50" + b"a" * 50_000 + b"q\x00~\x00\x02" * (count - 1) + b"x"


def hold(content, name="value"):
    details = serialized(None, None)["valueInfo"]
    return variable(name, b64encode(content).decode(), "a", type="Object", valueInfo=details)


@pytest.mark.parametrize(("counts", "is_refused"), [((10,), False), ((100_000,), True), ((10,) * 20, True)])
def test_references_to_one_text_count_with_its_length(counts, is_refused):
    document = instance("a", variables=[hold(repeat_text(count), f"v{it}") for it, count in enumerate(counts)])
    read = msgspec.json.decode(json.dumps(document), type=Instance)

    convert_variables(read)

    assert ("beyond 8 MB as JSON" in read.variables[-1].refusal) is is_refused


def test_a_long_array_is_refused_before_its_items_are_made():
    count = 4_000_000
    array = b"\xac\xed\x00\x05ur\x00\x02[ZW\x8f 9\x14\xb8]\xe2\x02\x00\x00xp" + count.to_bytes(4) + bytes(count)
    read = read_stream(array)

    with pytest.raises(NotConvertible, match="more than 200,000 values"):
        open_collection(read)


def test_damaged_bytes_raise_no_error():
    random = Random(1)
    scenario = Import(line(external("ship")))
    for recorded in list(EXAMPLES.values()) * 8:
        content = bytearray(b64decode(recorded["bytes"]))
        content[random.randrange(len(content))] = random.choice(b"\0\1pqrstuwxz|~\xff")

        outcome = scenario.stage(waiting_with(serialized(b64encode(content).decode(), recorded["shown"])))

        assert outcome.refusal == "" or "'value'" in outcome.refusal
