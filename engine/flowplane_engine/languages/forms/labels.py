"""The words in which a form shows its variables."""

from __future__ import annotations

import json
from contextlib import suppress
from typing import Any, Final, NamedTuple

from flowplane_engine.languages.forms.results import WITHOUT_VALUE

_MAX_LENGTH: Final = 200


class FieldLabels(NamedTuple):
    """The label of a field, and those of its options by their values."""

    label: str
    options: dict[str, str]

    def name_choice(self, value: str) -> str:
        """Return the labels of the options that a JSON value chooses, or "" if it has any other value."""
        with suppress(ValueError, LookupError, TypeError, RecursionError):
            chosen = json.loads(value)
            return ", ".join(self.options[it] for it in (chosen if isinstance(chosen, list) else [chosen]))
        return ""


def read_labels(schema: str) -> dict[str, FieldLabels]:
    """Return the fields outside of lists by their paths. A schema that cannot be read has none."""
    fields: dict[str, FieldLabels] = {}
    with suppress(ValueError, RecursionError):
        _add(fields, json.loads(schema), "")
    return fields


def _add(fields: dict[str, FieldLabels], component: Any, above: str) -> None:
    if not isinstance(component, dict) or component.get("type") in (*WITHOUT_VALUE, "dynamiclist"):
        return
    if isinstance(children := component.get("components"), list):
        path = _read_text(component, "path")
        for child in children:
            _add(fields, child, f"{above}{path}." if path else above)
    elif key := _read_text(component, "key"):
        values = component.get("values")
        options = [it for it in values if isinstance(it, dict)] if isinstance(values, list) else []
        labels = {_read_text(it, "value"): _read_text(it, "label", "value") for it in options}
        fields.setdefault(above + key, FieldLabels(_read_text(component, "dateLabel", "timeLabel", "label"), labels))


def _read_text(members: dict[str, Any], *names: str) -> str:
    """Return the first of these members that is a plain text. Only the browser evaluates the others."""
    for text in map(members.get, names):
        if text and isinstance(text, str) and not text.startswith("=") and "{{" not in text:
            return text[:_MAX_LENGTH].encode(errors="replace").decode()
    return ""
