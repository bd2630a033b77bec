"""Reads which version of a process, decision or form an element asks for."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.graph import Binding
from flowplane_engine.languages.bpmn.problems import shorten
from flowplane_engine.languages.bpmn.warnings import WarningCode
from flowplane_engine.languages.feel import Expression

if TYPE_CHECKING:
    from flowplane_engine.languages.bpmn.document import XmlElement
    from flowplane_engine.languages.bpmn.reading.source import Source


def read_binding(source: Source, xml: XmlElement, called: XmlElement) -> Binding | None:
    """Return the binding of a call activity or a business rule task, or None for the latest version."""
    kind, tag = document.attribute(called, "bindingType"), document.attribute(called, "versionTag")
    if problem := _find_problem(kind, tag):
        source.problems.add(xml, problem)
    elif kind == "versionTag":
        return Binding(source.read_value(xml, "a version tag", tag))
    return Binding(None) if kind == "deployment" else None


def read_form_binding(source: Source, xml: XmlElement) -> Binding | None:
    """Return the binding of a linked form. Earlier releases deployed any, so an invalid one is only a warning."""
    form = document.extension(xml, "formDefinition")
    if form is None or not document.attribute(form, "formId"):
        return None
    kind, tag = document.attribute(form, "bindingType"), document.attribute(form, "versionTag")
    is_computed = kind == "versionTag" and tag.startswith("=")
    if problem := "has an expression as its form's version tag" if is_computed else _find_problem(kind, tag):
        source.warnings.add(xml, WarningCode.IGNORED_SETTING, f"{problem}, so it gets the latest form")
    elif kind == "versionTag":
        return Binding(Expression(tag))
    return Binding(None) if kind == "deployment" else None


def _find_problem(kind: str, tag: str) -> str:
    if kind not in ("", "latest", "deployment", "versionTag"):
        return f"has the binding {shorten(kind)!r}, which is not latest, deployment or versionTag"
    return "has the binding versionTag, but no tag" if kind == "versionTag" and not tag else ""
