"""Values of every type, as formulas of FEEL and as JSON."""

FORMULAS = [
    "null", "true", "0", "-1", "2.5", "10 ** 33", "decimal(1, 2)", '""', '"a("', '"😀T"', '"9999-12-31T23:59:59-10:00"',
    '@"2024-01-31"', '@"10:00:00"', '@"10:00:00Z"', '@"2024-01-31T10:00:00"', "now()", '@"P1M"', '@"-PT36H"',
    '@"2024-01-31T10:00@Europe/Paris"', '@"P999999999Y"', '@"0001-01-01T00:00:00+10:00"', "[]", '[1, "a", null, [2]]',
    '[now(), @"2024-01-31T10:00:00"]', "[{a: 1}, {}]", "{a: 1}", "[1..5]", "[now()..now()]", "(< now())", "(= [1])",
    "[(< now())]", "function(a, b) a < b",
]  # fmt: skip
EXTREME_JSON = ["1e400", "1e-400", "-0.0", "9" * 400, "[1e400]"]
# These give values at or beyond the limits of UTF-8, of JSON, of 64 bits, of the calendar and of Python's stack.
UNSTORABLE_FORMULAS = [
    r'"\ud800"', r'"a\u0000b"', r'{"\udfff": 1}', r'from json("\"\\ud800\"")', 'from base64("7aCA")', "2 ** 63",
    "10 ** 6000", "10 ** -6000", '@"9999-12-31T23:59:59Z"', '"0001-01-01T00:00:00+14:00"', '@"-99999-01-01T00:00:00Z"',
    '"R999999999999999999/P7000Y"', '"R/2020-01-01T00:00:00@Europe/Berlin/P1.5D"', '"R/2020-01-01@Europe/Berlin/P1D"',
    '"io.camunda.zeebe:userTask"', '"0 0 0 31 2 *"',
    *(f"(for i in 1..{depth} return [partial[-1]])[-1]" for depth in (300, 600)),
]  # fmt: skip
UNSTORABLE_JUEL = [
    "null", "''", "1 / 0", "1e308", "9223372036854775807", "'😀'.substring(1)", "'😀'.split('')",
    "dateTime().plusYears(7972).toDate()", "dateTime().minusYears(2026)", "'9999-12-31T23:59:59-14:00'", "S('[1e400]')",
    r"""S('["\\ud800"]').elements()[0].stringValue()""", "'R/0001-01-01T00:00:00Z/P1M'",
]  # fmt: skip
