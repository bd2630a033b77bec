"""Tells the kinds of deployed files apart by their content, and reads them."""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.dialects import DialectChoice, is_made_for_camunda7
from flowplane_engine.languages.bpmn.reader import ModelError, parse_new_file, read_processes
from flowplane_engine.languages.bpmn.warnings import ModelWarning, WarningCode
from flowplane_engine.languages.dmn.reader import read_file

if TYPE_CHECKING:
    from collections.abc import Container, Sequence

    from flowplane_engine.languages.bpmn.graph import Process
    from flowplane_engine.languages.dmn.model import DecisionFile


# What the deployments of Camunda 7 may hold besides models, by the ends of the files' names.
_OTHER_FILES = {
    **dict.fromkeys(("cmmn", "cmmn10", "cmmn11"), "CMMN is not supported: model the case as a BPMN process."),
    **dict.fromkeys(("js", "groovy", "py", "rb"), "Scripts are not deployed: paste the script into its script task."),
    **dict.fromkeys(("png", "jpg", "gif", "svg"), "Images are not deployed: leave the file out."),
    "html": "Embedded HTML forms are not supported: link a form file, or serve the page from your application.",
}


@dataclass(frozen=True, slots=True)
class Form:
    """A form for user tasks. The engine reads only its id."""

    id: str
    content: bytes
    warnings: Sequence[ModelWarning] = field(default=(), kw_only=True)


def read_models(
    name: str, content: bytes, deployed_forms: Container[bytes] = (), choice: DialectChoice = DialectChoice.IF_REFUSED
) -> Sequence[Process | DecisionFile | Form]:
    """Return what a new file holds. A form is known by its name. Raises `ModelError`.

    Earlier releases took forms that are not quite JSON, and programs deploy theirs again at every start.
    """
    if name.strip().lower().endswith(".form"):
        return [_read_form(content, content in deployed_forms)]
    way_out = _OTHER_FILES.get(name.lower().removesuffix(".xml").rpartition(".")[2])
    if way_out and choice is not DialectChoice.IF_REFUSED:
        raise ModelError([way_out])
    root = parse_new_file(content)
    if choice.selects(root):
        return _read_xml(root, content, is_camunda7=True)
    try:
        return _read_xml(root, content, is_camunda7=False)
    except ModelError:
        if not is_made_for_camunda7(root):
            raise
        return _read_xml(root, content, is_camunda7=True)


def _read_xml(root: document.XmlElement, content: bytes, *, is_camunda7: bool) -> Sequence[Process | DecisionFile]:
    if document.has_decisions(root):
        return [read_file(root, content, is_camunda7=is_camunda7)]
    return read_processes(root, content, is_camunda7=is_camunda7)


def _read_form(content: bytes, is_deployed: bool) -> Form:
    constants: list[str] = []
    try:
        form = json.loads(content, parse_constant=constants.append)
    except (ValueError, RecursionError) as error:
        if isinstance(error, json.JSONDecodeError):
            where = f" (line {error.lineno})"
        else:
            where = ""
        raise ModelError([f"The form is not valid JSON in UTF-8{where}."]) from None
    if isinstance(form, dict):
        form_id = form.get("id")
    else:
        form_id = None
    if not isinstance(form_id, str) or not form_id.strip() or not form_id.isprintable():
        raise ModelError(['The form has no id. Add one, as in "id": "approval", or leave the file out.'])
    problems = [
        f"The form has {constant}, which is not valid JSON: write a number, a text or null."
        for constant in constants[:1]
    ]
    if problems and not is_deployed:
        raise ModelError(problems)
    warnings = [ModelWarning("", WarningCode.INVALID_FORM, problem) for problem in problems]
    return Form(form_id.strip(), content, warnings=warnings)


def read_form_tag(content: bytes) -> str:
    """Return the version tag of a deployed form, or ""."""
    try:
        tag = json.loads(content).get("versionTag")
    except ValueError, RecursionError:
        # A replay may have less of the stack left than the deployment had.
        return ""
    if isinstance(tag, str):
        return tag.strip()
    return ""
