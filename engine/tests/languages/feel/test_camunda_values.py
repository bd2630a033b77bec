"""The values that models for Camunda 8 rely on: null items, list bounds, scale and text forms."""

import pytest
from flowplane_engine.languages.feel import Expression, as_text, encode_json
from tests.languages.feel.evaluation import evaluate

CASES = {
    "[any([nothing, true]), all([nothing, false]), any([nothing, false])]": "[true,false,null]",
    '[concatenate(nothing, ["new"]), union(nothing, [1, null])]': '[[null,"new"],[null,1]]',
    "[sublist(codes, 1, 10), sublist(codes, 4), sublist(codes, -9), sublist(codes, -4, 2)]": "[[3,1,2],[],[3,1,2],[3]]",
    "[remove(codes, 4), remove(codes, -4), insert before(codes, -4, 0)]": "[[3,1,2],[3,1,2],[0,3,1,2]]",
    'substring("abc", 1, 0)': '""',
    "for n in [19.9, 5, -0.001] return string(decimal(n, 2))": '["19.90","5.00","0.00"]',
    "[string(decimal(1.5, 2) * 2), string(100 * 1.19)]": '["3.00","119.00"]',
    "[decimal(19.9, 2), decimal(5, 2), 100 * 1.19, codes[1.0]]": "[19.9,5,119,3]",
    "for n in 1..decimal(2, 2) return n": "[1,2]",
    'cycle(2.0, @"PT1H" * 2.0)': '"R2/PT2H"',
    '[decimal(2.5, 0, "HALF_UP"), round up(1.1), abs(number: -1), odd(1.5)]': "[3,2,1,false]",
    'string({a: 1, "b c": [@"2030-01-01", 2]})': '"{a:1, b c:[2030-01-01, 2]}"',
    'date and time("2030-01-01T10:00:00@Europe/Berlin")': '"2030-01-01T10:00:00+01:00[Europe/Berlin]"',
    '@"2030-10-27T02:30:00.000001+01:00[Europe/Berlin]"': '"2030-10-27T02:30:00.000001+01:00[Europe/Berlin]"',
    'date and time(@"2030-01-01T10:00:00Z", "-02:30")': '"2030-01-01T07:30:00-02:30"',
    '[@"P2D", duration("PT30s"), duration("PT-1H-30M")]': '["PT48H","PT30S","-PT1H30M"]',
    r'replace("a.b", "(?<first>a)\Q.\E", "${first}$10")': '"aa0b"',
    r'[matches("a\nb", "(?s)a.b"), matches("a\nb", "(?s:a).b"), matches("a\nb", "(?m)a$")]': "[true,false,true]",
    r'matches("aa$", "(?<x>\p{IsLatin})\k<x>\p{Punct}")': "true",
    'for n in range("[1.0..2.0]") return n': "[1,2]",
    "[concatenate([[1], [2]]), concatenate(lists: [[1], 2]), union([[1], [1]])]": "[[1,2],[1,2],[1]]",
    '{in$: abs(number: @"-PT1H")}.in$': '"PT1H"',
    r'replace("a", "a", "\\\"")': r'"\\\""',
    "{$a: 1, b$: $a}.b$": "1",
    'context([{key: "a", value: 1}, {key: "a", value: 2}])': '{"a":2}',
    'context put({a: null}, ["a", "b"], 2)': '{"a":{"b":2}}',
    "[customer.id, amount.id, paid.id, mixed.id, [[{id: 1}]].id]": "[null,null,null,[null,null],[[1]]]",
}


@pytest.mark.parametrize(("text", "stored"), CASES.items())
def test_the_stored_value(text, stored):
    assert encode_json(evaluate(text)).decode() == stored


def test_a_scale_changes_no_correlation_key():
    assert as_text(evaluate("decimal(amount, 2)")) == "120"


def test_only_what_earlier_releases_cannot_compile_is_recent():
    assert all(Expression(it).is_recent for it in ("=a$", "=round up(1)", "=abs(number: 1)"))
    assert not any(Expression(it).is_recent for it in ('=`a$` + "$"', "=abs(1)", "=concatenate(a)", "=max(1, 2)"))
