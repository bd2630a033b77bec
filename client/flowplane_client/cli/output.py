"""Tables, JSON, previews and progress. Users' text never reaches a terminal with its control characters."""

from __future__ import annotations

import json
import re
import sys
import unicodedata
from collections.abc import Iterable, Iterator
from decimal import Decimal
from typing import Any

import click

_CONTROLS = re.compile(r"[\x00-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069\ud800-\udfff]")
# The manual's words for the changes whose names in the API differ from them.
_CHANGE_LABELS = {
    "plan_type": "size",
    "backup": "backup number",
    "data_source": "restored backup",
    "data_epoch": "timeline",
    "access_epoch": "token version",
}


def escape(text: str) -> str:
    """Return one line, in which control characters are written as in JSON."""
    return _CONTROLS.sub(lambda found: f"\\u{ord(found[0]):04x}", text)


def wants_json() -> bool:
    """Return whether `--json` was given."""
    return bool(click.get_current_context().meta.get("json"))


def tell(*lines: str) -> None:
    """Print the lines that are not empty to standard error."""
    for line in filter(None, lines):
        click.echo(escape(line), err=True)


def print_json(value: Any) -> None:
    """Print a value as UTF-8, whatever the locale."""
    click.echo("\n".join(map(escape, json.dumps(value, indent=2, ensure_ascii=False).split("\n"))).encode())


def print_file(content: bytes) -> None:
    """Print a download: unchanged to a file or pipe, and escaped to a terminal."""
    if sys.stdout.isatty():
        click.echo("\n".join(map(escape, content.decode(errors="replace").splitlines())))
    else:
        click.echo(content, nl=False)


def print_result(value: Any, lines: Iterable[str]) -> None:
    """Print the value with `--json`, and otherwise the lines."""
    if wants_json():
        print_json(value)
    else:
        for line in filter(None, lines):
            click.echo(escape(line))


def print_list(items: Iterable[Any], columns: str) -> None:
    """Print a JSON array or a table."""
    rows = list(items)
    print_result(rows, format_table(rows, columns))


def format_table(items: Iterable[Any], columns: str) -> Iterator[str]:
    """Yield a table. Each word of `columns` is a member, or `title=member`."""
    names = [column.split("=") for column in columns.split()]
    yield from _align([[name[0].upper() for name in names], *([it.get(name[-1]) for name in names] for it in items)])


def format_fields(item: Any, fields: str) -> Iterator[str]:
    """Yield a line for each field, named as for `format_table`."""
    names = [field.split("=") for field in fields.split()]
    return _align([f"{name[0]}:", item.get(name[-1])] for name in names)


def _align(values: Iterable[list[Any]]) -> Iterator[str]:
    rows = [[escape(format_value(value)) for value in row] for row in values]
    widths = [max(map(_measure, column)) for column in zip(*rows, strict=True)]
    for row in rows:
        yield "  ".join(cell + " " * (width - _measure(cell)) for cell, width in zip(row, widths, strict=True)).rstrip()


def _measure(text: str) -> int:
    return sum(2 if unicodedata.east_asian_width(it) in "WF" else 1 for it in text if not unicodedata.combining(it))


def format_value(value: Any) -> str:
    """Return a JSON value for people."""
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, dict):
        value = [f"{name}={format_value(each)}" for name, each in value.items()]
    if isinstance(value, list):
        value = ", ".join(map(format_value, value))
    return "-" if value in (None, "") else re.sub(r"^([\d-]{10}T[\d:]{8})\.\d+Z$", r"\1Z", str(value))


def format_money(minor_units: int, currency: str) -> str:
    """Return an amount with its currency's number of decimals."""
    from iso4217 import Currency  # noqa: PLC0415 - it parses a large table

    return f"{Decimal(minor_units).scaleb(-(Currency(currency).exponent or 0))} {currency}" if currency else "-"


def format_preview(preview: dict[str, Any]) -> Iterator[str]:
    """Yield the preview of a change to a cluster or backup."""
    if cluster := preview.get("cluster"):
        yield f"Cluster: {cluster['name']} ({cluster['stage']}, {cluster['id']})"
    for name, (before, after) in preview["changes"].items():
        values = [after] if before in (None, "", {}) else [before, after]
        yield f"  {_CHANGE_LABELS.get(name, name)}: {' -> '.join(map(format_value, values))}"
    if steps := [step["title"] for step in preview["steps"]]:
        yield f"Steps: {', '.join(steps)} (about {preview['expected_seconds']:.0f} s)"
    if cost := preview["cost"]:
        before, after = (format_money(cost[name], cost["currency"]) for name in ("monthly_before", "monthly_after"))
        yield f"Monthly cost without tax: {before} -> {after}{', plus usage' if cost['on_top'] else ''}"
        if (highest := cost.get("monthly_highest")) is not None:
            yield f"Monthly cost at its ceilings: {format_money(highest, cost['currency'])}"
        if (asleep := cost.get("monthly_asleep")) is not None:
            yield f"Monthly cost while asleep: {format_money(asleep, cost['currency'])}"
    if preview["interrupts_engine"]:
        yield "Downtime: clients are disconnected."
    yield preview["waits_for"]
    yield from (f"Warning: {warning}" for warning in preview["warnings"])
    label = "Undo:" if preview["reversible"] else "Cannot be undone once completed."
    yield f"{label} {preview['way_back']}" if preview["way_back"] else "No changes."


class Progress:
    """Prints a line whenever the progress changes, which suits terminals and CI logs alike."""

    def __init__(self) -> None:
        self._last = ""

    def __call__(self, state: Any) -> None:
        if (line := self._format(state) if isinstance(state, dict) else "") != self._last:
            tell(line)
        self._last = line

    @staticmethod
    def _format(state: dict[str, Any]) -> str:
        if "percent" not in state:
            return ", ".join(f"{n} {name.removesuffix('_count')}" for name, n in state.items() if "_count" in name)
        step = next((it["title"] for it in state["steps"] if it["started_at"] and not it["finished_at"]), "")
        notes = (step or state["state"].capitalize(), state["waits_for"], (state["error"] or {}).get("message"))
        return f"{state['percent']:3}% {': '.join(dict.fromkeys(filter(None, notes)))}"
