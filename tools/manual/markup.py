"""Markdown that GitHub, the site and the console all read alike."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Return a table without its empty columns, or nothing if it has no rows."""
    body = list(rows)
    used = [index for index in range(len(header)) if any(row[index] for row in body)]
    lines = [header, ["---"] * len(header), *body] if body else []
    return "\n".join(f"| {' | '.join(' '.join(line[index].split()) for index in used)} |" for line in lines)


def code(*names: object) -> str:
    """Return the names as code. A bar would end a table's cell, so it becomes a word."""
    return ", ".join(f"`{name}`".replace("|", " or ") for name in names)


def plain(text: str) -> str:
    """Escape what would become a tag, a link or a cell's end, except in code."""
    return re.sub(r"`([^`]*)`|[<\[|]", lambda found: code(found[1]) if found[1] else f"&#{ord(found[0])};", text)


def summary(documented: object) -> str:
    """Return the first paragraph of a docstring."""
    return plain((documented.__doc__ or "").partition("\n\n")[0])
