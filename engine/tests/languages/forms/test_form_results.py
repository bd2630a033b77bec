"""A submission changes only what its form has, and leaves every other digit as it is."""

import json

import pytest
from flowplane_engine.languages.forms.merging import NotInForm
from flowplane_engine.languages.forms.results import FormFields
from flowplane_engine.languages.forms.unfinished import check_unfinished, select_accepted

COUNT = {"type": "number", "key": "count"}
LIST = {"type": "dynamiclist", "isRepeating": True, "components": [COUNT]}
COMPONENTS = [
    {"type": "text", "text": "The salary of {{ first name }}", "conditional": {"hide": "=level > 2"}},
    {"type": "group", "path": "order", "components": [COUNT, {"type": "number", "key": "price", "readonly": True}]},
    {"type": "group", "components": [{"type": "number", "key": "rate", "defaultValue": 7, "readonly": True}]},
    {**LIST, "path": "lines", "allowAddRemove": True},
    {**LIST, "path": "fixed"},
    {"type": "button", "key": "send"},
]
FORM = FormFields(json.dumps({"components": COMPONENTS}))
STORED = b'{"order": {"id":9223372036854775809,"price":1.10}, "lines": [ {"a":1e2}, {"b":2}], "fixed": [{"c":3}]}'


@pytest.mark.parametrize(
    ("given", "written"),
    [
        (b'{"order":{"count":0.10,"price":1.1}}', b'{"order":{"id":9223372036854775809,"price":1.10,"count":0.10}}'),
        (b'{"lines":[{"$row":1,"count":5},{"$row":null}]}', b'{"lines":[{"b":2,"count":5},{}]}'),
        (b'{"lines":[{},{},{"count":1}]}', b'{"lines":[{"a":1e2},{"b":2},{"count":1}]}'),
        (b'{"rate":7}', b'{"rate":7}'),
    ],
)
def test_a_submission_is_merged(given, written):
    assert FORM.merge(STORED, given) == written


@pytest.mark.parametrize(
    ("given", "reason"),
    [
        (b'{"send":1}', "no field 'send'"),
        (b'{"order":{"id":1}}', "no field 'order.id'"),
        (b'{"order":{"price":0}}', "read-only"),
        (b'{"rate":8}', "read-only"),
        (b'{"order":null}', "JSON object"),
        (b'{"lines":[{"a":0}]}', "no field 'lines.a'"),
        (b'{"lines":[{"$row":0},{"$row":0}]}', "no row 0"),
        (b'{"lines":[{"$row":[]}]}', "no row"),
        (b'{"fixed":[]}', "cannot add or remove"),
    ],
)
def test_anything_else_is_refused(given, reason):
    with pytest.raises(NotInForm, match=reason):
        FORM.merge(STORED, given)


def test_a_form_shows_only_the_variables_that_it_uses():
    stored = json.dumps(dict.fromkeys(("salary", "first name", "level", "order", "count"))).encode()
    assert list(json.loads(FORM.select_used(stored))) == ["first name", "level", "order"]
    for broken in ("", "[", "[1]", '{"components": [7, {"key": 1, "type": []}]}'):
        assert FormFields(broken).select_used(stored) == b"{}"


@pytest.mark.parametrize(
    ("text", "used"),
    [
        ("{{a.b}}", ["a"]),
        ('=if a then "this \\" b" else "https://b" + c', ["a", "c"]),
        ('=a /* 5" b */ + c // b', ["a", "c"]),
        ("=a in [1..b]", ["a", "b"]),
        ("{{#loop a}}{{parent.b}}{{/loop}}", ["a", "b"]),
        ('=get value(this, "b")', ["b"]),
        ("=`x.y`", ["x.y"]),
    ],
)
def test_a_member_or_a_string_is_no_variable(text, used):
    form = FormFields(json.dumps({"components": [{"type": "text", "text": text}]}))
    assert list(json.loads(form.select_used(b'{"a":1,"b":2,"c":3,"x.y":4}'))) == used


@pytest.mark.parametrize(
    ("draft", "written"),
    [
        ({"fixed": [{"$row": 0, "count": 1}, {"$row": 1}, {"$row": None}]}, {"fixed": [{"count": 1}, {"count": 8}]}),
        ({"fixed": [{"$row": 1, "count": 1}]}, {"fixed": [{"count": 7}, {"count": 1}]}),
        ({"lines": [{"$row": 1, "count": 1}, {"$row": 0, "count": 2}]}, {"lines": [{"count": 2}]}),
        ({"lines": [{"count": 1}, {"count": 2, "gone": 3}]}, {"lines": [{"count": 1}, {"count": 2}]}),
        ({"lines": ["a", "b"]}, {}),
    ],
    ids=["a row too many", "a row too few", "its stored row is gone", "a column is gone", "no rows"],
)
def test_what_remains_of_a_drafts_list_can_be_submitted(draft, written):
    stored = b'{"fixed": [{"count": 7}, {"count": 8}], "lines": [{"count": 9}]}'

    remaining = select_accepted(FORM, stored, json.dumps(draft | {"$lists": FORM.list_revisions(stored)}).encode())

    assert json.loads(FORM.merge(stored, remaining)) == written


NESTED = FormFields(json.dumps({"components": [{**LIST, "path": "order.lines", "allowAddRemove": True}, COUNT]}))
SHOWN = b'{"order": {"lines": [{"id": 1}, {"id": 2}]}}'
ENTRIES = {"order": {"lines": [{"$row": 0, "count": 5}, {"$row": 1}]}, "count": 3}
SUBMISSION = json.dumps(ENTRIES | {"$lists": NESTED.list_revisions(SHOWN)}).encode()
CHANGED_LISTS = pytest.mark.parametrize(
    "changed",
    [b'{"order": {"lines": [{"id": 2}, {"id": 1}]}}', b'{"order": {"lines": [{"id": 1}, {"id": 2}, {"id": 3}]}}'],
    ids=["reordered", "grown"],
)


@CHANGED_LISTS
def test_rows_are_not_merged_into_a_list_that_has_changed_since_it_was_shown(changed):
    with pytest.raises(NotInForm, match=r"'order\.lines' has changed"):
        NESTED.merge(changed, SUBMISSION)


@CHANGED_LISTS
def test_a_draft_loses_only_the_list_that_has_changed(changed):
    remaining = select_accepted(NESTED, changed, SUBMISSION)

    assert json.loads(NESTED.merge(changed, remaining)) == json.loads(changed) | {"count": 3}


@pytest.mark.parametrize("revisions", [{}, {"$lists": {}}, {"$lists": {"other": "1"}}])
def test_a_draft_with_a_list_must_name_its_revision(revisions):
    with pytest.raises(NotInForm, match=r"'order\.lines' lack its revision"):
        check_unfinished(NESTED, SHOWN, json.dumps(ENTRIES | revisions).encode())


@pytest.mark.parametrize("revisions", [{}, {"order.linez": "1"}])
def test_a_submission_with_revisions_must_name_that_of_its_list(revisions):
    with pytest.raises(NotInForm, match=r"'order\.lines' lack its revision"):
        NESTED.merge(SHOWN, json.dumps(ENTRIES | {"$lists": revisions}).encode())


def test_a_draft_loses_the_rows_of_a_field_that_has_become_a_list():
    remaining = select_accepted(NESTED, SHOWN, json.dumps(ENTRIES).encode())

    assert json.loads(remaining) == {"order": {}, "count": 3}


def test_a_change_beside_a_list_does_not_refuse_its_rows():
    written = NESTED.merge(b'{"order":{"paid":true,"lines":[{"id":1},{"id":2}]}}', SUBMISSION)

    assert json.loads(written) == {"order": {"paid": True, "lines": [{"id": 1, "count": 5}, {"id": 2}]}, "count": 3}


@pytest.mark.parametrize("revisions", [b"1", b"[]", b'{"order.lines": 1}'])
def test_malformed_revisions_are_refused(revisions):
    with pytest.raises(NotInForm, match="list_revisions"):
        NESTED.merge(SHOWN, b'{"$lists": %s}' % revisions)
