"""A declared name that FEEL reads as something else gets a warning, and the warning's advice gives the result."""

import re

import pytest
from flowplane_engine.languages.bpmn.document import parse_xml
from flowplane_engine.languages.dmn.evaluation import evaluate
from flowplane_engine.languages.dmn.reader import read_file
from flowplane_engine.languages.feel import Context
from tests.languages.dmn.build import cell, decision, decisions, entries, knowledge_model, literal, needs, table

GIVEN = {"values in a list": 7, "pre-score": 7, "terms and conditions": 7, "a/b": 7, "loan": {"risk-class": 7}}


def given(name):
    return f'<inputData id="input" name="{name}"><variable name="{name}"/></inputData>'


def reading(text, *beside, requires=()):
    return decisions(decision("it", literal(text), requires), *beside)


def read(file, **options):
    return read_file(parse_xml(file), file, **options)


LOAN = '<itemDefinition name="tLoan"><itemComponent name="risk-class"/></itemDefinition>'
RISK = decision("risk", literal("7"), variable="Pre-bureauRiskCategory")
# What is written, and a file around a text.
MISREAD = {
    "a decision's variable": ("Pre-bureauRiskCategory", lambda it: reading(it, RISK, requires=["risk"])),
    "a decision's id": (
        "base-rate",
        lambda it: reading(it, decision("base-rate", literal("7")), requires=["base-rate"]),
    ),
    "a decision's name": ("Rate", lambda it: reading(it, decision("rate", literal("7")), requires=["rate"])),
    "a decision's name with a sign": (
        "Base-Rate",
        lambda it: reading(it, decision("base-rate", literal("7")), requires=["base-rate"]),
    ),
    "in": ("values in a list", lambda it: reading(it, given("values in a list"))),
    "and": ("terms and conditions", lambda it: reading(it, given("terms and conditions"))),
    "a slash": ("a/b", lambda it: reading(it, given("a/b"))),
    "spaces around the sign": ("pre - score", lambda it: reading(it, given("pre-score"))),
    "a property": ("risk-class", lambda it: reading(f"loan.{it}", LOAN)),
    "an entry": ("net-sum", lambda it: decisions(decision("it", entries(literal(it), **{"net-sum": literal("7")})))),
    "a key": ("net-sum", lambda it: reading(f"{{net-sum: 7, b: {it}}}.b")),
    "an input column": (
        "pre-score",
        lambda it: decisions(decision("it", table([it], ["b"], ["7", "7"])), given("pre-score")),
    ),
    "a rule": (
        "pre-score",
        lambda it: decisions(decision("it", table(["8"], ["b"], [f"> {it}", "7"])), given("pre-score")),
    ),
}


@pytest.mark.parametrize("case", MISREAD)
def test_a_misread_name_gets_a_warning_whose_advice_works(case):
    written, build = MISREAD[case]

    (warning,) = read(build(written)).warnings
    corrected = read(build(re.search("write (`.+`)", warning.message)[1]))

    assert warning[:2] == ("it", "MISSING_VALUE")
    assert corrected.warnings == []
    assert evaluate(corrected.decisions[0], Context(GIVEN, 0)).decisions[-1].result == 7


def test_a_parameter_gets_a_warning_at_its_knowledge_model():
    model = knowledge_model("f", literal("net-sum")).replace('name="n"', 'name="net-sum"')

    (warning,) = read(decisions(decision("it", needs("f") + literal("f(1)")), model)).warnings

    assert warning[:2] == ("id-f", "MISSING_VALUE")


@pytest.mark.parametrize(("language", "count"), [("feel", 1), ("juel", 0)])
def test_an_output_of_a_camunda_7_table_gets_one_unless_juel_reads_it(language, count):
    logic = cell("literalExpression", "net-sum", f'expressionLanguage="{language}"')
    file = decisions(decision("it", logic, ["sum"], "b"), decision("sum", table(["1"], ["net-sum"], ["", "7"])))

    assert len(read(file, is_camunda7=True).warnings) == count


READ_WELL = {
    "a subtraction": reading("total-discount", given("total")),
    "the id of another decision": reading("total-discount", decision("total-discount", literal("1"))),
    "several words": reading("Monthly Salary * 12", given("Monthly Salary")),
    "a text": reading('"pre-score" + b // pre-score', given("pre-score")),
    "a longer name": reading("pre-score card", given("pre-score")),
    "a path on an input's shape": reading("customer.age", '<inputData id="input" name="customer.age"/>'),
    "a decision's name as its variable": reading(
        "Rate", decision("rate", literal("7"), variable="Rate"), requires=["rate"]
    ),
    "a property with a decision's name": reading("rate.Rate", decision("rate", literal("b")), requires=["rate"]),
    "an invocation": decisions(
        decision("it", f"{needs('pre-score')}<invocation>{literal('pre-score')}</invocation>"),
        knowledge_model("pre-score", literal("7")),
    ),
}


@pytest.mark.parametrize("case", READ_WELL)
def test_other_names_get_none(case):
    assert read(READ_WELL[case]).warnings == []
