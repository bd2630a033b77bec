"""Shows a worker's error message: one line as prose, and the whole as machine text."""

from __future__ import annotations

import re

from django.utils.html import format_html
from django.utils.text import Truncator

_MAX_LENGTH = 200
_PYTHON_START = "Traceback (most recent call last)"
# Some workers flatten their trace, or escape its line breaks.
_INLINE_FRAME = re.compile(r"(?:\\n|\\t|\s)at [\w$/<>]+\.[\w$./<>]+ ?\(")


def headline(message: str | None) -> str:
    """Return the line that says what went wrong. In Python's traces, that comes after the frames."""
    first, *rest = (message or "").strip().splitlines() or [""]
    if first.startswith(_PYTHON_START):
        first = next((line for line in rest if line[:1].strip()), first)
    return Truncator(_INLINE_FRAME.split(first, maxsplit=1)[0].removesuffix("\\n").strip()).chars(_MAX_LENGTH)


def trace(message: str | None, key: object) -> str:
    """Render the whole message folded, unless its headline says it all. `key` keeps it open across a refresh."""
    if not message or message.strip() == headline(message):
        return ""
    return format_html(
        '<details class="trace" id="trace-{}" hx-preserve><summary>Full message</summary>'
        '<pre class="mono" tabindex="0">{}</pre></details>',
        key,
        message,
    )
