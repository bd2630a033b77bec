"""Hit policies, required decisions, and the files that are refused."""

import pytest
from flowplane_engine.core.tables.files import read_models
from flowplane_engine.languages.bpmn.problems import ModelError
from flowplane_engine.languages.dmn.evaluation import evaluate
from flowplane_engine.languages.feel import Context
from flowplane_engine.view.stalls.incident_advice import advise
from tests.languages.bpmn.build import tag
from tests.languages.dmn.build import (
    DISCOUNT,
    cell,
    decision,
    decisions,
    entries,
    knowledge_model,
    literal,
    needs,
    table,
)

RULES = (["> 0", "1"], ["> 10", "2"], ["> 20", "2"])


def run(file, **variables):
    (read,) = read_models("model.dmn", file)
    context = Context(variables, 0)
    evaluation = evaluate(read.decisions[-1], context)
    assert context.variables is variables
    return evaluation.failure or evaluation.result


@pytest.mark.parametrize(
    ("policy", "aggregation", "results"),
    [
        ("FIRST", "", [None, 1, 1]),
        ("RULE ORDER", "", [None, [1], [1, 2, 2]]),
        ("COLLECT", "", [None, [1], [1, 2, 2]]),
        ("COLLECT", "SUM", [None, 1, 5]),
        ("COLLECT", "MIN", [None, 1, 1]),
        ("COLLECT", "MAX", [None, 1, 2]),
        ("COLLECT", "COUNT", [0, 1, 3]),
    ],
)
def test_a_hit_policy_with_no_one_and_three_matching_rules(policy, aggregation, results):
    file = decisions(decision("d", table(["x"], ["y"], *RULES, policy=policy, aggregation=aggregation)))

    assert [run(file, x=x) for x in (0, 5, 25)] == results


def test_unique_and_any_name_the_rules_that_break_them():
    unique, any_rule = (decisions(decision("d", table(["x"], ["y"], *RULES[1:], policy=it))) for it in ("", "ANY"))
    differing = decisions(decision("d", table(["x"], ["y"], *RULES, policy="ANY")))

    assert (run(unique, x=15), run(any_rule, x=25)) == (2, 2)
    assert "the rules 1, 2 match, but with the hit policy UNIQUE only one may" in run(unique, x=25)
    assert f"Rule 2 matches if x is {RULES[2][0]}." in run(unique, x=25)
    assert advise("evaluation", run(unique, x=25)).startswith("Fix the decision table")
    assert "their results must be equal" in run(differing, x=15)


def test_several_outputs_make_a_context_and_a_default_applies_without_a_match():
    logic = table(["x", "kind"], ["a", "b"], ["> 0", '"big"', "x * 2", ""], default='"none"')
    file = decisions(decision("d", logic))

    assert run(file, x=2, kind="big") == {"a": 4, "b": None}
    assert run(file, x=2) == {"a": "none", "b": "none"}


def test_empty_cells_change_no_sum_and_no_count():
    total, count = (
        table(["x"], ["y"], *RULES, ["> 0", ""], policy="COLLECT", aggregation=it, default="")
        for it in ("SUM", "COUNT")
    )

    assert run(decisions(decision("d", total)), x=25) == 5
    assert run(decisions(decision("d", count)), x=0) == 0


def test_a_decision_reads_those_that_it_requires_by_id_or_by_variable():
    file = decisions(
        decision("base", literal("x + 1")),
        decision("unused", literal("1 / 0")),
        decision("Decision_1", literal("base * 2"), requires=["base"], variable="double"),
        decision("total", literal("double + Decision_1 + base"), requires=["Decision_1", "base"]),
    )

    assert run(file, x=1, base=100) == 10


def test_a_failure_names_the_decision_the_rule_and_the_types():
    assert run(DISCOUNT, total="99") == (
        "The decision 'discount' cannot be evaluated: rule 1: '< 100' cannot be compared with a string"
    )


def test_a_table_cannot_multiply_a_large_variable():
    file = decisions(decision("d", table([], ["y"], *[["text"]] * 100, policy="COLLECT")))

    assert "too much data" in run(file, text="x" * 1_000_000)


def test_earlier_versions_of_the_standard_and_other_encodings_are_read():
    file = DISCOUNT.replace(
        b"https://www.omg.org/spec/DMN/20191111/MODEL/", b"http://www.omg.org/spec/DMN/20151101/dmn.xsd"
    )

    assert run(file.decode().encode("utf-16"), total=100) == 10


@pytest.mark.parametrize(
    ("parts", "problem"),
    [
        ([], "The file has no decision."),
        ([decision("a", "")], "The decision 'A' has no table and no expression."),
        ([decision("a", "<for/>")], "has a boxed for that lacks one of its parts"),
        ([decision("a", literal("1"))] * 2, "2 have 'a'"),
        ([decision("a", literal("1"), ["b"])], "requires '#b', which is not a decision of this file"),
        ([decision("a", literal("1"), ["b"]), decision("b", literal("1"), ["a"])], "requires itself"),
        ([decision("a", "<knowledgeRequirement/>" + literal("1"))], "business knowledge model"),
        ([decision("a", literal("1 +"))], "has an expression that cannot be read"),
        ([decision("a", cell("literalExpression", "1", 'expressionLanguage="juel"'))], "language 'juel'"),
        ([decision("a", table(["x"], ["y"], ["<", "1"]))], "has a cell in rule 1 that cannot be read"),
        ([decision("a", table(["x"], ["y"], ["1"]))], "another number of cells in rule 1"),
        ([decision("a", table([], []))], "has no output column"),
        ([decision("a", table([], ["y", "y"]))], "each needs a name of its own"),
        ([decision("a", table([], ["y"], policy="LAST"))], "hit policy LAST, which is not supported"),
        ([decision("a", table([], ["y", "z"], policy="COLLECT", aggregation="SUM"))], "a single output column"),
        ([decision("a", table([], ["y"], *[["x"]] * 10_001))], "at most 10,000 cells with more than"),
        ([decision("a", table(["x"], ["y"], *[["1," * 5000 + "1", "1"]] * 10))], "100,000 characters"),
        ([decision("a", table(["x"], ["y"], ["< 1,000", "1"]))], "'< 1,000' in rule 1: write numbers without"),
        ([decision("a", table(["x"], ["y"], ["10-20", "1"]))], "write a range as"),
        ([decision("a", table(["x"], ["y"], ["≥ 5", "1"]))], "write <=, >= or !="),
    ],
)
def test_a_file_that_cannot_be_evaluated_is_refused_by_name(parts, problem):
    with pytest.raises(ModelError, match=problem):
        read_models("model.dmn", decisions(*parts))


def box(kind, *parts):
    return tag(
        kind,
        "".join(tag(name, literal(text)) for name, text in parts),
        iteratorVariable="i" if kind != "filter" else None,
    )


def invoke(name, parameter, text):
    return tag("invocation", literal(name) + tag("binding", tag("parameter", name=parameter) + literal(text)))


@pytest.mark.parametrize(
    "body",
    [
        literal("if n = 0 then 0 else 2 + twice(n - 1)"),
        table(["n"], ["y"], ["< 0", "0"], [">= same(0)", "same(n) * 2"]),
        entries(literal("a + b"), a=literal("n"), b=invoke("same", "n", "a")),
    ],
)
@pytest.mark.parametrize("call", [literal("twice(x)"), literal("twice(n: x)"), invoke("twice", "n", "x")])
def test_a_knowledge_model_is_a_function(body, call):
    models = knowledge_model("same", literal("n")), knowledge_model("twice", body, needs("same"))
    assert run(decisions(*models, decision("d", needs("twice") + call)), x=4) == 8


@pytest.mark.parametrize(
    ("body", "call", "failure"),
    [
        ("f(n)", literal("f(1)"), "too deeply"),
        ("if n = 0 then 0 else f(n - 1) + f(n - 1)" + " " * 9000 + "+ 0", literal("f(30)"), "too many steps"),
        ("n", invoke("f", "m", "1"), "the parameters of the function are n"),
    ],
    ids=["endless", "exponential", "misnamed"],
)
def test_a_wrong_call_fails_with_its_reason(body, call, failure):
    assert failure in run(decisions(knowledge_model("f", literal(body)), decision("d", needs("f") + call)))


@pytest.mark.parametrize(
    ("logic", "result"),
    [
        (entries(a=literal("x"), b=tag("list", literal("a") + literal("2"))), {"a": 4, "b": [4, 2]}),
        (tag("relation", '<column name="a"/>' + tag("row", literal("x"))), [{"a": 4}]),
        (entries(literal("f()"), f=tag("functionDefinition", literal("x"))), 4),
        (box("conditional", ("if", "x > 1"), ("then", "1"), ("else", "1 / 0")), 1),
        (box("filter", ("in", "[{a: 1}, {a: 5}]"), ("match", "a > x and item.a > 0")), [{"a": 5}]),
        (box("for", ("in", "[1..2]"), ("return", "i * x")), [4, 8]),
        (box("some", ("in", "[1, 5]"), ("satisfies", "i > x")), True),
        (box("every", ("in", "[1, 5]"), ("satisfies", "i > x")), False),
    ],
)
def test_boxed_expressions(logic, result):
    assert run(decisions(decision("d", logic)), x=4) == result


@pytest.mark.parametrize(("policy", "result"), [("PRIORITY", "a, b"), ("OUTPUT ORDER", ["a, b", "low", "other"])])
def test_output_values_rank_the_results(policy, result):
    logic = table([], ["y"], ['"other"'], ['"low"'], ['"a, b"'], policy=policy)
    ranked = logic.replace("</output>", cell("outputValues", '"a, b", "low"') + "</output>")
    assert run(decisions(decision("d", ranked))) == result
    assert "no output values" in read_models("d.dmn", decisions(decision("d", logic)))[0].warnings[0].message


def test_a_table_may_have_thousands_of_rows():
    rows = ([f'"postcode-{it}"', f'"district-{it}"'] for it in range(5100))
    assert run(decisions(decision("d", table(["x"], ["y"], *rows))), x="postcode-5099") == "district-5099"
