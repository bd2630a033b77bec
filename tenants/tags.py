"""Tags: a team's own keys and values on a cluster. As text, a tag is `key=value`, or `key` if its value is empty."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from common.errors import InvalidRequest
from tenants.errors import InvalidName
from tenants.naming import clean_name

MAX_TAGS = 20
MAX_KEY_LENGTH = 63
MAX_VALUE_LENGTH = 255


def clean_tags(pairs: Iterable[tuple[str, str]], *, field: str = "tags") -> dict[str, str]:
    """Return the tags in NFC, without outer spaces. Raises `InvalidRequest`."""
    tags: dict[str, str] = {}
    for typed_key, typed_value in pairs:
        try:
            key = clean_name(typed_key, max_length=MAX_KEY_LENGTH)
            value = typed_value.strip() and clean_name(typed_value, max_length=MAX_VALUE_LENGTH)
        except InvalidName:
            raise InvalidRequest(
                f"The tag {typed_key[:MAX_KEY_LENGTH]!r} needs a key of 1 to {MAX_KEY_LENGTH} characters and a value "
                f"of at most {MAX_VALUE_LENGTH}, without invisible ones.",
                field=field,
            ) from None
        if "=" in key:
            raise InvalidRequest(f"The key “{key}” contains “=”, which only a tag’s value may.", field=field)
        if tags.setdefault(key, value) != value:
            raise InvalidRequest(f"The tag “{key}” is given with two values. Keep one.", field=field)
        if len(tags) > MAX_TAGS:
            raise InvalidRequest(f"A cluster can have {MAX_TAGS} tags. Remove some.", field=field)
    return tags


def parse_tags(texts: Iterable[str], *, field: str = "tags") -> dict[str, str]:
    """Return the tags that these texts name. Raises `InvalidRequest`."""
    return clean_tags((text.partition("=")[::2] for text in texts), field=field)


def format_tags(tags: Mapping[str, str]) -> list[str]:
    """Return each tag as text, ordered by key."""
    return [f"{key}={value}" if value else key for key, value in sorted(tags.items())]


def build_tag_filters(texts: list[str]) -> dict[str, Any]:
    """Return a page's filters for clusters that have all these tags. A text without `=` matches any value."""
    # `team=` must not match every team: a script's variable may be unset.
    exact = parse_tags((text for text in texts if "=" in text), field="tag")
    keys = parse_tags((text for text in texts if "=" not in text), field="tag")
    return {"tags__contains": exact, "tags__has_keys": [*exact, *keys]} if texts else {}
