"""Tells whether a list has changed since a page showed it."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from typing import Any

# What says which rows there are and how they stand. Times and sentences are left out, because many follow the clock.
_WATCHED = ("id", "key", "name", "type", "state", "retries", "version", "count", "total", "assignee", "priority")


def fingerprint_of(answers: Any) -> str:
    """Return a hash of the rows in the view's answers."""
    return hashlib.sha256(repr(list(_watched_values(answers))).encode()).hexdigest()[:16]


def _watched_values(value: Any, name: str = "") -> Iterator[Any]:
    if isinstance(value, dict):
        for key, member in value.items():
            if key != "view":
                yield from _watched_values(member, key)
    elif isinstance(value, list | tuple):
        for item in value:
            yield from _watched_values(item, name)
    elif name.rpartition("_")[2] in _WATCHED:
        yield value
