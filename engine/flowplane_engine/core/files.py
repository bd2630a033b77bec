"""Tells the kinds of deployed files apart by their content, and reads them."""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from flowplane_engine.bpmn import document
from flowplane_engine.bpmn.reader import ModelError, parse_new_file, read_processes
from flowplane_engine.dmn.reader import read_file

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.bpmn.graph import Process
    from flowplane_engine.bpmn.warnings import ModelWarning
    from flowplane_engine.dmn.model import DecisionFile


@dataclass(frozen=True, slots=True)
class Form:
    """A form for user tasks. The engine reads only its id."""

    id: str
    content: bytes
    warnings: Sequence[ModelWarning] = field(default=(), kw_only=True)


def read_models(name: str, content: bytes) -> Sequence[Process | DecisionFile | Form]:
    """Return what a new file holds. A form is known by its name. Raises `ModelError`."""
    if name.strip().lower().endswith(".form"):
        return [_read_form(content)]
    root = parse_new_file(content)
    return [read_file(root, content)] if document.has_decisions(root) else read_processes(root, content)


def _read_form(content: bytes) -> Form:
    try:
        form = json.loads(content)
    except (ValueError, RecursionError) as error:
        where = f" (line {error.lineno})" if isinstance(error, json.JSONDecodeError) else ""
        raise ModelError([f"The form is not valid JSON in UTF-8{where}."]) from None
    form_id = form.get("id") if isinstance(form, dict) else None
    if not isinstance(form_id, str) or not form_id.strip() or not form_id.isprintable():
        raise ModelError(["The form has no id."])
    return Form(form_id.strip(), content)


def read_form_tag(content: bytes) -> str:
    """Return the version tag of a deployed form, or ""."""
    try:
        tag = json.loads(content).get("versionTag")
    except (ValueError, RecursionError):
        # A replay may have less of the stack left than the deployment had.
        return ""
    return tag.strip() if isinstance(tag, str) else ""
