"""Generates each operator, function and construct of FEEL with values of each type, and nests them."""

import itertools
import random
import re

from flowplane_engine.languages.dmn.feel_differences import list_feel_differences
from flowplane_engine.languages.feel import Context, EvaluationError, Expression, type_name
from flowplane_engine.languages.feel.functions import FUNCTIONS
from flowplane_engine.languages.feel.values import TYPES

MOMENTS = [
    "2030-01-08T09:00:00",
    "2030-01-08T09:00:00Z",
    "2030-01-08T10:00:00+01:00",
    "2030-03-30T10:00:00@Europe/Berlin",
]
TEXTS = [
    "abca",
    "",
    "a",
    " B ",
    "1,5",
    "12",
    "2030-01-08",
    "10:00:00",
    *MOMENTS[::2],
    "P1D",
    "P1Y",
    "HALF_UP",
    "i",
    ".",
]
VALUES = {
    "number": ["1", "2", "0", "-1", "2.5", "-2.5", "12"],
    "string": [f'"{it}"' for it in (*TEXTS, "Europe/Berlin")],
    "boolean": ["true", "false"],
    "null": ["null"],
    "date": ['date("2030-01-31")', 'date("2028-02-29")'],
    "time": [f'time("{it}")' for it in ("10:00:00", "10:00:00Z", "11:00:00+01:00")],
    "date and time": [f'date and time("{it}")' for it in MOMENTS],
    "days and time duration": [f'duration("{it}")' for it in ("P1D", "-PT1H30M", "PT7S")],
    "years and months duration": ['duration("P1M")', 'duration("P1Y3M")'],
    "list": ["[]", "[1]", "[3, 1, 2, 1]", '[1, "a"]', "[1, null]", "[true, false]", '["b", "a"]', "[[1], [2, [3]]]"],
    "context": ["{}", "{a: 1}", "{a: {b: 2}, c: null}"],
    "function": ["function(x, y) x < y"],
    "range": ["[1..3]", "(2..7]"],
}
# There are too many values to combine these with all others.
EDGES = {
    "number": ["0.1", "1.10", "-0.5", "1000", "0.000001"],
    "string": ['"é"', '"A"', '"a b"'],
    "date": ['date("2030-03-31")', 'date("2029-12-31")'],
    "time": [f'time("{it}")' for it in ("23:59:59.9995", "00:30:00+01:00", "10:00:00@Europe/London")],
    "date and time": [f'date and time("2030-10-27T02:30:00{it}")' for it in ("@Europe/Berlin", ".0005", "-05:00")],
    "days and time duration": [f'duration("{it}")' for it in ("P0D", "-PT0.5S", "PT0.0001S", "PT1H", "P100D")],
    "years and months duration": ['duration("P0M")', 'duration("-P14M")'],
}
OPERANDS = [it for kind, values in VALUES.items() if kind not in ("function", "range") for it in values[:6]]
SIGNS = ["or", "and", "=", "!=", "<", ">=", "+", "-", "*", "/", "**", "in"]
OPERATIONS = [
    *(f"(%s) {sign} (%s)" for sign in SIGNS),
    *("(%s) in %s", "(%s) in (%s, 5)", "(%s) in (< %s)", "2 between (%s) and (%s)", "2 in [(%s)..(%s)]"),
]
ONE_OF_EACH = [values[0] for values in VALUES.values()] + ['time("10:00:00Z")', f'date and time("{MOMENTS[1]}")']
LISTS = [
    *(f"[{', '.join(values[:length])}]" for values in VALUES.values() for length in (1, 2, 3)),
    *("[1, true]", "[false, 1]", "[null, true]", '[null, "a"]', "[{a: 1}, {b: 2}, null, 3]", "[{a: null}, {a: 1}]"),
    *('[{key: "a", value: 1}, {key: "a", value: 2}]', '[{key: "a"}]', "[{key: 1, value: 1}]"),
]
PROPERTIES = "a year month day weekday hour minute second timezone years months days hours minutes seconds start end"
CONSTRUCTS = [
    *("-(%s)", "if %s then 1 else 2", "{a: %s, b: [a]}", "string({a: %s})", "[1, 2, 3][%s]", "[][%s]"),
    *(f"(%s)[{it}]" for it in ("1", "-1", "0", "-1.5", "true", "null", "item", "item > 1", "a", "a = 1", "abs(1)")),
    *(f"(%s).{it}" for it in (*PROPERTIES.split(), "time offset")),
    *(f"(%s) instance of {it}" for it in (*VALUES, "Any")),
    *(f"for x in {it} return x" for it in ("%s", "1..(%s)", "(%s)..(%s)", "[], y in %s", "[1, 2], y in %s")),
    *(f"{kind} x in {it}" for kind in ("some", "every") for it in ("%s satisfies x", "[1, 2] satisfies %s")),
]
# These have no fixed result, or fail the whole decision.
CALLED = sorted(FUNCTIONS.keys() - {"now", "today", "uuid", "random number", "assert"})
# Rows of the table of differences cover how these write or round a number that has been calculated.
_MAY_DIFFER = re.compile(r"\b(?:string|log|exp|stddev)\(|\*\*")


def list_operations():
    return [template % pair for template in OPERATIONS for pair in itertools.product(OPERANDS, repeat=2)]


def list_constructs():
    return [template.replace("%s", value) for template in CONSTRUCTS for value in OPERANDS + LISTS]


def list_edges():
    formulas = []
    for kind, edges in EDGES.items():
        pairs = itertools.product(edges, edges + VALUES[kind][:3])
        formulas += [f"({left}) {sign} ({right})" for left, right in pairs for sign in ("-", "+", "=", "<")]
        formulas += [f"string({it})" for it in edges]
    for moment in ("2030-03-31T02:30:00", "2030-01-31T02:30:00", "2030-10-27T01:30:00", "2030-11-27T02:30:00"):
        zoned = f'date and time("{moment}@Europe/Berlin")'
        spans = itertools.permutations(("P0M", "P2M", "-P1M", "PT2H", "P1D"), 2)
        formulas += [f'string({zoned} + duration("{first}") + duration("{second}"))' for first, second in spans]
        formulas += [f'({zoned} + duration("PT2H") + duration("{it}")).time offset' for it in ("P0M", "-P1M")]
    return formulas


def list_cells():
    """Return the tests of a table's cells."""
    values = [it for kind, values in VALUES.items() if kind not in ("function", "range") for it in values[:2]]
    templates = ["%s", "not(%s)", "< %s", "not(>= %s)", "[%s..%s]", "%s, 2", "? = %s", "list contains(?, %s)"]
    conditions = ["count(?) > 0", "?[1] = 1", "some x in ? satisfies true", "date(?) != null", "not(abs(?) > 1)"]
    cells = [template.replace("%s", value) for template in templates for value in values] + conditions
    # Camunda 7 fails if it compares two lists by order.
    return [it for it in cells if not re.search(r"[<>.]=? ?\[", it)]


def list_chains():
    """Return pairs of operators without parentheses."""
    formulas = []
    for first, second in itertools.product(SIGNS, repeat=2):
        for a, b, c in (("7", "2", "3"), ("true", "false", "true"), ("1", "[1, 2]", "true"), ("2", "[1..3]", "false")):
            formulas.append(f"{a} {first} {b} {second} {c}")
    for sign in SIGNS:
        formulas += [f"-2 {sign} 2", f"2 {sign} 1 instance of number", f"2 {sign} 1 between 0 and 3"]
        formulas += [f"if true then 1 else 2 {sign} 3", f"some x in [1] satisfies x = 1 {sign} false"]
    return formulas


def list_calls(count=100):
    """Return calls with arguments of the right types, by position and by name."""
    calls = []
    for name, parameters in list_signatures():
        chance = random.Random(name)
        for number in range(count):
            arguments = [chance.choice(list_arguments(it)) for it in parameters]
            if number % 10 == 0:
                named = [f"{it.name}: {value}" for it, value in zip(parameters, arguments, strict=True)]
                arguments = chance.sample(named, len(named))
            calls.append(f"{name}({', '.join(arguments)})")
    return calls


def list_miscalls():
    """Return calls in which one argument has any type, and calls with a list's items as their arguments."""
    calls = []
    for name, parameters in list_signatures():
        chance = random.Random(name)
        for position, parameter in enumerate(parameters):
            is_list = list in (parameter.types or ())
            for value in ONE_OF_EACH + (LISTS if is_list else [f"[{it}]" for it in ONE_OF_EACH]):
                arguments = [
                    chance.choice([it for it in list_arguments(other) if it != "null"]) for other in parameters
                ]
                arguments[position] = value
                calls.append(f"{name}({', '.join(arguments)})")
        if FUNCTIONS[name][0].takes_items or parameters[-1].is_repeated:
            calls += [f"{name}({it[1:-1]})" for it in LISTS if len(parameters) == 1]
    return calls


def list_inputs():
    """Return tests that read their input as each argument of each function, and in each construct."""
    formulas = []
    for name, parameters in list_signatures():
        chance = random.Random(name)
        for _ in range(5):
            arguments = [chance.choice(list_arguments(it)) for it in parameters]
            call = f"{name}({', '.join(arguments)})"
            for position, value in enumerate(arguments):
                reading = ", ".join([*arguments[:position], "?", *arguments[position + 1 :]])
                formulas.append(f"({value}) in ({name}({reading}) = {call})")
    for template in CONSTRUCTS:
        reading = template.replace("%s", "?")
        formulas += [f"({it}) in (({reading}) = ({template.replace('%s', it)}))" for it in ("2", "[1]", "true")]
    return formulas


def list_signatures():
    """Yield each function's name with each list of parameters that it can be called with."""
    for name in CALLED:
        for builtin in FUNCTIONS[name]:
            required = sum(not parameter.is_optional for parameter in builtin.parameters)
            for length in range(max(required, 1), len(builtin.parameters) + 1):
                yield name, builtin.parameters[:length]


def list_arguments(parameter):
    if parameter.types is None:
        return OPERANDS + (VALUES["range"] * 10 if parameter.name.startswith("range") else [])
    return [it for kind in sorted({"null", *map(TYPES.get, parameter.types)}) for it in VALUES.get(kind, ())]


def list_nested(count=3000, seed=1):
    """Return formulas whose operands are formulas. Few would have a result if their types were left to chance."""
    chance = random.Random(seed)
    signatures = list(list_signatures())
    operands = {kind: values + EDGES.get(kind, []) for kind, values in VALUES.items()}
    formulas = []
    while len(formulas) < count:
        kind = chance.choice([it for it in operands if it not in ("function", "range", "null")])
        name, parameters = chance.choice(signatures)
        kinds = [sorted(map(TYPES.get, it.types)) if it.types else [kind] for it in parameters]
        formula = chance.choice(
            [
                f"{name}({', '.join(chance.choice(operands[chance.choice(it)]) for it in kinds)})",
                chance.choice(OPERATIONS) % (chance.choice(operands[kind]), chance.choice(operands[kind])),
                chance.choice(CONSTRUCTS).replace("%s", chance.choice(operands[kind])),
            ]
        )
        if _MAY_DIFFER.search(formula):
            continue
        if (value := try_formula(formula)) is not None and len(formula) < 200 and not is_warned(formula):
            formulas.append(formula)
            operands[type_name(value)].append(f"({formula})")
    return formulas


def is_warned(formula):
    """Return whether a deployment warns that the formula may have another result than in Camunda 7."""
    return bool(list_feel_differences([f"[{formula}]"]))


def try_formula(formula):
    """Return the engine's result, which only chooses the next formulas."""
    try:
        return Expression(f"={formula}", is_cached=False, is_camunda7=True).evaluate(Context({}, 0, steps=2000))
    except EvaluationError:
        return None
