"""The members of a process definition that only its file has."""

from __future__ import annotations

import re
from json import detect_encoding
from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.dialects import parse_version, read_setting

if TYPE_CHECKING:
    from collections.abc import Container

    from flowplane_engine.protocol.types import Json

_CAMUNDA8_BINDINGS: Final = {"deployment": "deployment", "versionTag": "version"}


def describe_file(content: bytes, process_id: str) -> Json:
    """Parse a deployed file, and describe one of its processes."""
    root = document.parse_xml(content)
    process = next(it for it in document.children(root, "process") if document.attribute(it, "id") == process_id)
    days = re.fullmatch("P?([0-9]{1,9})D?", read_setting(process, "historyTimeToLive"))
    return {
        "category": document.attribute(root, "targetNamespace") or None,
        "description": document.read_documentation(process) or None,
        "historyTimeToLive": int(days[1]) if days else None,
        "startableInTasklist": read_setting(process, "isStartableInTasklist") != "false",
        "diagram": None,
        "suspended": False,
        "tenantId": None,
    }


def describe_start_form(content: bytes, start_id: str, is_camunda7: bool) -> Json:
    """Parse a deployed file, and name the form of one of its start events."""
    form: Json = {"key": None, "camundaFormRef": None, "contextPath": None}
    for start in document.descendants(document.parse_xml(content), "startEvent"):
        if document.attribute(start, "id") != start_id:
            continue
        key = read_setting(start, "formKey")
        form_id = read_setting(start, "formRef")
        if not is_camunda7 and (link := document.extension(start, "formDefinition")) is not None:
            key = document.attribute(link, "externalReference") or document.attribute(link, "formKey")
            form_id = document.attribute(link, "formId")
        form["key"] = key or None
        if form_id:
            form["camundaFormRef"] = describe_form_reference(start, form_id)
    return form


def describe_form_reference(xml: document.XmlElement, form_id: str, chosen_version: int | None = None) -> Json:
    """Describe how an element links its form. The `chosen_version` is the one that an expression or a tag selects."""
    binding = read_setting(xml, "formRefBinding") or "latest"
    if not read_setting(xml, "formRef") and (link := document.extension(xml, "formDefinition")) is not None:
        binding = _CAMUNDA8_BINDINGS.get(document.attribute(link, "bindingType"), "latest")
    version = None
    if binding == "version" and (version := parse_version(read_setting(xml, "formRefVersion"))) is None:
        version = chosen_version
    return {"key": form_id, "binding": binding, "version": version}


def find_diagram(definition: Json, file_names: Container[str]) -> str | None:
    """Return the image that is named after a definition's file, such as order.png or order.KEY.png for order.bpmn."""
    stem = re.sub(r"bpmn(20\.xml)?$", "", definition["resource"] or "")
    for ending in ("png", "jpg", "gif", "svg"):
        for name in (f"{stem}{definition['key']}.{ending}", stem + ending):
            if name in file_names:
                return name
    return None


def decode_xml(xml: bytes) -> str:
    """Return a deployed file as text."""
    encoding: str = detect_encoding(xml)
    if declared := re.match(rb"""<\?xml[^>]*encoding=["']([\w-]+)""", xml):
        encoding = declared[1].decode()
    return xml.decode(encoding)
