"""Generates values of Java's own classes, and expressions that would notice a change of their classes."""

from random import Random

from flowplane_engine.languages.juel.methods import METHODS

_DECIMALS = (
    *("0", "0.00", "0.1", "1.5", "1.50", "7", "7.0", "100", "100.00", "100.01", "-2.5", "-0.005", "1E+3", "1.2E-9"),
    "12345678901234567890.123456789",
)
_DAYS = ["2027-01-31", "2028-02-29", "2027-03-27", "2027-10-30", "2027-10-31", "1969-12-31", "0900-06-05"]
_CLOCKS = ["00:00", "02:30", "02:30", "10:00:05", "23:59:59.999999999", "10:00:00.250", "00:00:00.000001"]
_OFFSETS = ["Z", "+01:00", "+01:00", "-03:30", "+05:45:10"]
_ZONES = ["Europe/Berlin", "Europe/Berlin", "America/New_York", "UTC", "+02:00"]
_IDS = [f"{it}81d4fae-7dec-11d0-{other}765-00a0c91e6bf6" for it in "0f" for other in "1a"]
_DURATIONS = ["PT0S", "PT36H", "PT-0.5S", "PT-36H-0.5S", "PT1M", "PT90.000000001S"]
SINGLES = {
    "BigDecimal": [f'new BigDecimal("{it}")' for it in _DECIMALS],
    "BigInteger": [f'new BigInteger("{it}")' for it in (0, 7, -7, 100, 2**63, -(10**25))],
    "Float": ["0.1f", "7f", "-0.0f", "100.01f", "1.5f", "1e-5f", "1e10f", "Float.MAX_VALUE", "Float.MIN_VALUE"],
    "UUID": [f'UUID.fromString("{it}")' for it in _IDS],
    "LocalDate": [f'LocalDate.parse("{it}")' for it in _DAYS],
    "LocalTime": [f'LocalTime.parse("{it}")' for it in _CLOCKS],
    "LocalDateTime": [f'LocalDateTime.parse("{day}T{it}")' for day in _DAYS for it in _CLOCKS],
    "OffsetDateTime": [f'OffsetDateTime.parse("{d}T{c}{it}")' for d in _DAYS for c in _CLOCKS for it in _OFFSETS],
    "ZonedDateTime": [
        f'LocalDateTime.parse("{day}T{clock}").atZone(ZoneId.of("{zone}")).with{which}OffsetAtOverlap()'
        for day in _DAYS[:-1]
        for clock in _CLOCKS[:4]
        for zone in _ZONES
        for which in ("Earlier", "Later")
    ],
    "Instant": [f'LocalDateTime.parse("{day}T{it}").toInstant(ZoneOffset.UTC)' for day in _DAYS for it in _CLOCKS],
    "Duration": [f'Duration.parse("{it}")' for it in _DURATIONS],
    "DayOfWeek": ["DayOfWeek.MONDAY", "DayOfWeek.FRIDAY"],
    "Month": ["Month.JANUARY", "Month.APRIL"],
    "ZoneId": [f'ZoneId.of("{it}")' for it in (*_ZONES, "-03:30")],
    "Object": [
        '"7"',
        '"long text ".repeat(500)',
        '"{\\"a\\": 1}"',
        "7",
        "7L",
        "(short) 7",
        "7.0",
        "true",
        "new Date(5L)",
    ],
}
_ARRAYS = (
    *('new String[] {"7", null, "a"}', "new String[] {}", "new Long[] {7L}", "new long[] {7, 8}", "new long[] {}"),
    *("new int[] {7}", "new short[] {7}", "new double[] {7}", "new float[] {0.1f}", "new boolean[] {true}"),
    *("new long[][] {{7}, {}}", 'new Object[] {7L, "a", new long[] {7}, put(new HashMap<>(), 2, 1, 17, 1)}'),
)
# Each holds two values, and says how an expression reaches the first.
_HOLDERS = {
    "fill(new ArrayList<>(), FIRST, SECOND)": "[0]",
    'put(new HashMap<>(), "a", FIRST, "b", SECOND, "note", "x", "share", 0.5)': ".a",
    'List.of(Map.of("a", FIRST), Map.of("a", SECOND))': "[0].a",
    "new Object[] {FIRST, SECOND}": "[0]",
    "fill(new HashSet<>(500), FIRST, SECOND)": "",
}
_OPERANDS = (
    *("0", "3", "7", "100", "0.1", "1.5", "7.0", "'7'", "'1.50'", "''", "null", "true", "integer7", "short7"),
    *("'MONDAY'", "'2027-01-31'", f"'{_IDS[0]}'"),
)
_OPERATORS = "+", "-", "*", "/", "%", "==", "!=", "<", "<=", ">", ">="
_ARGUMENTS = "1", "1", "-1", "13", "28", "400", "'2'", "integer7"
# All that Java's classes have, but `class`, `chronology`, `era`, `units` and `rules`.
_PROPERTIES = (
    *("year", "month", "monthValue", "dayOfMonth", "dayOfYear", "dayOfWeek", "dayOfWeek.value", "month.value"),
    *("leapYear", "hour", "minute", "second", "nano", "offset", "offset.id", "offset.totalSeconds", "zone", "zone.id"),
    *("epochSecond", "seconds", "zero", "negative", "value", "id", "time", "totalSeconds"),
    *("mostSignificantBits", "leastSignificantBits"),
)
# A deployment refuses a getter that is called on a variable, and any method that the engine lacks.
_CALLS = sorted(
    (name, count)
    for (name, count), owners in METHODS.items()
    if count < 2 and owners.keys() & SINGLES.keys() and (count or not name.startswith(("get", "is")))
)


def generate(seed):
    """Return Java expressions by their variables' names, and JUEL about these. Much of it does not apply, and fails."""
    random = Random(seed)
    sources = {}
    texts = []
    for kind, choices in SINGLES.items():
        name = kind.lower()
        first, second = random.sample(choices, 2)
        holder, path = random.choice(list(_HOLDERS.items()))
        held = holder.replace("FIRST", first).replace("SECOND", second)
        sources |= {name: first, f"{name}Twin": first, f"{name}Other": second, f"{name}Held": held}
        others = f"{name}Twin", f"{name}Other"
        texts += _list_expressions(random, name, others)
        texts += [f"{name}Held.{it}({other})" for it in ("contains", "containsValue", "indexOf") for other in others]
        if "Object[]" not in holder:
            texts.append(f"{name}Held.toString()")
        if path:
            texts += _list_expressions(random, f"{name}Held{path}", others)[:: random.randint(3, 5)]
    for number, java in enumerate(random.sample(_ARRAYS, 5)):
        name = f"array{number}"
        sources |= {name: java, f"{name}Twin": java}
        forms = (
            "empty X",
            "X == X",
            "X == XTwin",
            "X[0].equals(7)",
            "X[0].equals(integer7)",
            "X[0] + 0.1",
            "X[9] == null",
        )
        forms += "X[0][0].equals(7)", "X[2][0].equals(7)", "X[3].toString()", "X[0] == 'a'", "JSON(X).toString()"
        texts += [it.replace("X", name) for it in forms]
    return sources, list(dict.fromkeys(texts))


def _list_expressions(random, value, others):
    """A result is also written as a text, since a variable of a simple type shows only some of it."""
    operands = (*_OPERANDS, *others, *others, "bigdecimalOther", "bigintegerOther", "floatOther")
    results = [value, f"-{value}", f"empty {value}", f"JSON({value})", *(f"{value}.{it}" for it in _PROPERTIES)]
    for sign in _OPERATORS:
        for operand in (*random.sample(operands, 5), *others):
            results.append(random.choice((f"{value} {sign} {operand}", f"{operand} {sign} {value}")))
    results += [f"{value} == {value}.toString()", f"({value} * 1.19 - {others[1]}) / 3"]
    for name, count in _CALLS:
        arguments = (*random.sample(_ARGUMENTS, 2), *others) if count else ("",)
        results += [f"{value}.{name}({it})" for it in arguments]
    return [text for it in results for text in (it, f"({it}).toString()")]
