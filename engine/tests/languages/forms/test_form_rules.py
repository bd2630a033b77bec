"""The cluster refuses what form-js would not submit, and takes what it would."""

import json
from datetime import UTC, datetime

import pytest
from flowplane_engine.languages.forms.merging import NotInForm
from flowplane_engine.languages.forms.rules import check_submission

NOW = int(datetime(2030, 6, 15, tzinfo=UTC).timestamp() * 1000)
REQUIRED = {"required": True}
OPTIONS = [{"label": "A", "value": "a"}]


def field(kind, key="x", hide=None, **members):
    return {"type": kind, "key": key, "conditional": {"hide": hide}, **members}


def find_problem(components, given, **stored):
    schema = json.dumps({"type": "default", "components": components})
    try:
        check_submission(schema, json.dumps(stored).encode(), json.dumps(given).encode(), NOW)
    except NotInForm as error:
        return str(error)
    return ""


@pytest.mark.parametrize(
    ("component", "right", "wrong", "problem"),
    [
        (field("number"), 1234.5, "1.234,50", "must be a number"),
        (field("number"), None, True, "must be a number"),
        (field("number", serializeToString=True), "1.50", "1,5", "must be a number"),
        (field("number", validate=REQUIRED), 0, None, "is required"),
        (field("number", validate={"min": 1}), 1, 0, "at least 1"),
        (field("number", validate={"max": "=limit"}), 10, 10.01, "at most 10"),
        (field("number", decimalDigits=2), 1.25, 1.255, "2 decimal digits"),
        (field("number", decimalDigits=0), 2.0, 2.5, "whole number"),
        (field("number", increment="0.1"), 0.3, 0.35, "multiple of 0.1"),
        (field("textfield"), "1", {"a": 1}, "must be a text"),
        (field("textarea", validate={"minLength": 2}), "", " a ", "at least 2"),
        (field("textfield", validate={"maxLength": 2}), "ab ", "abc", "at most 2"),
        (field("textfield", validate={"pattern": r"^\d+$"}), "12", "\u0661", "pattern"),
        (field("textfield", validate={"validationType": "email"}), "a@example.com", "a@", "e-mail"),
        (field("textfield", validate={"validationType": "phone"}), "+4930123456", "123", "phone"),
        (field("checkbox", validate=REQUIRED), True, False, "is required"),
        (field("checkbox"), False, "no", "true or false"),
        (field("select", values=OPTIONS), "a", "b", "options"),
        (field("radio", valuesKey="ways"), "air", "sea", "options"),
        (field("taglist", valuesExpression="=ways"), ["air"], ["air", "sea"], "options"),
        (field("checklist", values=OPTIONS), ["a"], "a", "must be a list"),
        (field("filepicker", validate=REQUIRED), [{"documentId": "a"}], [], "is required"),
        (field("datetime", subtype="date"), "2030-02-28", "2030-02-31", "a valid date, written like"),
        (field("datetime", subtype="time"), "14:30+01:00", "25:00", "written like"),
        (field("datetime", subtype="datetime"), "2030-02-28T14:30Z", 5, "written like"),
        (field("datetime", subtype="date", disallowPassedDates=True), "2030-06-14", "2030-06-13", "past"),
    ],
)
def test_each_rule_is_checked(component, right, wrong, problem):
    assert find_problem([component], {"x": right}, limit=10, ways=["air"]) == ""
    assert problem in find_problem([component], {"x": wrong}, limit=10, ways=["air"])


def test_an_unchanged_field_counts_with_its_stored_value():
    form = [field("number", "order.total", label="Total", validate=REQUIRED)]
    assert find_problem(form, {}, order={"total": "12"}) == ""
    assert find_problem(form, {}) == "The field “Total” is required."


def test_a_default_that_is_not_submitted_fills_no_required_field():
    assert "is required" in find_problem([field("number", defaultValue=1, validate=REQUIRED)], {})


@pytest.mark.parametrize("lock", ["readonly", "disabled"])
def test_a_field_that_nobody_can_correct_is_exempt(lock):
    assert find_problem([field("number", validate=REQUIRED, **{lock: True})], {}) == ""


def test_a_hidden_field_is_not_required_but_takes_no_wrong_value():
    group = {"type": "group", "conditional": {"hide": "=approved"}, "components": [field("number", validate=REQUIRED)]}
    form = [field("checkbox", "approved"), group]
    assert find_problem(form, {"approved": True}) == ""
    assert "is required" in find_problem(form, {"approved": False})
    assert "must be a number" in find_problem(form, {"approved": True, "x": "a"})


def test_a_condition_that_only_the_browser_can_decide_requires_nothing():
    form = [field("checkbox", "earlier", hide="=true"), field("number", hide="=earlier", validate=REQUIRED)]
    assert find_problem(form, {}) == ""


def test_each_row_is_checked_with_its_own_values():
    count = field("number", validate={"max": "=this.stock"})
    form = [{"type": "dynamiclist", "path": "lines", "isRepeating": True, "components": [count]}]
    problem = find_problem(form, {"lines": [{"x": 5}, {"x": 5}]}, lines=[{"stock": 9}, {"stock": 2}])
    assert problem == "The field “x” in row 2 must be at most 2."


@pytest.mark.parametrize("hide", ["=amount < 1000", "=missing", "=amount > 5 and true", "=is defined(amount)"])
def test_a_field_that_the_browser_hides_for_an_empty_value_is_not_required(hide):
    form = [field("number", "amount"), field("textfield", hide=hide, validate=REQUIRED)]
    assert find_problem(form, {"amount": None}) == ""


@pytest.mark.parametrize(
    ("component", "hide", "kept", "dropped"),
    [
        (field("select", "old", values=OPTIONS), "=old = null", "a", "gone"),
        (field("taglist", "old", values=OPTIONS), "=count(old) = 0", ["a"], ["gone"]),
        (field("datetime", "old", subtype="date"), "=old = null", "2030-01-01", "2030-01-01T10:00Z"),
    ],
)
def test_a_stored_value_that_the_browser_drops_requires_nothing(component, hide, kept, dropped):
    form = [component, field("textfield", hide=hide, validate=REQUIRED)]
    assert "is required" in find_problem(form, {}, old=kept)
    assert find_problem(form, {}, old=dropped) == ""
