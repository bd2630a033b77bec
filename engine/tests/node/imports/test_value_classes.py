"""An imported value of Java's own classes gives each expression the result that it has in Camunda 7.24.0."""

import pytest
from tests.core.camunda7.build import decisions, external, line, literal, node, parameters, table
from tests.node.camunda7.client import AS_JSON, typed
from tests.node.imports.twins import ask_camunda, assign, decide, run_twins
from tests.node.imports.typed_collections import PROBES
from tests.node.imports.value_classes import generate
from tests.seeds import sample
from tests.servers.java_values import JAVA_FORMAT, serialize_all

pytestmark = pytest.mark.servers

ID = "f81d4fae-7dec-11d0-a765-00a0c91e6bf6"
ORDER = {
    "amount": 'new BigDecimal("100.10")',
    "count": 'new BigInteger("7")',
    "share": "0.1f",
    "id": f'UUID.fromString("{ID}")',
    "due": 'LocalDate.parse("2027-01-31")',
    "opens": 'LocalTime.parse("10:00")',
    "local": 'LocalDateTime.parse("2027-01-31T10:00:05")',
    "placed": 'OffsetDateTime.parse("2027-01-31T10:00Z")',
    "zoned": 'ZonedDateTime.parse("2027-01-31T10:00+01:00[Europe/Berlin]")',
    "paid": 'Instant.parse("2027-01-31T10:00:00.250Z")',
    "limit": 'Duration.parse("PT36H")',
    "weekday": "DayOfWeek.MONDAY",
    "tags": 'new String[] {"a", "b"}',
    "note": '"long text ".repeat(500)',
    "prices": 'List.of(new BigDecimal("0.10"), new BigDecimal("12345678901234567890.20"))',
    "terms": 'put(new HashMap<>(), "due", LocalDate.parse("2027-01-31"), "share", 0.1f)',
}
FEEL = (
    *("amount > 100", "amount + 0.1", "string(amount)", "count + 1", "share > 0.1", "share", "terms.share > 0.1"),
    *(f'id = "{ID}"', "id != null", 'due < date("2027-02-01")', 'due = "2027-01-31"', "terms.due.year"),
    *('string(due + duration("P1D"))', 'opens = time("10:00:00")', "local.second", "string(placed)", "string(zoned)"),
    *("zoned < placed", 'limit > duration("P1D")', 'weekday = "MONDAY"', "string length(note)", "string(sum(prices))"),
    'paid = "2027-01-31T10:00:00.250Z"',
)


@pytest.mark.parametrize("seed", sample(range(12), in_ci=range(1)))
def test_generated_values(engines, seed):
    sources, candidates = generate(seed)
    print(*sources.items(), sep="\n")
    variables = PROBES | serialize_all(sources)
    results = ask_camunda(engines.theirs, variables, candidates)
    # That no variable can hold such a Double is a documented difference.
    finite = (text for text, it in results.items() if it["type"] != "Double" or not isinstance(it["value"], str))
    texts = {f"r{number}": it for number, it in enumerate(finite)}
    names = list(texts)
    steps = [assign(f"step{at}", {it: texts[it] for it in names[at : at + 100]}) for at in range(0, len(names), 100)]

    expected, found = run_twins(engines, variables, *steps)

    assert len(expected) > 1500
    assert [(texts[name], it, found.get(name)) for name, it in expected.items() if found.get(name) != it] == []


def test_a_result_keeps_its_class_in_a_variable_of_its_own(engines):
    results = {"sum": "amount + 0.1", "next": "due.plusDays(1)", "price": "prices[1]", "part": "terms.share"}
    results |= {"now": "dateTime().withMillis(0)"}
    texts = {f"{name}Text": f"{name}.toString()" for name in ("sum", "next", "price", "part")}
    tests = {"isMonday": "next.dayOfWeek == 'MONDAY'", "third": "(price / 3).toString()", "more": "part + 0"}
    tests |= {"later": "now.plusDays(1).millis"}

    expected, found = run_twins(engines, serialize_all(ORDER), assign("copy", results | texts | tests))

    assert expected["sumText"] == ("100.2000000000000000055511151231257827021181583404541015625", "String")
    assert {name: found[name] for name in texts | tests} == {name: expected[name] for name in texts | tests}


def test_decisions_read_the_same_values(engines):
    parts = {f"feel{number}": literal(f"feel{number}", "result", text) for number, text in enumerate(FEEL)}
    cells = {"id": ID, "amount": "100.10", "due": "2027-01-31", "opens": "10:00", "placed": "2027-01-31T10:00Z"}
    for name, text in cells.items():
        rules = [(f'"{text}"', "true"), ("-", "false")]
        settings = {"source_type": "string", "hitPolicy": "FIRST"}
        parts[f"{name}Juel"] = table(f"{name}Juel", f"${{{name}}}", {"found": "boolean"}, rules, **settings).replace(
            "<inputExpression", '<inputExpression expressionLanguage="juel"'
        )
    engines.theirs.deploy(decisions(*parts.values()), "rules.dmn")

    expected, found = run_twins(engines, serialize_all(ORDER), *map(decide, parts))

    assert len(expected) == len(parts)
    assert found == expected


def test_a_worker_gets_each_value_in_a_form_from_which_java_reads_the_same(engines):
    variables = serialize_all(ORDER) | {"short": serialize_all({"it": '"a text"'})["it"]}
    engines.theirs.deploy(line(node("userTask", "review"), external("bill", parameters({"copy": "${short}"}))))
    engines.theirs.start("process", variables=variables)
    engines.move()
    engines.ours.post(f"task/{engines.ours.ids('task').pop()}/complete")
    names = [name for name in ORDER if name not in ("amount", "prices", "tags", "note", "terms", "zoned")]
    expressions = [f"{name}.{it}" for name in names for it in ("toString()", "class.name")]
    expressions += ["tags[1]", "note.length()", "amount.class.name", "prices[0].class.name", "zoned.toEpochSecond()"]

    given = engines.ours.fetch("bill")[0]["variables"]

    assert given.pop("copy") == typed("String", "a text")
    # Spin, which stands in for the worker below, would read these as Doubles first.
    assert [given[name]["value"] for name in ("amount", "prices")] == ["100.10", "[0.10,12345678901234567890.20]"]
    expected = ask_camunda(engines.theirs, variables, expressions)
    assert list(expected) == expressions
    assert ask_camunda(engines.theirs, given, expressions) == expected


def test_a_time_keeps_its_results_after_a_java_worker_has_sent_it_back(engines):
    """Spin writes JSON as the Java client does, with Jackson's numbers for times."""
    names = "due", "opens", "local", "placed", "paid", "limit", "amount", "early"
    variables = serialize_all({name: ORDER.get(name, "Instant.ofEpochMilli(-1250)") for name in names})
    written = ask_camunda(engines.theirs, variables, [f"JSON({name}).toString()" for name in names]).values()
    for variable, text in zip(variables.values(), written, strict=True):
        variable.update(value=text["value"])
        variable["valueInfo"]["serializationDataFormat"] = "application/json"
    texts = {f"{name}Text": f"{name}.toString()" for name in names}

    expected, found = run_twins(engines, variables, assign("write", texts))

    assert expected["dueText"] == ("2027-01-31", "String")
    assert found == expected


def test_a_decimal_that_spin_has_stored_has_the_places_with_which_spin_reads_it(engines):
    texts = "1E+2", "100.10", "7", "0.00001", "12345678.50"
    variables = {
        f"amount{number}": typed("Object", it, objectTypeName="java.math.BigDecimal", **AS_JSON)
        for number, it in enumerate(texts)
    }
    variables["prices"] = typed(
        "Object", "[1E+2]", objectTypeName="java.util.ArrayList<java.math.BigDecimal>", **AS_JSON
    )
    results = {f"{name}Third": f"({name.replace('prices', 'prices[0]')} / 3).toString()" for name in variables}

    expected, found = run_twins(engines, variables, assign("divide", results))

    assert len(expected) == len(results)
    assert found == expected


def test_a_value_that_the_source_cannot_load_is_refused_with_its_class(engines):
    engines.theirs.deploy(line(node("userTask", "review")))
    damaged = typed("Object", "rO0ABXY=", objectTypeName="org.shop.Order", serializationDataFormat=JAVA_FORMAT)
    engines.theirs.start("process", variables={"order": damaged})

    (refused,) = engines.run("check", code=6)["refused"]

    assert "Its class is org.shop.Order." in refused["reason"]
