"""Hit policies, required decisions, and the files that are refused."""

import pytest
from flowplane_engine.bpmn.problems import ModelError
from flowplane_engine.core.files import read_models
from flowplane_engine.dmn.evaluation import evaluate
from flowplane_engine.feel import Context
from flowplane_engine.stalls.incident_advice import advise
from tests.dmn.build import DISCOUNT, cell, decision, decisions, literal, table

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
        ([decision("a", "")], "The decision 'a' has no table and no expression."),
        ([decision("a", "<context/>")], "has a boxed context, which is not supported"),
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
        ([decision("a", table([], ["y"], policy="PRIORITY"))], "hit policy PRIORITY, which is not supported"),
        ([decision("a", table([], ["y", "z"], policy="COLLECT", aggregation="SUM"))], "a single output column"),
        ([decision("a", table([], ["y"], *[["1"]] * 10_001))], "at most 500 decisions, 10,000 cells"),
        ([decision("a", table(["x"], ["y"], *[["1," * 5000 + "1", "1"]] * 10))], "100,000 characters"),
        ([decision("a", table(["x"], ["y"], ["< 1,000", "1"]))], "'< 1,000' in rule 1: write numbers without"),
        ([decision("a", table(["x"], ["y"], ["10-20", "1"]))], "write a range as"),
        ([decision("a", table(["x"], ["y"], ["≥ 5", "1"]))], "write <=, >= or !="),
    ],
)
def test_a_file_that_cannot_be_evaluated_is_refused_by_name(parts, problem):
    with pytest.raises(ModelError, match=problem):
        read_models("model.dmn", decisions(*parts))
