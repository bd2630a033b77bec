"""Validation of user-chosen names."""

from __future__ import annotations

import re
import unicodedata

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tenants.errors import InvalidName
from tenants.naming import MAX_NAME_LENGTH, clean_name


@pytest.mark.parametrize("name", ["Acorn", "Café Müller", "東京 支店", "عربي", "O’Brien & Söhne (2)", "🚀"])
def test_ordinary_names_are_unchanged(name: str) -> None:
    assert clean_name(name) == name


def test_names_are_unicode_normalized() -> None:
    assert clean_name("Cafe\u0301") == "Caf\u00e9"


def test_name_length_is_limited() -> None:
    assert clean_name("x" * MAX_NAME_LENGTH)
    with pytest.raises(InvalidName, match=r"51 characters\. The maximum is 50"):
        clean_name("x" * (MAX_NAME_LENGTH + 1))


@pytest.mark.parametrize(
    "mark", ["\u202e", "\u200e", "\u2066", "\u200b", "\ufeff", "\x00", "\x1b", "\u2028", "\ue000", "\ud800"]
)
def test_invisible_characters_are_reported_with_their_position(mark: str) -> None:
    with pytest.raises(InvalidName) as raised:
        clean_name(f"ab{mark}c", field="title")
    assert f"Character 3 of this name (U+{ord(mark):04X})" in raised.value.message
    assert raised.value.details == {"field": "title", "position": 3}


@given(st.text(max_size=80))
def test_cleaned_names_are_short_visible_and_stable(name: str) -> None:
    try:
        cleaned = clean_name(name)
    except InvalidName:
        return
    assert 0 < len(cleaned) <= MAX_NAME_LENGTH
    others = re.sub("[\u200c\u200d\u180e\U0001f300-\U0001faff]", "", cleaned)
    assert not any(unicodedata.category(character).startswith("C") for character in others)
    assert clean_name(cleaned) == cleaned


@pytest.mark.parametrize(
    "name",
    [
        "سفارش\u200c\u0647\u0627",
        "API\u200c\u0647\u0627",
        "ශ්\u200dරී",
        "അവന്\u200d",
        "👩\u200d💻 team",
        "🏴\U000e0067\U000e0062\U000e0073\U000e0063\U000e0074\U000e007f",
        "\U0001fabf",
    ],
)
def test_joiners_and_emoji_that_belong_to_the_spelling_are_kept(name: str) -> None:
    assert clean_name(name) == name


@pytest.mark.parametrize("name", ["ord\u200cers", "\u200d", "\u200cش", "ش\u200c", "ش\u200c\u200cش", "a\U000e0067"])
def test_joiner_without_effect_is_rejected(name: str) -> None:
    with pytest.raises(InvalidName, match="invisible"):
        clean_name(name)
