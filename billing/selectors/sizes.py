"""The names that people know sizes by. Billing has only their slugs."""

from __future__ import annotations

from collections.abc import Callable, Mapping

# The layer that owns the sizes adds its function at startup.
NAME_LOADERS: list[Callable[[], Mapping[str, str]]] = []


def load_size_names() -> dict[str, str]:
    """Return the names by slug. One query."""
    return {slug: name for load in NAME_LOADERS for slug, name in load().items()}
