"""Parses models' XML without loading external resources, and provides accessors for its elements.

Attributes and text are stripped of surrounding whitespace, which editors and users often add.
"""

from __future__ import annotations

import codecs
import re
from typing import TYPE_CHECKING, Any

from lxml import etree  # type: ignore[import-untyped]

if TYPE_CHECKING:
    from collections.abc import Iterator

XmlElement = Any

BPMN = "{http://www.omg.org/spec/BPMN/20100524/MODEL}"
ZEEBE = "{http://camunda.org/schema/zeebe/1.0}"
OTHER_PRODUCTS = {
    "http://camunda.org/schema/1.0/bpmn": "Camunda 7",
    "http://operaton.org/schema/1.0/bpmn": "Operaton",
    "http://cibseven.org/schema/1.0/bpmn": "CIB seven",
    "http://flowable.org/bpmn": "Flowable",
    "http://activiti.org/bpmn": "Activiti",
}
_DECISIONS = "omg.org/spec/DMN/"

_BYTE_ORDER_MARKS = {codecs.BOM_UTF8: "utf-8-sig", codecs.BOM_UTF16_LE: "utf-16", codecs.BOM_UTF16_BE: "utf-16"}
# This only matches single-byte text, so the declaration is wrong: the file was saved as UTF-8.
_WRONG_UTF16 = re.compile(rb"""<\?xml[^>]*\sencoding\s*=\s*["']utf-?16""", re.IGNORECASE)
_DOCUMENT_TYPE = re.compile(rb"(?:(?:<\?.*?\?>|<!--.*?-->)\s*+)*+<!DOCTYPE", re.IGNORECASE | re.DOTALL)


class DocumentError(ValueError):
    """Bytes that are not XML, or one that is refused unread."""


def parse_xml(xml: bytes) -> XmlElement:
    """Return the root element of a file.

    Raises:
        DocumentError: It is not XML, or it declares a document type.
    """
    xml, encoding = _detect_encoding(xml)
    if not xml:
        raise DocumentError("The file is empty.")
    if xml.startswith(b"{"):
        raise DocumentError("The file is JSON, not BPMN or DMN. If it is a form, its name must end in .form.")
    parser = etree.XMLParser(
        encoding=encoding,
        resolve_entities=False,
        load_dtd=False,
        no_network=True,
        remove_comments=True,
        remove_pis=True,
    )
    # A DTD could define entities that expand without limit or refer to files and URLs.
    has_document_type = _DOCUMENT_TYPE.match(xml) is not None
    try:
        root = None if has_document_type else etree.fromstring(xml, parser)
    except etree.XMLSyntaxError as error:
        if error.code == etree.ErrorTypes.ERR_INVALID_ENCODING:
            reason = f"Line {error.lineno} of the file is not in the encoding that the file declares: save it as UTF-8."
            raise DocumentError(reason) from None
        raise DocumentError(f"The file is not valid XML: {error.msg}.") from None
    if root is None or root.getroottree().docinfo.doctype:
        raise DocumentError("The file has a document type declaration (DOCTYPE), which is not allowed.")
    return root


def has_decisions(root: XmlElement) -> bool:
    """Return whether a file is DMN, of any version."""
    return _DECISIONS in root.tag


def _detect_encoding(xml: bytes) -> tuple[bytes, str | None]:
    """Return the file from its first significant character, and its encoding if the declaration may be wrong."""
    for mark, encoding in _BYTE_ORDER_MARKS.items():
        if xml.startswith(mark):
            try:
                return xml.decode(encoding).lstrip("\ufeff \t\r\n").encode(), "utf-8"
            except UnicodeError:
                name = encoding.upper().removesuffix("-SIG")
                reason = f"The file is marked as {name}, but is not in this encoding: save it as UTF-8."
                raise DocumentError(reason) from None
    xml = xml.lstrip()
    return xml, "utf-8" if _WRONG_UTF16.match(xml) else None


def find_other_product(root: XmlElement) -> str:
    """Return the product that a file targets if it has no settings for this engine, or ""."""
    if ZEEBE.strip("{}") in root.nsmap.values():
        return ""
    namespaces = {namespace for _, (_, namespace) in etree.iterwalk(root, events=("start-ns",))}
    return next((name for namespace, name in OTHER_PRODUCTS.items() if namespace in namespaces), "")


def kind(xml: XmlElement) -> str:
    """Return the name that BPMN has for an element, or "" for one of another namespace."""
    return xml.tag.removeprefix(BPMN) if xml.tag.startswith(BPMN) else ""


def attribute(xml: XmlElement, name: str) -> str:
    """Return an attribute, "" if it is missing."""
    return str(xml.get(name, "")).strip()


def flag(xml: XmlElement, name: str, default: bool = False) -> bool:
    """Return an attribute that is true or false."""
    value = attribute(xml, name)
    return value in ("true", "1") if value else default


def reference(xml: XmlElement, name: str) -> str:
    """Return the id that an attribute refers to; some tools write a namespace prefix before it."""
    return attribute(xml, name).rpartition(":")[2]


def text(xml: XmlElement) -> str:
    """Return the text of an element."""
    return ("".join(xml.itertext()) if len(xml) else xml.text or "").strip()


def read_documentation(xml: XmlElement) -> str:
    """Return an element's documentation, or ""."""
    return "\n\n".join([(it.text or "").strip() for it in children(xml, "documentation")])


def children(xml: XmlElement, *kinds: str) -> Iterator[XmlElement]:
    """Return the children of some kinds."""
    found: Iterator[XmlElement] = xml.iterchildren(*(BPMN + kind for kind in kinds))
    return found


def child(xml: XmlElement, kind: str) -> XmlElement | None:
    """Return the first child of a kind."""
    return next(children(xml, kind), None)


def extensions(xml: XmlElement, *path: str) -> Iterator[XmlElement]:
    """Return the matching extension elements of an element."""
    found: Iterator[XmlElement] = xml.iterfind("/".join([f"{BPMN}extensionElements", *(ZEEBE + name for name in path)]))
    return found


def read_properties(xml: XmlElement) -> dict[str, str]:
    """Return an element's `zeebe:properties`. Of two with one name, the last counts."""
    return {attribute(it, "name"): attribute(it, "value") for it in extensions(xml, "properties", "property")}


def extension(xml: XmlElement, *path: str) -> XmlElement | None:
    """Return the first of the extension elements that `extensions` returns."""
    return next(extensions(xml, *path), None)


def descendants(xml: XmlElement, *kinds: str) -> Iterator[XmlElement]:
    """Return all elements of some kinds within an element, in the order of the file."""
    found: Iterator[XmlElement] = xml.iterdescendants(*(BPMN + kind for kind in kinds))
    return found


def read_version_tag(xml: XmlElement) -> str:
    """Return the version tag of a process or a decision, or ""."""
    tag = xml.find(f"{{*}}extensionElements/{ZEEBE}versionTag")
    return "" if tag is None else attribute(tag, "value")
