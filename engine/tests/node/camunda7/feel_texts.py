"""Generates calls of FEEL that read a text: as a time, a duration, a number, a pattern or a replacement."""

import itertools
import random

DAYS = ["2030-01-08", "2030-1-8", "02030-01-08", "2030-02-30", "20300108", " 2030-01-08", "2030-01"]
TIMES = ["10:00:00", "10:00", "10", "T10:00:00", "24:00:00", "24:00", "23:59:60", "10:00:00.5", "10:00:00.", "1:00:00"]
TIMES += ["10:00:00,5", "10:00:00.123456789", "10:00:00.1234567891"]
OFFSETS = ["Z", "z", "+01:00", "-01:30", "+1", "+01", "+0100", "+01:00:30", "+18:00", "+19:00", "+01:60", "-00:00"]
REGIONS = ["Europe/Berlin", "europe/berlin", "America/Port-au-Prince", "Etc/GMT+1", "UTC", "UT", "CET", "EST", "GMT+1"]
REGIONS += ["GMT+0", "UTC+01:00", "Nowhere"]
ZONES = ["", *OFFSETS, *(f"@{it}" for it in REGIONS + OFFSETS), "+01:00[Europe/Berlin]", "[Europe/Berlin]"]
DURATION_PARTS = [
    ("", "", "-", "+"),
    ("P", "P", "p"),
    ("", "", "", "1Y", "-1Y", "1y", "2147483648Y"),
    ("", "", "", "2M", "-2M", "+2M", "1W"),
    ("", "", "3D", "-3D", "+3d", "1.5D"),
    ("", "", "", "T", "T36H", "t1h", "T1H-30M", "T1.5S", "T-0.5S", "T1,5S", "T1.S", "T.5S", "T1.1234567891S"),
]
NUMBERS = ["1", " 1", "+1", "-1", "1.", ".5", "1e3", "1e", "1,5", "1.000,5", "1,000.5", "1 000", "0x10", "NaN", "", "٣"]
SEPARATORS = ['","', '"."', '" "', '"x"', "null"]
SUBJECTS = [
    "",
    "a\u0301 \u0301b",
    "ab",
    "aAb-1 b",
    "Éé٣ ß_\u017f\u0131",
    "a\nb\n",
    "a\r\nb",
    "a.{2}]$",
    "\u2003b\u00a0",
    " \ta ",
]
_PARTS = r"""
    a a a b b A é 1 - . ^ $ | * + ? ] } # & {2} {1,} {0,2} {,2} {2,1} { *? ++ ( )
    (?i) (?-i) (?iu) (?U) (?m) (?s) (?x) (?d) (?#c) (?<=a) (?<!b+) (?<=(a)+) (?<=\G..) \G (.)\1 \R{2} s
    \d \D \w \W \s \S \h \v \R \b \B \A \z \Z \1 \k<n> \. \- \y \e \n \x61 \0141 \Q.{\E \cJ
    \p{L} \pL \p{Lu} \P{Ll} \p{Alpha} \p{Lower} \p{Punct} \P{Digit} \p{IsLatin} \p{Latin} \p{InArabic}
    \p{IsDigit} \p{IsLetter} \p{IsPunctuation} \p{IsLu} \p{IsLowercase} \p{IsAlphabetic} \p{LD} \p{L1} \p{alpha}
    [ab] [^a] [a-z] [z-a] [é] []a] [^]a] [a-] [a-z-[b]] [a-z&&[^b]] [[:alpha:]] [\d-a] [a-\d] [^\w\s] [\p{L}é] [
"""
PATTERN_PARTS = [*_PARTS.split(), " ", "[a ]"]
GROUPS = ["(%s)", "(%s)", "(?:%s)", "(?<n>%s)", "(?P<n>%s)", "(?i:%s)", "(?=%s)", "(?!%s)", "(?>%s)"]
REPLACEMENTS = ["-", "$", "$0", "[$1]", "$2", "$12", "$01", "$a", "${n}", "${1}", "\\", "\\$", "\\a"]
ESCAPES = [r"\\", r"\"", r"\n", r"\'", r"\b", r"\f", r"\d", r"\u0041", r"\U000041", "n", "'"]


def quote(text):
    escaped = text.replace("\\", "\\\\").replace("\n", "\\n").replace("\r", "\\r").replace("\t", "\\t")
    return f'"{escaped}"'


def list_computed(calls):
    """Camunda 7 reads a text in the call itself with other code than one from a variable."""
    return [it.replace('("', '("" + "') for it in calls if not it.startswith("@")]


def list_times():
    texts = DAYS + [day + time for day in ("", *(f"{it}T" for it in DAYS)) for time in TIMES]
    texts += [day + time + zone for day in ("", "2030-03-31T") for time in (*TIMES, "02:30:00") for zone in ZONES]
    calls = [
        template % text for template in ('date("%s")', 'time("%s")', 'date and time("%s")', '@"%s"') for text in texts
    ]
    moments = ['date and time("2030-10-27T02:30:00.0001")', 'date and time("2030-01-08T10:00:00.0001Z")']
    calls += list_computed(calls)
    return calls + [f'date and time({moment}, "{zone}")' for moment in moments for zone in OFFSETS + REGIONS]


def list_durations():
    texts = dict.fromkeys(map("".join, itertools.product(*DURATION_PARTS)))
    texts = [it for it in texts if len(it) < 9] + random.Random(1).sample(sorted(texts), 500)
    calls = [template % text for template in ('duration("%s")', '@"%s"') for text in texts]
    return calls + list_computed(calls)


def list_numbers():
    separators = [it for count in (0, 1, 2) for it in itertools.product(SEPARATORS, repeat=count)]
    return [f"number({', '.join((quote(text), *more))})" for text in NUMBERS for more in separators]


def list_strings():
    literals = ['"' + "".join(parts) + '"' for count in (1, 2) for parts in itertools.product(ESCAPES, repeat=count)]
    functions = ("trim", "is blank", "upper case", "lower case", "string length", "to base64")
    return literals + [f"{function}({quote(subject)})" for function in functions for subject in (*SUBJECTS, "a😀")]


def make_pattern(chance):
    parts = [chance.choice(PATTERN_PARTS) for _ in range(chance.randint(1, 3))]
    return "".join(chance.choice(GROUPS) % it if chance.random() < 0.15 else it for it in parts)


def list_searches(count=6000, seed=1):
    chance = random.Random(seed)
    calls = []
    for _ in range(count):
        arguments = f"{quote(chance.choice(SUBJECTS))}, {quote(make_pattern(chance))}"
        flags = quote(chance.choice(["", "", "i", "m", "s", "x", "imq"]))
        replacement = quote(chance.choice(REPLACEMENTS))
        choices = [f"extract({arguments})", f"split({arguments})", f"matches({arguments}, {flags})"]
        choices += [f'replace({arguments}, "<$0>", {flags})', f"replace({arguments}, {replacement})"]
        calls.append(chance.choice(choices))
    return calls
