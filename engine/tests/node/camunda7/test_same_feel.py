"""FEEL in a decision has the results of Camunda 7.24.0, which must pass these tests too in the suite `servers`."""

import random
import re
from itertools import batched, islice
from xml.sax.saxutils import escape

import pytest
from flowplane_engine.languages.feel import Expression
from tests.core.camunda7.build import decisions, literal, node, table
from tests.node.camunda7 import feel_cases, feel_texts
from tests.node.camunda7.client import new_name
from tests.node.camunda7.own_classes import GIVEN, deploy, read, show
from tests.seeds import sample

WITH_CAMUNDA7 = pytest.mark.parametrize("api", [pytest.param("camunda7", marks=pytest.mark.servers)], indirect=True)
UTC = 'date and time("2030-01-08T09:00:00Z")'
BERLIN = 'date and time("2030-01-08T10:00:00+01:00")'
VARIABLES = {"day": GIVEN["day"], "later": GIVEN["later"]}
RESULTS = {
    f"{UTC} = {BERLIN}": False,
    f"{UTC} < {BERLIN}": True,
    f"count(distinct values([{UTC}, {BERLIN}]))": 2,
    f"day != {UTC}": None,
    'date and time("2030-01-08T09:00:00.0001") > date and time("2030-01-08T09:00:00")': True,
    'date and time(day, "Europe/London").hour': 9,
    'date and time("2030-01-08T09:00:00.5").second': 0,
    'duration("-PT1.5S").seconds': -2,
    'duration("P1D") * 2.5 = duration("P2D")': True,
    'duration("PT36H") / duration("P1D")': 1,
    'duration("PT1S") / 3 = duration("PT0.333S")': True,
    'duration("pt1h").hours': 1,
    "5 between missing and 3": False,
    'not(5 in ["a"])': True,
    "5 in (1, ? > 3)": True,
    "5 in ([1, 2], [5])": True,
    "for i in 1..2.5 return i": [1, 2],
    "0 ** 0": 1,
    "sort([3, null, 1], function(a, b) a < b)": None,
    "sqrt(2) * sqrt(2) = 2": False,
    'number("1.000", ".")': 1000,
    'substring("abc", 0)': "",
    'split("ab", "")': ["a", "b", ""],
    'matches("A", "a", "iu")': True,
    'matches("É", "é", "i")': False,
    r'matches("é", "\\w")': False,
    r'matches("b\n", "b$")': True,
    'extract("ab", "|a")': ["", "", ""],
    r'split("aabbcc", "(?<=\\G..)")': ["aa", "bb", "cc", ""],
    r'matches("ä Ä", "(?i)(ä).*\\1")': False,
    r'matches("é1", "^\\p{IsLetter}\\p{IsDigit}$")': True,
    'string length("😀")': 2,
    'trim("\u00a0a ")': "\u00a0a",
    'number("1.5", null, ",")': 1.5,
    'duration("PT1H-30M").minutes': 30,
    'string(duration("PT0.5S"))': "P0D",
    'time("10:00:00Z") - time("11:00:00Z") = duration("PT1H")': True,
    'time("10:00:00.0005") - time("10:00:00") = duration("PT0.0005S")': True,
    'time(date and time("2030-07-01T10:00:00@Europe/Berlin")).time offset.hours': 2,
    'time("10:00:00@Europe/London").time offset.hours': 0,
    'duration("" + "p1d")': None,
    'date and time("2030-03-31T02:30:00@Europe/Berlin").hour': 3,
    '(date and time("2030-11-27T02:30:00@Europe/Berlin") - duration("P1M")).time offset.hours': 1,
    'string(date("9999-12-31") + duration("P1D"))': "+10000-01-01",
    'matches("Rene\u0301", "Rene\\\\b")': False,
    "log(1.1)": 0.09531017980432493,
    "[][count([])]": [],
    "[{a: null}, {a: 1}][a]": [],
    "[day].days": [None],
    "sum(5)": 5,
    # These have a value in the standard's FEEL.
    "count(5)": None,
    "abs([-1])": None,
    "{a: 1}[1]": None,
    "for x in 5 return x": None,
    "for x in [], y in null return x": None,
    'some x in date("2030-01-01")..date("2030-01-02") satisfies true': None,
    'date("2030-01-08T09:00:00")': None,
    "date and time(day)": None,
    'time("10:00Z")': None,
    'duration("p1y")': None,
    '@"P1W"': None,
    '-duration("P1D")': None,
    'sum([duration("P1D")])': None,
    'mode(["a"])': None,
    f'{UTC} - date("2030-01-01")': None,
    'before("a", "b")': None,
    'matches("a", "a", null)': None,
    'matches("{", "{")': None,
    'replace("a", "a", "$")': None,
}
# The class and the text of what each formula gives to Java.
IN_JAVA = {
    "day": ("LocalDateTime", "2030-01-01T09:00"),
    "later - day": ("Duration", "PT30M"),
    'date("2030-01-08")': ("LocalDate", "2030-01-08"),
    'time("10:00:00")': ("LocalTime", "10:00"),
    'time("10:00:01.5+01:00")': ("OffsetTime", "10:00:01.500+01:00"),
    'date and time("2030-07-08T09:00:00@Europe/Berlin")': ("ZonedDateTime", "2030-07-08T09:00+02:00[Europe/Berlin]"),
    'duration("-P1DT30M")': ("Duration", "PT-24H-30M"),
    'duration("P14M")': ("Period", "P1Y2M"),
    'duration("P0M")': ("Period", "P0D"),
    "[day, 1]": ("", "[2030-01-01T09:00, 1]"),
    "0.00001": ("", "1.0E-5"),
    "10 ** 30": ("", "1.0E30"),
    "100 / 3 * 3": ("", "100.0"),
    "1 / 3": ("", "0.3333333333333333"),
}


def evaluate(api, name, *content):
    api.deploy(decisions(*content).replace(b' typeRef=""', b""), "rules.dmn")
    rows = api.post(f"decision-definition/key/{name}/evaluate", variables=VARIABLES)
    return [row["result"]["value"] for row in rows]


def test_an_expression_has_the_same_result(api, name):
    (found,) = evaluate(api, name, literal(name, "result", f"[{', '.join(RESULTS)}]"))

    assert dict(zip(RESULTS, found, strict=True)) == RESULTS


@pytest.mark.parametrize(
    ("formula", "reason"),
    [
        ("10 ** 7000", "has no result"),
        ('number("1e7000")', "has no result"),
        (r'matches("a", "\\p{javaLowerCase}")', "is not supported"),
        (r'matches("a", "(\\2|(a))+")', "cannot refer to its group 2"),
        ('for i in 1..999 return matches("a", "${5000}" + string(i))', "takes too long"),
        ('matches("a", "${99990}")', "too many repetitions"),
        (f'matches("a", "{"$" * 2000}")', "too many anchors"),
        ('matches("a", "(?x)(a{999}) # and again\\n {999}")', "too many repetitions"),
    ],
    ids=lambda it: it[:30],
)
def test_what_only_camunda_7_can_calculate_fails_and_is_not_null(ours, name, formula, reason):
    ours.deploy(decisions(literal(name, "result", formula)), "rules.dmn")

    answer = ours.send("POST", f"decision-definition/key/{name}/evaluate", json={"variables": {}})

    assert not answer.is_success
    assert reason in answer.json()["message"]


@pytest.mark.parametrize("formula", IN_JAVA)
def test_an_output_without_a_type_has_its_class_of_java(api, name, formula):
    class_name, text = IN_JAVA[formula]
    api.deploy(decisions(literal(name, "result", formula)), "rules.dmn")
    settings = {"c_decisionRef": name, "c_resultVariable": "result", "c_mapDecisionResult": "singleEntry"}
    deploy(api, name, node("businessRuleTask", "decide", **settings), show("result"))

    instance = api.start(name, variables=VARIABLES)

    assert [task["name"] for task in api.get("task", processInstanceId=instance)] == [f"is {text}"]
    if class_name:
        stored = api.get(f"process-instance/{instance}/variables/result", deserializeValue=False)
        assert stored["valueInfo"]["objectTypeName"] == f"java.time.{class_name}"


@pytest.mark.parametrize("formula", IN_JAVA)
def test_a_column_of_texts_writes_a_value_as_java_does(api, name, formula):
    _, text = IN_JAVA[formula]
    decision = table(name, formula, {"result": "string"}, [(f'"{text}"', formula)], source_type="string")

    assert evaluate(api, name, decision) == [text]


def test_a_client_gets_times_as_jackson_writes_them(api, name):
    formula = (
        '[day, later - day, time("10:00:00.5"), date and time("2030-07-08T09:00:00@Europe/Berlin"), duration("P14M")]'
    )

    (found,) = evaluate(api, name, literal(name, "result", formula))

    assert found == ["2030-01-01T09:00:00", 1800.0, "10:00:00.5", "2030-07-08T09:00:00+02:00", "P1Y2M"]


def test_a_later_decision_reads_a_period_and_a_time_with_an_offset(api, name):
    formulas = {"term": 'duration("P14M")', "opening": 'time("10:00:00+01:00")', "text": "string([term, opening])"}
    api.deploy(decisions(*(literal(name + it, it, formula) for it, formula in formulas.items())), "rules.dmn")
    tasks = [
        node("businessRuleTask", it, c_decisionRef=name + it, c_resultVariable=it, c_mapDecisionResult="singleEntry")
        for it in formulas
    ]

    names = read(api, name, *tasks, show("text} ${term.months"), variables={})

    assert names == ["is [P1Y2M, 10:00:00+01:00] 2"]


@pytest.mark.parametrize("formula", ["1 / 3", "{share: 1 / 3}", "10 ** 19 + 1"])
def test_a_number_becomes_a_double_in_an_input_and_between_decisions(api, name, formula):
    rules = [(f"? = {formula}", '"input"'), (f"earlier = {formula}", '"output"'), ("-", '"neither"')]
    decision = table(name, formula, {"result": ""}, rules, source_type="", requires=f"{name}a", hitPolicy="FIRST")

    assert evaluate(api, name, decision, literal(f"{name}a", "earlier", formula)) == ["neither"]


@pytest.mark.parametrize(
    ("value", "type_ref", "cell", "passes"),
    [
        ("day", "date", f"not({UTC})", False),
        (UTC, "", f">= {BERLIN}", False),
        ('time("11:00:00+01:00")', "", '>= time("10:00:00Z")', True),
        ('time("11:00:00+01:00")', "", 'time("10:00:00Z")', False),
        ("100 / 3 * 3", "", "100", True),
        ("2", "", "not([missing..3])", False),
        ("null", "", "[3..1]", False),
        ('"+7"', "integer", "7", True),
        ('" 7d"', "double", "7", True),
    ],
)
def test_which_values_pass_a_cell(api, name, value, type_ref, cell, passes):
    decision = table(name, escape(value), {"result": "boolean"}, [(cell, "true")], source_type=type_ref)

    assert evaluate(api, name, decision) == [True] * passes


def evaluate_each(api, formulas):
    """Return the results by their formulas, without those that fail a decision."""
    name = new_name()
    api.deploy(decisions(literal(name, "result", f"[{', '.join(formulas)}]")), "rules.dmn")
    answer = api.send("POST", f"decision-definition/key/{name}/evaluate", json={"variables": {}})
    if answer.is_success:
        return dict(zip(formulas, answer.json()[0]["result"]["value"], strict=True))
    half = len(formulas) // 2
    return evaluate_each(api, formulas[:half]) | evaluate_each(api, formulas[half:]) if half else {}


# A year before 1 gives an incident. So do a reference to a group that has not begun, and a mistake with the flag x.
MAY_FAIL = re.compile(r'date\(|\\1|\(\?x\)|"x"\)$')


def is_compared(formula):
    """Leave out what a deployment refuses or warns of. Camunda 7 also finds no context that the formula has written."""
    is_search_for_context = "{" in formula and any(it in formula for it in ("list contains", "index of", " in "))
    is_refused = Expression(f"={formula}", is_cached=False, is_camunda7=True).error
    return not (is_search_for_context or is_refused or feel_cases.is_warned(formula))


@WITH_CAMUNDA7
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("count", sample([200, 20_000], in_ci=[200]))
@pytest.mark.parametrize(
    "generate",
    [
        feel_cases.list_operations,
        feel_cases.list_constructs,
        feel_cases.list_edges,
        feel_cases.list_chains,
        feel_cases.list_calls,
        feel_cases.list_miscalls,
        feel_cases.list_inputs,
        feel_cases.list_nested,
        feel_texts.list_times,
        feel_texts.list_durations,
        feel_texts.list_numbers,
        feel_texts.list_strings,
        feel_texts.list_searches,
    ],
)
def test_generated_formulas_have_the_same_results_and_the_same_nulls(ours, api, generate, count):
    candidates = sorted(set(generate()))
    random.Random(1).shuffle(candidates)
    formulas = list(islice(filter(is_compared, candidates), count))
    compared = 0
    for batch in batched(formulas, 100, strict=False):
        expected = evaluate_each(api, batch)
        found = evaluate_each(ours, list(expected))
        assert all(MAY_FAIL.search(it) for it in expected.keys() - found.keys())
        assert found == {formula: expected[formula] for formula in found}
        compared += len(found)
    assert compared > len(formulas) / 2


@WITH_CAMUNDA7
@pytest.mark.parametrize("value", sample(feel_cases.OPERANDS, in_ci=["1", "null", "[1]", '"abca"']))
def test_a_value_passes_the_same_generated_cells(ours, api, name, value):
    cells = [it for it in feel_cases.list_cells() if not ("{" in it + value and "list contains" in it)]
    rules = [(cell, str(number)) for number, cell in enumerate(cells)]
    decision = table(name, escape(value), {"result": "integer"}, rules, source_type="", hitPolicy="COLLECT")

    found, expected = ([cells[number] for number in evaluate(it, name, decision)] for it in (ours, api))

    assert found == expected
