"""Generates each operator and function of FEEL with values of each type."""

import itertools
import random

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
OPERANDS = [it for kind, values in VALUES.items() if kind not in ("function", "range") for it in values[:6]]
OPERATIONS = [
    *(f"(%s) {sign} (%s)" for sign in ("=", "!=", "<", ">=", "+", "-", "*", "/", "**", "and", "or")),
    *("(%s) in %s", "(%s) in (%s, 5)", "(%s) in (< %s)", "2 between (%s) and (%s)", "2 in [(%s)..(%s)]"),
]
# These have no fixed result, or fail the whole decision.
CALLED = sorted(FUNCTIONS.keys() - {"now", "today", "uuid", "random number", "assert"})


def list_operations(template):
    return [template % pair for pair in itertools.product(OPERANDS, repeat=2)]


def list_calls(name, count):
    """Return at most `count` calls for each signature and number of arguments."""
    calls = []
    for builtin in FUNCTIONS[name]:
        choices = [list_arguments(parameter) for parameter in builtin.parameters]
        required = sum(not parameter.is_optional for parameter in builtin.parameters)
        for length in range(required, len(choices) + 1):
            chance = random.Random(name)
            calls += [f"{name}({', '.join(map(chance.choice, choices[:length]))})" for _ in range(count)]
    return list(dict.fromkeys(calls))


def list_arguments(parameter):
    if parameter.types is None:
        return OPERANDS + (VALUES["range"] * 10 if parameter.name.startswith("range") else [])
    return [it for kind in sorted({"null", *map(TYPES.get, parameter.types)}) for it in VALUES.get(kind, ())]
