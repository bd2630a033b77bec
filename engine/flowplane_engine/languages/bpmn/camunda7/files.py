"""Tells the files that a deployment through /engine-rest runs from those that it only stores."""

from __future__ import annotations

import json
from typing import Final

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.warnings import ModelWarning, WarningCode

# Camunda 7 runs these, so one that the engine cannot read must refuse its deployment.
_MODEL_ENDINGS: Final = (".bpmn", ".bpmn20.xml", ".dmn", ".dmn11.xml", ".cmmn", ".cmmn10.xml", ".cmmn11.xml")
_SKETCH: Final = ModelWarning(
    "", WarningCode.NOT_EXECUTABLE, "The file is only stored, because no process in it is marked with isExecutable."
)
_UNNAMED_FORM: Final = ModelWarning(
    "", WarningCode.INVALID_FORM, "The form has no id, so only a form key with its file's name finds it."
)


def classify_file(name: str, content: bytes) -> tuple[bool, ModelWarning | None]:
    """Return whether a file is a model to run, and a warning if it only looks like one."""
    name = name.strip().lower()
    try:
        if name.endswith(".form"):
            form = json.loads(content)
            if isinstance(form, dict) and "id" not in form:
                return False, _UNNAMED_FORM
            return True, None
        root = document.parse_xml(content)
    except document.DocumentError, ValueError, RecursionError:
        return name.endswith((".form", *_MODEL_ENDINGS)), None
    if root.tag != f"{document.BPMN}definitions":
        return document.has_decisions(root) or name.endswith(_MODEL_ENDINGS), None
    processes = list(document.children(root, "process"))
    marks = [document.flag(it, "isExecutable") for it in processes if document.attribute(it, "isExecutable")]
    if any(marks) or (processes and not marks):
        return True, None
    return False, _SKETCH
