"""FEEL, JUEL and table cells meet values of every type. Each gives a value that can be stored, or says why not."""

from functools import partial
from itertools import product
from random import Random

import pytest
from flowplane_engine.core.engine import Engine
from flowplane_engine.languages.dmn.camunda7_columns import convert
from flowplane_engine.languages.feel import Context, EvaluationError, Expression, as_text, decode_json, encode_json
from flowplane_engine.languages.feel.functions import FUNCTIONS
from flowplane_engine.languages.feel.unary_tests import UnaryTests
from flowplane_engine.languages.juel import JuelExpression, Stored
from flowplane_engine.languages.juel.methods import METHODS
from tests.languages.dmn.build import DISCOUNT
from tests.languages.juel.harness import NOW_MS, MemoryHost
from tests.languages.values import EXTREME_JSON, FORMULAS

FEEL_VALUES = {text: Expression(f"={text}").evaluate(Context({}, NOW_MS)) for text in FORMULAS}
FEEL_VALUES |= {text: decode_json(f'{{"a": {text}}}'.encode())["a"] for text in EXTREME_JSON}
JUEL_VALUES = MemoryHost().outer | {text: Stored(text.encode()) for text in EXTREME_JSON}
OBJECTS = {
    "java.math.BigDecimal": ("1.50", "0E-1999", "9E+1999", "1E+999999999999", '"7"'),
    "java.math.BigInteger": ("0", "9" * 3000),
    "java.lang.Float": ("0.1", "1e300"),
    "java.util.UUID": ('"f81d4fae-7dec-11d0-a765-00a0c91e6bf6"', '"7"'),
    "java.time.LocalDate": ('"9999-12-31"', "[2027, 2, 30]"),
    "java.time.LocalTime": ("[10, 0]",),
    "java.time.ZonedDateTime": ('"0001-01-01T00:00+18:00[Asia/Tokyo]"', '"2027-01-31T10:00Z[No/Where]"'),
    "java.time.Duration": ("-9223372036854775807.5",),
    "java.time.DayOfWeek": ('"MONDAY"',),
    "[F": ("[0.5, [0.5]]",),
}
JUEL_VALUES |= {f"{it[:20]} {name}": Stored(it.encode(), f"Object:{name}") for name in OBJECTS for it in OBJECTS[name]}
HOST = MemoryHost()
OPERATORS = ["+", "-", "*", "/", "!=", "<", ">=", "and", "or"]


def list_surprises(evaluate, values, count, limit=2000):
    """Evaluate with combinations of values as the variables a, b and so on, and return the unforeseen failures."""
    combinations = product(values, repeat=count)
    if len(values) ** count > limit:
        random = Random(0)
        combinations = (random.choices(list(values), k=count) for _ in range(limit))
    surprises = {}
    for names in combinations:
        try:
            evaluate({variable: values[name] for variable, name in zip("abcdefghij", names, strict=False)})
        except EvaluationError as error:
            if "unexpectedly" in str(error):
                surprises[str(error)] = names
    return list(surprises.items())


def evaluate_feel(text, variables):
    value = Expression(f"={text}").evaluate(Context(variables, NOW_MS, steps=1000, size=10_000))
    as_text(value)
    encode_json(value)


def evaluate_juel(text, variables):
    context = Context({}, NOW_MS)
    context.host = HOST
    HOST.outer = variables
    HOST.local = {}
    expression = JuelExpression(f"${{{text}}}", task_object="task", can_write=True)
    expression.evaluate_text(context)
    encode_json(expression.evaluate(context))
    expression.evaluate_stored(context)


@pytest.mark.parametrize("text", ["b", "< b", "!= b", "[b..b]", "not(>= b)", "? < b", "[b], 1"])
def test_cells(text):
    cell = UnaryTests(text)

    assert list_surprises(lambda it: cell.matches(it["a"], Context(it, NOW_MS)), FEEL_VALUES, 2) == []


@pytest.mark.parametrize("type_ref", ["string", "boolean", "integer", "long", "double", "date"])
def test_typed_columns(type_ref):
    def convert_in_berlin(variables):
        context = Context(variables, NOW_MS)
        context.clock_zone = "Europe/Berlin"
        return encode_json(convert(variables["a"], type_ref, context))

    assert list_surprises(convert_in_berlin, FEEL_VALUES, 1) == []


@pytest.mark.parametrize(
    "text",
    [
        *(f"a {operator} b" for operator in [*OPERATORS, "**", "in"]),
        *("a[b]", "a between b and b", "a in (< b, b)", "[a..b]", "for i in a..b return i", "(a + b).weekday"),
        *("some i in a satisfies b", "{f: a, r: f(b, b)}.r", "[a.time offset, b.start]"),
    ],
)
def test_feel_operators(text):
    assert list_surprises(partial(evaluate_feel, text), FEEL_VALUES, 2) == []


def test_feel_functions():
    surprises = []
    for name, overloads in FUNCTIONS.items():
        for count in {len(overload.parameters) for overload in overloads}:
            text = f"{name}({', '.join('abcdefghij'[:count])})"
            surprises += list_surprises(partial(evaluate_feel, text), FEEL_VALUES, count, limit=150)

    assert surprises == []


@pytest.mark.parametrize("text", [*(f"a {it} b" for it in [*OPERATORS, "%"]), "a[b]", "a ? -b : empty b", "S(a)[b]"])
def test_juel_operators(text):
    assert list_surprises(partial(evaluate_juel, text), JUEL_VALUES, 2) == []


@pytest.mark.parametrize("receiver", ["a", "dateTime()", "execution"])
def test_juel_methods(receiver):
    surprises = []
    for name, count in METHODS:
        text = f"{receiver}.{name}({', '.join('bcdefghij'[:count])})"
        surprises += list_surprises(partial(evaluate_juel, text), JUEL_VALUES, count + 1, limit=50)

    assert surprises == []


def test_a_cell_says_that_a_time_lacks_its_zone():
    local_time = FEEL_VALUES['@"2024-01-31T10:00:00"']

    with pytest.raises(EvaluationError, match="a time with a zone cannot be compared to one without"):
        UnaryTests("< now()").matches(local_time, Context({}, NOW_MS))


@pytest.mark.parametrize(("defect", "raised"), [(RuntimeError, EvaluationError), (OSError, OSError)])
@pytest.mark.parametrize(
    "evaluate",
    [Expression("=a").evaluate, JuelExpression("${a}").evaluate, partial(UnaryTests("a").matches, 1)],
    ids=["feel", "juel", "cell"],
)
def test_only_a_failure_of_the_machine_leaves_an_evaluation(evaluate, defect, raised):
    class BrokenVariables(dict):
        def get(self, *_):
            raise defect

        __contains__ = __getitem__ = get

    with pytest.raises(raised):
        evaluate(Context(BrokenVariables(), NOW_MS))


@pytest.mark.interpreted
def test_a_defect_in_a_table_fails_only_its_evaluation(monkeypatch):
    engine = Engine()
    engine.deploy([("discount.dmn", DISCOUNT)])
    monkeypatch.setattr("flowplane_engine.languages.dmn.tables._combine", None)

    _, evaluation, _ = engine.evaluate_decision("discount", 0, b'{"total": 1}')

    assert "failed unexpectedly (TypeError)" in evaluation.failure
