"""Business keys are found at their paths in a variable."""

import pytest
from flowplane_engine.support.key_paths import find_key


@pytest.mark.parametrize(("member", "key"), [("id", "17"), ("sum", None)])
def test_a_huge_number_is_no_key_and_hides_none(member, key):
    assert find_key(b'{"id": 17.0, "sum": 3.4E+308}', [member]) == key
