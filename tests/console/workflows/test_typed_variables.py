"""Variables are read as people type them, exactly or not at all."""

import json
import re
from decimal import Decimal
from html import unescape
from urllib.parse import urlencode

import pytest
from django import forms
from django.forms import ValidationError
from django.http import QueryDict

from console.workflows.typed_variables import VariablesField, read_variables, write_variables


@pytest.mark.parametrize(
    ("text", "wanted"),
    [
        (" ", {}),
        ("  a = 1\n  unused =\n \n  b = C:\\new", {"a": 1, "b": "C:\\new"}),
        ("\ufeffa = 1\r\n\r\nb: True\r\nunused = \r\nc=Köln, Altstadt", {"a": 1, "b": True, "c": "Köln, Altstadt"}),
        ("zip = 01067\nid = 1e5\nday = 2026-01-02", {"zip": "01067", "id": "1e5", "day": "2026-01-02"}),
        ("a = “7”\nb = O'Neil\nc = https://a.test/?b=1&c=2", {"a": "7", "b": "O'Neil", "c": "https://a.test/?b=1&c=2"}),
        ('order = {\n  id: "}",\n  items: [1, 2,],\n}\nb = -2.5', {"order": {"id": "}", "items": [1, 2]}, "b": -2.5}),
        ("{'a': None, b: \"True, c: ]\", „d“: 1e3}", {"a": None, "b": "True, c: ]", "d": 1000}),
    ],
)
def test_what_is_clear_is_read(text, wanted):
    assert json.loads(read_variables(text, suggested=["unused"])) == wanted


@pytest.mark.parametrize(
    "text",
    [
        *("a = 1,50", "a = 1.234,50", "a = 1 000", "a = 1, b = 2", "a=1 b=2", "a: 1, b: 2", "a = 1,", "a == 1"),
        *("a = 1\na = 2", '{"a": 1, "a": 2}', '{"a": NaN}', "[1]", "Bonn", "a.b = 1", 'a = "x', "a = [1", "{a: b}"),
        *('a = "x", "b": 1', "city =", "a = 1\ncity:\nb = 2"),
        *("order:\n  id: 7", "url =\nhttps://a.test", "a = \u22125", r"{'a': 'x\ny'}", r"a = “C:\\new”"),
        pytest.param("a = " + "[" * 200_000, id="deep"),
    ],
)
def test_what_is_unclear_is_refused(text):
    with pytest.raises(ValidationError):
        read_variables(text)


@pytest.mark.parametrize(
    "document",
    [
        "{}",
        '{"a":1E+30}',
        '{"a = b":"","":"7","c":0.12345678901234567890123, "d" : {"e":["“x”\\n\\"\\\\",{}]},"f":null}',
    ],
)
def test_earlier_variables_come_back_exactly(document):
    again = read_variables(write_variables(document))
    assert json.loads(again, parse_float=Decimal) == json.loads(document, parse_float=Decimal)


def test_only_a_name_that_the_page_has_suggested_may_stay_without_a_value():
    class Form(forms.Form):
        variables = VariablesField()

    shown = Form()
    shown.fields["variables"].suggest(["city"])
    hidden = {name: unescape(value) for name, value in re.findall(r'name="(\w+)" value="(.*?)"', str(shown))}

    def is_valid(text):
        return Form(QueryDict(urlencode(hidden | {"variables": text}))).is_valid()

    assert (is_valid("city ="), is_valid("town =")) == (True, False)
