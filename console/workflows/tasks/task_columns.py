"""A member's columns in the lists of tasks, in the words of the tasks' forms."""

from __future__ import annotations

import json
import re
from contextlib import suppress

from console.workflows.page import Json, ViewPage
from provisioning.domain.releases import Feature


def read_options(page: ViewPage) -> Json:
    """Return the member's `columns`, and what else they can choose."""
    if not page.can_use(Feature.TASK_SEARCH):
        return {"columns": []}
    options = page.query("task-options")
    return options | {"columns": resolve_labels(options, options["columns"])}


def resolve_labels(options: Json, typed: list[str]) -> list[str]:
    """Return the variable for each text, which is its name or the label of its field."""
    fields = options.get("fields", ())
    names = {*options.get("variable_names", ()), *(it["name"] for it in fields)}
    by_label = {it["label"].strip().casefold(): it["name"] for it in reversed(fields)}
    return [it if it in names else by_label.get(it.casefold(), it) for it in map(str.strip, typed) if it]


def label_columns(options: Json) -> dict[str, str]:
    """Return the heading of each column."""
    labels = {it["name"]: it["label"] for it in options.get("fields", ())}
    return {name: labels.get(name, name) for name in options["columns"]}


def present_columns(tasks: list[Json], labels: dict[str, str]) -> None:
    """Give each column its `label` and `text`. The browser writes a number as it does in the form."""
    for task in tasks:
        for column in task.get("columns", ()):
            column["label"] = labels.get(column["name"], column["name"])
            column["text"] = column.get("choice") or _write_value(column)
            column["is_number"] = bool(re.match("-?[0-9]", column["value"] or ""))


def _write_value(column: Json) -> str:
    """Return a text without its quotes, and any other value as JSON, so that a number keeps its digits."""
    value: str = column["value"] or ""
    if column["is_cut_off"]:
        return value or "Too large to show"
    if value.startswith('"'):
        with suppress(ValueError):
            return str(json.loads(value)).encode(errors="replace").decode()
    return {"null": "", "[]": "", "true": "Yes", "false": "No"}.get(value, value)
