"""Lists, contexts and ranges, with their functions."""

import pytest
from tests.languages.feel.evaluation import failure_of, written


@pytest.mark.parametrize(
    ("text", "result"),
    [
        ("codes[1]", "3"),
        ("codes[-1]", "2"),
        ("codes[4]", "null"),
        ("codes[item > 1]", "[3, 2]"),
        ("order.items[price > 2].name", '["lamp"]'),
        ('order.items[item.name = "pen"][1].price', "2"),
        ("order.items.name", '["pen", "lamp", "gift"]'),
        ("order.items.size", "[null, null, null]"),
        ("amount[1]", "120"),
        ("amount[item > 500]", "[]"),
        ("coupon[1]", "null"),
        ("order.discount", "null"),
        ("order.discount.percent", "null"),
    ],
)
def test_parts_of_lists_and_contexts(text, result):
    assert written(text) == result


@pytest.mark.parametrize(
    ("text", "result"),
    [
        ("count(codes)", "3"),
        ("sum(codes)", "6"),
        ("sum(1, 2, 3)", "6"),
        ("sum([])", "null"),
        ("sum(order.items.price)", "null"),
        ("sum(order.items.price[item != null])", "32.5"),
        ('sum(@"PT1H", @"PT30M")', '@"PT1H30M"'),
        ("product(codes)", "6"),
        ("mean(codes)", "2"),
        ("median(1, 9, 2, 4)", "3"),
        ("mode(1, 2, 2, 3, 3)", "[2, 3]"),
        ("stddev(2, 4, 6)", "2"),
        ("stddev([1])", "null"),
        ("min(codes)", "1"),
        ('max("a", "c", "b")', '"c"'),
        ("max([])", "null"),
        ("all(true, false)", "false"),
        ("any(true, false)", "true"),
    ],
)
def test_aggregate_functions(text, result):
    assert written(text) == result


@pytest.mark.parametrize(
    ("text", "result"),
    [
        ("list contains(mixed, 1)", "true"),
        ("list contains(codes, null)", "false"),
        ("index of([1, 2, 1], 1)", "[1, 3]"),
        ("sublist(codes, 2)", "[1, 2]"),
        ("sublist(codes, -2, 1)", "[1]"),
        ("append(codes, 4, 5)", "[3, 1, 2, 4, 5]"),
        ("concatenate(codes, [4], [])", "[3, 1, 2, 4]"),
        ("insert before(codes, 1, 9)", "[9, 3, 1, 2]"),
        ("remove(codes, 2)", "[3, 2]"),
        ("list replace(codes, 2, 9)", "[3, 9, 2]"),
        ("list replace(codes, function(item, new) item > 1, 0)", "[0, 1, 0]"),
        ("reverse(codes)", "[2, 1, 3]"),
        ("flatten([1, [2, [3]]])", "[1, 2, 3]"),
        ("sort(codes)", "[1, 2, 3]"),
        ("sort(codes, function(a, b) a > b)", "[3, 2, 1]"),
        ('distinct values([1, 1.0, "1", [1], [1], {a: 1}, {a: 1}, null, null])', '[1, "1", [1], {a: 1}, null]'),
        ("duplicate values([1, 2, 1])", "[1]"),
        ("union([1, 2], [2, 3])", "[1, 2, 3]"),
        ("partition([1, 2, 3], 2)", "[[1, 2], [3]]"),
        ("is empty([])", "true"),
    ],
)
def test_functions_for_lists(text, result):
    assert written(text) == result


@pytest.mark.parametrize(
    ("text", "result"),
    [
        ("{net: 100, tax: net * 0.2}.tax", "20"),
        ('{"first name": customer}', '{"first name": "Ada"}'),
        ("{first name: customer}.first name", '"Ada"'),
        ('get value(order, "total")', "50"),
        ('get value({a: {b: 1}}, ["a", "b"])', "1"),
        ('get value(order, "unknown")', "null"),
        ("get entries({a: 1})", '[{key: "a", value: 1}]'),
        ('context([{key: "a", value: 1}])', "{a: 1}"),
        ('context put({a: 1}, "b", 2)', "{a: 1, b: 2}"),
        ('context put({a: {b: 1}}, ["a", "c"], 2)', "{a: {b: 1, c: 2}}"),
        ("context merge([{a: 1, b: 1}, {b: 2}])", "{a: 1, b: 2}"),
        ("put all({a: 1}, {b: 2})", "{a: 1, b: 2}"),
    ],
)
def test_contexts(text, result):
    assert written(text) == result


@pytest.mark.parametrize(
    ("relation", "true", "false"),
    [
        ("before", ["1, 2", "1, (1..9]", "[1..2), [2..3]"], ["2, 1", "1, [1..9]", "[1..2], [2..3]"]),
        ("after", ["2, 1", "[2..3], [1..2)"], ["1, 2", "2, [1..2]"]),
        ("meets", ["[1..2], [2..3]"], ["[1..2), [2..3]", "[1..2], [3..4]"]),
        ("met by", ["[2..3], [1..2]"], ["(2..3], [1..2]"]),
        ("overlaps", ["[1..5], [4..9]", "[4..9], [1..5]"], ["[1..4), [4..9]"]),
        ("overlaps before", ["[1..5], [4..9]"], ["[4..9], [1..5]"]),
        ("overlaps after", ["[4..9], [1..5]"], ["[1..5], [4..9]"]),
        ("finishes", ["9, [1..9]", "[5..9], [1..9]"], ["9, [1..9)", "[5..8], [1..9]"]),
        ("finished by", ["[1..9], 9"], ["[1..9), 9"]),
        ("includes", ["[1..9], 5", "[1..9], [1..9)"], ["[1..9), 9", "(1..9], [1..5]"]),
        ("during", ["5, [1..9]"], ["0, [1..9]"]),
        ("starts", ["1, [1..9]", "[1..5], [1..9]"], ["1, (1..9]", "[2..5], [1..9]"]),
        ("started by", ["[1..9], 1"], ["(1..9], 1"]),
        ("coincides", ["5, 5", "[1..9], [1..9]"], ["5, 6", "[1..9], [1..9)"]),
    ],
)
def test_range_relations(relation, true, false):
    assert {written(f"{relation}({ranges})") for ranges in true} == {"true"}
    assert {written(f"{relation}({ranges})") for ranges in false} == {"false"}


@pytest.mark.parametrize(
    ("text", "result"),
    [
        ("[1..9).end", "9"),
        ("[1..9).end included", "false"),
        ("]1..9] = (1..9]", "true"),
        ('range("[1..9)") = [1..9)', "true"),
        ('range("[date(\\"2024-01-01\\")..date(\\"2024-12-31\\")]").start.year', "2024"),
        ('"m" in ["a".."z"]', "true"),
    ],
)
def test_ranges(text, result):
    assert written(text) == result


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("sum(mixed)", "sum() does not work for list of number and string"),
        ("sort(mixed)", "sort() does not work for list of number and string"),
        ("mixed[item > 1]", "> does not work for string and number in item > 1"),
        ("codes[customer]", "a condition gave string, not boolean"),
        ("codes[0]", "the first item has the position 1, not 0"),
        ("codes[[]]", "a condition gave list, not boolean"),
        ("list replace(codes, 4, 0)", "list replace(): there is no position 4 in a list of 3"),
        ("sublist(codes, 0, 5)", "sublist(): there is no position 0 in a list of 3"),
        ("before(1, customer)", "before() does not work for number and string"),
        ('range("1 to 9")', "range(): '1 to 9', character 3: expected an operator or the end, found 'to 9'"),
    ],
)
def test_failures(text, reason):
    assert failure_of(text) == f"'={text}': {reason}"
