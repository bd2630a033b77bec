"""Reads BPMN 2.0 files: each executable process becomes a graph that the core walks.

A new file is validated, and rejected with a list of all its problems. A file from the log was validated by the release
that deployed it, perhaps by other rules. It is read as far as possible, and an instance that reaches an invalid part
gets an incident.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.camunda7.allowed import SettingsCheck
from flowplane_engine.languages.bpmn.camunda7.differences import warn_of_differences
from flowplane_engine.languages.bpmn.camunda7.elements import read_settings
from flowplane_engine.languages.bpmn.camunda7.zone_warnings import warn_of_missing_zone
from flowplane_engine.languages.bpmn.graph import Process
from flowplane_engine.languages.bpmn.problems import ModelError
from flowplane_engine.languages.bpmn.reading.ad_hoc import check_joins, list_elements
from flowplane_engine.languages.bpmn.reading.checks import check_graph, check_ids, check_size
from flowplane_engine.languages.bpmn.reading.draft import Draft
from flowplane_engine.languages.bpmn.reading.elements import read_process
from flowplane_engine.languages.bpmn.reading.flows import connect_elements
from flowplane_engine.languages.bpmn.reading.ignored import check_process, check_surroundings
from flowplane_engine.languages.bpmn.reading.portability import check_portability
from flowplane_engine.languages.bpmn.reading.precomputed import complete_graph
from flowplane_engine.languages.bpmn.reading.source import Source
from flowplane_engine.languages.bpmn.warnings import ModelErrorWithWarnings

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.languages.bpmn.document import XmlElement
    from flowplane_engine.languages.bpmn.warnings import ModelWarning

__all__ = ["MAX_BYTES", "ModelError", "find_warnings", "parse_new_file", "read_processes", "restore_process"]

MAX_BYTES = 4 * 1024 * 1024


def parse_new_file(xml: bytes) -> XmlElement:
    """Return the root element of a new file. Raises `ModelError`."""
    if len(xml) > MAX_BYTES:
        raise ModelError([f"The file has {len(xml):,} bytes; at most {MAX_BYTES:,} are allowed."])
    try:
        return document.parse_xml(xml)
    except document.DocumentError as error:
        raise ModelError([str(error)]) from None


def read_processes(root: XmlElement, xml: bytes, *, is_camunda7: bool = False) -> list[Process]:
    """Return all executable processes of a new file, without key and version.

    Raises:
        ModelError: The file cannot be deployed.
    """
    if root.tag != f"{document.BPMN}definitions":
        raise ModelError([f"The file is neither BPMN 2.0 nor DMN: its root element is {root.tag!r}."])
    source = Source(root, is_new=True, is_camunda7=is_camunda7)
    executable = _find_executable(source.processes)
    if not executable:
        way_out = " Mark one, or leave the file out." if is_camunda7 else ""
        source.problems.add_message(f"The file has no executable process: none is marked with isExecutable.{way_out}")
    check_size(source, executable)
    check_ids(source, executable)
    drafts = [_read_with_warnings(source, node, xml) for node in executable]
    for draft in drafts:
        check_graph(draft)
        check_joins(draft)
    warnings: list[ModelWarning] = []
    if is_camunda7:
        warnings = [warning for draft in drafts for warning in draft.process.warnings]
        for definition in document.children(root, "message", "signal", "error", "escalation"):
            SettingsCheck(source, definition).run()
    try:
        source.problems.check()
    except ModelError as error:
        raise ModelErrorWithWarnings(error, warnings) from None
    check_surroundings(source, executable)
    drafts[-1].process.warnings += source.warnings.take()
    return [draft.process for draft in drafts]


def find_warnings(xml: bytes, process_id: str, is_camunda7: bool = False) -> list[ModelWarning]:
    """Return the warnings about a process that was deployed before, also by an earlier release, and about its file."""
    source = Source(document.parse_xml(xml), is_new=False, is_camunda7=is_camunda7)
    node = next(it for it in source.processes if document.attribute(it, "id") == process_id)
    own = _read_with_warnings(source, node, xml).process.warnings
    check_surroundings(source, _find_executable(source.processes))
    return own + source.warnings.take()


def restore_process(
    xml: bytes,
    process_id: str,
    element_ids: Sequence[str],
    key: int,
    version: int,
    *,
    is_camunda7: bool = False,
    has_job_priorities: bool = False,
) -> Process:
    """Return a process that was deployed before. `element_ids` gives each element the index that the log knows.

    Raises:
        LookupError: The file has no such process.
    """
    source = Source(document.parse_xml(xml), is_new=False, is_camunda7=is_camunda7)
    source.reads_job_priorities = has_job_priorities
    for process_xml in source.processes:
        if document.attribute(process_xml, "id") == process_id:
            process = Process(process_id, key, version, xml, element_ids=list(element_ids))
            return _read(source, process_xml, process).process
    raise LookupError(f"there is no process {process_id!r} in its file")


def _read_with_warnings(source: Source, node: XmlElement, xml: bytes) -> Draft:
    draft = _read(source, node, Process(document.attribute(node, "id"), 0, 0, xml))
    if source.is_camunda7:
        SettingsCheck(source, node).run()
        warn_of_differences(draft)
        warn_of_missing_zone(draft)
    else:
        check_process(source.warnings, node)
        check_portability(draft)
    draft.process.recent_feature = source.recent_feature
    draft.process.newest_feature = source.newest_feature
    draft.process.latest_feature = source.latest_feature
    draft.process.warnings = source.warnings.take()
    return draft


def _read(source: Source, xml: XmlElement, process: Process) -> Draft:
    draft = Draft(source, process, xml)
    source.juel_by_id.clear()
    read_process(draft)
    connect_elements(draft)
    if source.is_camunda7:
        read_settings(draft)
    complete_graph(draft)
    list_elements(draft)
    return draft


def _find_executable(processes: list[XmlElement]) -> list[XmlElement]:
    """Return the processes that are marked as executable; if none has a mark, all of them."""
    if any(document.attribute(xml, "isExecutable") for xml in processes):
        return [xml for xml in processes if document.flag(xml, "isExecutable")]
    return processes
