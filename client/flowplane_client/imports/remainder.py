"""Warns of what stays in the source, and has to do with the imported processes."""

from __future__ import annotations

from collections.abc import Iterator
from xml.etree import ElementTree as ET

from flowplane_client.imports.application import Application
from flowplane_client.imports.report import Importance, Report
from flowplane_client.imports.source import Json, join_path

_CALL = "{http://www.omg.org/spec/BPMN/20100524/MODEL}callActivity"
_PROCESS = "{http://www.omg.org/spec/BPMN/20100524/MODEL}process"
_CALL_EFFECT = "After the commit, such a call starts an instance in the source, which needs workers there."


def warn_of_other_processes(application: Application, event_names: set[str], report: Report) -> None:
    """Name the processes that stay, and that call an imported one or share one of its messages or signals."""
    keys = {it["key"] for it in application.processes.values()}
    for other in _list_running_others(application):
        xml = application.source.read(join_path("process-definition", other["id"], "xml"))["bpmn20Xml"]
        subject = other["id"] + (f" of the tenant {other['tenantId']}" if other["tenantId"] else "")
        advice = f" To move it too, add --process {other['key']}." if application.is_of_tenant(other) else ""
        for called in sorted(set(_list_called(xml, other, application.tenant_id or ""))):
            if called in keys:
                message = f"It stays in the source, and calls “{called}”. {_CALL_EFFECT}{advice}"
                report.warn(message, subject, Importance.DECISIVE)
            elif keys and _is_computed(called):
                message = f"It stays in the source, and its call of “{called}” may choose an imported process."
                report.warn(f"{message} {_CALL_EFFECT}", subject, Importance.DECISIVE)
        for name in sorted(it for it in event_names if f'name="{it}"' in xml):
            message = f"It stays in the source, and may use “{name}” too. No message or signal reaches both engines."
            report.warn(message, subject, Importance.DECISIVE)


def warn_of_history(application: Application, report: Report) -> None:
    """Count the finished instances of the imported processes, since some applications read their data from those."""
    tenant: Json = {"tenantIdIn": [application.tenant_id]} if application.tenant_id else {"withoutTenantId": True}
    keys = sorted({it["key"] for it in application.processes.values()})
    filters = ({"processDefinitionKey": key, "finished": True, **tenant} for key in keys)
    counts = application.source.map(lambda it: application.source.read("history/process-instance/count", it), filters)
    found = sorted(zip((it["count"] for it in counts), keys, strict=True), key=lambda it: -it[0])
    report.finished_count = sum(count for count, _ in found)
    message = (
        f"Finished instances stay in the source with their variables, {report.finished_count:,} in all. "
        "An application that reads them from the history will not find them in the cluster."
    )
    for count, key in found:
        if count:
            report.warn(message, f"{key} ({count:,})", Importance.DECISIVE)


def _list_running_others(application: Application) -> list[Json]:
    """Return the versions that stay, if they have active instances, or are the latest and can be started."""
    others = sorted(application.other_processes.values(), key=lambda it: it["version"])
    latest = {(it["tenantId"], it["key"]): it["id"] for it in others}
    used = set(application.list_used()) if others else set()
    running = []
    for it in others:
        can_start = latest[it["tenantId"], it["key"]] == it["id"] and not it["suspended"]
        if can_start or (it["id"] in used and _has_active_instances(application, it["id"])):
            running.append(it)
    return running


def _has_active_instances(application: Application, definition_id: str) -> bool:
    """An earlier import has left the originals of its instances suspended."""
    found = application.source.read("process-instance/count", processDefinitionId=definition_id, active=True)
    return bool(found["count"])


def _list_called(xml: str, caller: Json, tenant_id: str) -> Iterator[str]:
    """Yield what a process's call activities name, if they may look for it in this tenant."""
    try:
        # The source has parsed this file before, and Python's parser loads no external entities.
        root = ET.fromstring(xml)  # noqa: S314
    except ET.ParseError:
        # The source shows each file as UTF-8, whatever its encoding is.
        return
    for process in root.iterfind(_PROCESS):
        for call in process.iter(_CALL) if process.get("id") == caller["key"] else ():
            settings = {name.rpartition("}")[2]: value.strip() for name, value in call.attrib.items()}
            tenant = settings.get("calledElementTenantId") or caller["tenantId"] or ""
            if tenant == tenant_id or _is_computed(tenant):
                yield settings.get("calledElement", "")


def _is_computed(text: str) -> bool:
    return "${" in text or "#{" in text
