"""Decides whether a new file is read as a model of Camunda 7. Its deployment records the answer."""

from __future__ import annotations

import re
from enum import StrEnum
from typing import Final

from lxml import etree  # type: ignore[import-untyped]

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.document import XmlElement

# Operaton and CIB seven continue Camunda 7, with the same settings in namespaces of their own.
_OWN_NAMESPACES: Final = tuple(
    f"{{http://{product}.org/schema/1.0/{language}}}"
    for language in ("bpmn", "dmn")
    for product in ("camunda", "operaton", "cibseven")
)
# Camunda 7 began as a fork of Activiti, and still reads its namespace. Its early modellers gave that their own prefix.
_EARLY_DECLARATION: Final = ("camunda", "http://activiti.org/bpmn")
CAMUNDA7_NAMESPACES: Final = (*_OWN_NAMESPACES, "{http://activiti.org/bpmn}")
READ_AS_CAMUNDA8: Final = (
    "The file was made for Camunda 7, but is read as Camunda 8, as earlier releases read it. "
    'To have it read as Camunda 7, deploy it with the dialect "detect", or through /engine-rest.'
)
_CAMUNDA7_PLATFORMS: Final = ("Camunda Platform", "Operaton", "CIB seven")


class DialectChoice(StrEnum):
    """Which files of a deployment are read as Camunda 7. Clients send these values."""

    # Those that were made for it and are refused otherwise. All others keep the meaning that they had in release 1.7.0.
    IF_REFUSED = ""
    # Those that were made for it.
    DETECT = "detect"
    # All that were not made for Camunda 8.
    CAMUNDA7 = "camunda7"

    def selects(self, root: XmlElement) -> bool:
        """Return whether a file is read as Camunda 7, even if it could be read otherwise."""
        if self is DialectChoice.CAMUNDA7:
            return not _is_made_for_camunda8(root)
        return self is DialectChoice.DETECT and is_made_for_camunda7(root)


def is_made_for_camunda7(root: XmlElement) -> bool:
    """Return whether a BPMN or DMN file shows that it is for Camunda 7, Operaton or CIB seven."""
    if _is_made_for_camunda8(root):
        return False
    if _read_platform(root) in _CAMUNDA7_PLATFORMS:
        return True
    if document.has_decisions(root):
        # Many DMN files for Camunda 8 declare the namespace without using it.
        parts = root.iter("{*}decision", "{*}input")
        return any(name.startswith(CAMUNDA7_NAMESPACES) for part in parts for name in part.attrib)
    declared = {declaration for _, declaration in etree.iterwalk(root, events=("start-ns",))}
    if _EARLY_DECLARATION in declared or any(f"{{{namespace}}}" in _OWN_NAMESPACES for _, namespace in declared):
        return True
    conditions = map(document.text, document.descendants(root, "conditionExpression"))
    return not document.find_other_product(root) and any(text.startswith(("${", "#{")) for text in conditions)


def _is_made_for_camunda8(root: XmlElement) -> bool:
    platform = _read_platform(root)
    if platform in _CAMUNDA7_PLATFORMS:
        return False
    return platform == "Camunda Cloud" or next(root.iter(f"{document.ZEEBE}*"), None) is not None


def _read_platform(root: XmlElement) -> str:
    return next((value for name, value in root.items() if name.endswith("}executionPlatform")), "")


def parse_version(text: str) -> int | None:
    """Return the version's number in a binding of Camunda 7, or None if the text is no such number."""
    return int(text) if re.fullmatch("[+-]?[0-9]{1,10}", text) else None


def read_setting(xml: XmlElement, name: str) -> str:
    """Return an attribute of Camunda 7, or ""."""
    for namespace in CAMUNDA7_NAMESPACES:
        if value := document.attribute(xml, namespace + name):
            return value
    return ""


def list_parts(xml: XmlElement, *names: str) -> list[XmlElement]:
    """Return the children that are Camunda 7's and have one of these names."""
    return [child for child in xml if local_name(child) in names and child.tag.startswith(CAMUNDA7_NAMESPACES)]


def list_extensions(xml: XmlElement, *path: str) -> list[XmlElement]:
    """Return an element's matching extension elements of Camunda 7."""
    found = list(document.children(xml, "extensionElements"))
    for name in path:
        found = [part for holder in found for part in list_parts(holder, name)]
    return found


def local_name(xml: XmlElement) -> str:
    """Return an element's name without its namespace."""
    return str(xml.tag).rpartition("}")[2]
