"""Reads who is to do a user task, from Camunda's attributes and BPMN's `humanPerformer` and `potentialOwner`."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.dialects import read_setting

if TYPE_CHECKING:
    from flowplane_engine.languages.bpmn.document import XmlElement

ROLES: Final = ("humanPerformer", "potentialOwner")
# A comma inside an expression separates nothing. An unclosed expression or string takes the rest of the text.
_ENTRY: Final = re.compile(r"""(?:[$#]\{(?:'(?:\\.|[^'])*'?|"(?:\\.|[^"])*"?|[^}])*|[^,])+""")
_OWNER: Final = re.compile(r"(user|group)\((.*)\)", re.DOTALL)


def read_role(role: XmlElement) -> str:
    """Return a role's formal expression, or "". Camunda 7 reads nothing else of a role."""
    holder = document.child(role, "resourceAssignmentExpression")
    expression = None if holder is None else document.child(holder, "formalExpression")
    return "" if expression is None else document.text(expression)


def list_assignees(task: XmlElement) -> list[str]:
    """Return the texts that name a task's assignee. A valid task has at most one."""
    texts = [read_setting(task, "assignee"), *map(read_role, document.children(task, "humanPerformer"))]
    return list(filter(None, texts))


def list_candidates(task: XmlElement) -> dict[str, list[str]]:
    """Return the names and expressions of a task's `candidateUsers` and `candidateGroups`."""
    entries = {name: _split_attribute(read_setting(task, name)) for name in ("candidateUsers", "candidateGroups")}
    for role in document.children(task, "potentialOwner"):
        for entry in _split(read_role(role)):
            kind, name = found.groups() if (found := _OWNER.fullmatch(entry)) else ("group", entry)
            entries["candidateUsers" if kind == "user" else "candidateGroups"].append(name.strip())
    return entries


def _split_attribute(text: str) -> list[str]:
    # A text that begins with a bracket is one list in JSON.
    return [text] if text.startswith("[") else _split(text)


def _split(text: str) -> list[str]:
    return [entry.strip() for entry in _ENTRY.findall(text) if entry.strip()]
