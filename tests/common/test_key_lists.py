"""A list of secrets is told from one secret that has commas."""

import pytest

from common.key_lists import split_keys

NEW, OLD = "a" * 64, "b" * 43 + "="


@pytest.mark.parametrize(
    ("text", "keys"),
    [
        (NEW, [NEW]),
        (f"{NEW}, {OLD}", [NEW, OLD]),
        (f"{NEW},", [NEW]),
        (f"{NEW},,", [NEW]),
        ("one, with commas", ["one, with commas"]),
        (f"{NEW},one, with commas", [NEW, "one, with commas"]),
        (f"one, with commas,{NEW}", ["one, with commas", NEW]),
    ],
)
def test_a_comma_separates_only_beside_a_generated_key(text, keys):
    assert split_keys(text) == keys
