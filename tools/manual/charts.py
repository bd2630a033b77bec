"""Draws the performance page's bar charts from its tables, so that the two cannot disagree.

A chart is a picture below images/charts that a table follows. The picture's text is the title, the table's first column
has the labels, and its second column has the values.
"""

from __future__ import annotations

import re
from html import escape
from pathlib import Path

_CHART = re.compile(r"^!\[(?P<title>.+)\]\((?P<path>[./]*images/charts/.+)\)\n+(?P<table>(?:\|.*\n)*)", re.MULTILINE)
_WIDTH = 640
_MARGIN = 16
_TITLE_HEIGHT = 40
_ROW_HEIGHT = 46
_LONGEST_BAR = 550


def draw_charts(page: Path) -> dict[Path, str]:
    """Return the file and the SVG of each chart on a page. Raises `ValueError` if a chart has no numbers."""
    charts = {}
    for chart in _CHART.finditer(page.read_text("utf-8")):
        rows = [_read_row(line) for line in chart["table"].splitlines()[2:]]
        if not rows:
            raise ValueError(f"Put a table directly below the chart {chart['path']} in {page.name}.")
        charts[(page.parent / chart["path"]).resolve()] = _draw(chart["title"], rows)
    return charts


def _read_row(line: str) -> tuple[str, float]:
    label, value, *_rest = line.strip("|").split("|")
    return label.strip().replace("`", ""), float(value.replace(",", ""))


def _draw(title: str, rows: list[tuple[str, float]]) -> str:
    height = _TITLE_HEIGHT + len(rows) * _ROW_HEIGHT + _MARGIN
    largest = max(value for _label, value in rows)
    lines = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{_WIDTH}" height="{height}" viewBox="0 0 {_WIDTH} {height}"',
        '  font-family="system-ui, sans-serif" font-size="15" fill="#12211e">',
        # A picture cannot see the page's theme, so it brings its own background.
        f'  <rect width="{_WIDTH}" height="{height}" rx="8" fill="#fff"/>',
        f'  <text x="{_MARGIN}" y="28" font-weight="600">{escape(title)}</text>',
    ]
    for number, (label, value) in enumerate(rows):
        top = _TITLE_HEIGHT + number * _ROW_HEIGHT
        length = round(_LONGEST_BAR * value / largest)
        lines += [
            f'  <text x="{_MARGIN}" y="{top + 18}" fill="#53625e">{escape(label)}</text>',
            f'  <rect x="{_MARGIN}" y="{top + 25}" width="{length}" height="16" fill="#00756c"/>',
            f'  <text x="{_MARGIN + length + 8}" y="{top + 38}" font-weight="600">{value:,g}</text>',
        ]
    return "\n".join([*lines, "</svg>\n"])
