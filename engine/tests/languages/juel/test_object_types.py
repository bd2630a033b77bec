"""The type of an Object names the classes inside it, and a value that does not fit them stays as its JSON says."""

import json

import pytest
from flowplane_engine.languages.feel import EvaluationError
from flowplane_engine.languages.juel import Stored, hide_members, list_items
from tests.languages.juel.harness import MemoryHost, compute

MIXED = "Object:java.util.HashMap<java.lang.String,java.lang.Object>"
ORDER = MIXED + '{"id":java.lang.Long,"a\\"}":java.util.Date}'
LONG_KEYS = "Object:java.util.HashMap<java.lang.Long, java.lang.String>"


def read(text, value, stored_type):
    return compute(f"${{{text}}}", MemoryHost(value=(value, stored_type)))


def test_a_client_gets_the_name_without_the_members():
    assert hide_members(ORDER) == MIXED


@pytest.mark.parametrize("name", ["a{", "a<b", "a{b:c}", "a<" * 400, "java.lang.Long[]", ""])
def test_a_name_that_cannot_be_read_is_kept_and_changes_no_item(name):
    assert hide_members(f"Object:{name}") == f"Object:{name}"
    assert read("value[0]", [7], f"Object:{name}") == (7, "Integer")


@pytest.mark.parametrize(
    ("text", "value", "stored_type", "expected"),
    [
        ("value.id", {"id": 7}, ORDER, (7, "Long")),
        ("value.id", {"id": [7]}, ORDER, ([7], "Object:java.util.ArrayList")),
        ("value[0]", ["soon"], "Object:java.util.ArrayList<java.util.Date>", ("soon", "String")),
        ("value[7]", {"7": "Ada"}, LONG_KEYS, ("Ada", "String")),
        ("value.first", {"7": "Ada", "first": "Bob"}, LONG_KEYS, ("Bob", "String")),
        ("value.count", {"count": 7}, "Object:org.shop.Page<java.lang.Long>", (7, "Integer?")),
    ],
)
def test_a_class_applies_to_the_values_that_fit_it(text, value, stored_type, expected):
    assert read(text, value, stored_type) == expected


def test_the_keys_of_a_map_keep_their_class_as_items_of_a_loop():
    keys, stored_type = read("value.keySet()", {"7": "Ada"}, LONG_KEYS)

    assert list_items(Stored(json.dumps(keys).encode(), stored_type)) == [Stored(b"7", "Long")]


def test_a_result_whose_classes_cannot_be_named_is_an_error():
    rows = {f"row{number}": [7] if number % 2 else "none" for number in range(200)}
    stored_type = "Object:java.util.HashMap<java.lang.String,java.util.HashSet<java.lang.Long>>"

    with pytest.raises(EvaluationError, match="mixes more classes"):
        read("value.values()", rows, stored_type)
