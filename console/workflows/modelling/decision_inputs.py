"""The form with which a decision is tried, and the values that an earlier evaluation fills it with."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any

from django import forms

from common.errors import NotFound
from console.workflows.page import Json, ViewPage
from console.workflows.typed_variables import VariablesField, write_variables
from console.workflows.values import parse_value

_PATH = re.compile(r"[\w ]+(\.\w+)*")


class DecisionInputForm(forms.Form):
    """The variables that a decision is tried with."""

    def __init__(self, data: Mapping[str, Any] | None, values: Mapping[str, str]) -> None:
        super().__init__(data)
        self.fields["variables"] = field = VariablesField()
        field.suggest([name for name, text in values.items() if not text])
        members = ",".join(f"{json.dumps(name)}:{text}" for name, text in values.items() if text)
        known = write_variables(f"{{{members}}}")
        field.initial = known if known.startswith("{") else known + (field.initial or "")


def recall_inputs(page: ViewPage, result: Json, decision: Json) -> dict[str, str]:
    """Return the JSON of each variable that an evaluation has read, or "" if the history does not have it."""
    of_step = _read_step(page, result)
    of_columns: Json = {}
    for (*parents, name), value in _read_columns(result, decision):
        # The step knows the whole of an object, and a column only one member.
        if not (parents and of_step.get(parents[0])):
            holder: Any = of_columns
            for parent in parents:
                holder = holder.setdefault(parent, {}) if isinstance(holder, dict) else None
            if isinstance(holder, dict):
                holder[name] = value
    known = of_step | {name: json.dumps(value, ensure_ascii=False) for name, value in of_columns.items()}
    return {name: known.get(name, "") for name in decision["variables"]}


def _read_step(page: ViewPage, result: Json) -> dict[str, str]:
    if not result["instance_key"]:
        return {}
    try:
        step = page.query("instances", result["instance_key"], "step", element_key=result["element_key"])["variables"]
    except NotFound:
        return {}
    before_retry = [it for it in step["client_changes"] if it["changed_at"] <= result["evaluated_at"]]
    return {it["name"]: "" if it["is_cut_off"] else it["value"] or "" for it in (*step["inputs"], *before_retry)}


def _read_columns(result: Json, decision: Json) -> Iterator[tuple[list[str], Any]]:
    """Yield the path and the value of each column that shows a variable, or a member of one."""
    columns = {it["decision_key"]: it["table"]["inputs"] for it in decision["parts"] if it["table"]}
    for step in result["steps"]:
        for column, cell in zip(columns.get(step["decision_key"], ()), step["inputs"], strict=False):
            if _PATH.fullmatch(column["expression"]):
                with suppress(ValueError):  # a long value is cut short
                    yield column["expression"].split("."), parse_value(cell["value"])
