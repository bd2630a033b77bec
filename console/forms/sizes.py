"""The choices of a size."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any


class SizeLabel(str):
    """The label of a choice of size. It carries the size, so that the page can show the choices as a table."""

    size: Any


def size_choices(sizes: Iterable[Any]) -> list[tuple[str, str]]:
    """Return size choices in ascending order: single nodes first, then by memory."""
    ordered = sorted(sizes, key=lambda row: (row.nodes > 1, row.nodes * row.memory_mib, row.partitions, row.slug))
    return [(row.slug, size_label(row)) for row in ordered]


def size_label(row: Any) -> SizeLabel:
    """Return the label of a size."""
    label = SizeLabel(row.name)
    label.size = row
    return label
