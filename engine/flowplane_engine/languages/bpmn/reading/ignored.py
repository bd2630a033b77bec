"""Finds the parts of a BPMN file that have no effect here, although their author expects one."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.agent_providers import AGENT_TYPES
from flowplane_engine.languages.bpmn.agent_settings import list_unsupported_by_agent
from flowplane_engine.languages.bpmn.http_settings import REST_TYPE, WEBHOOK_TYPE, list_unsupported
from flowplane_engine.languages.bpmn.missing_values import list_missing_values, list_passed_secrets
from flowplane_engine.languages.bpmn.problems import name_kind, shorten
from flowplane_engine.languages.bpmn.reading.elements import ACTIVITIES, BEHAVIORS
from flowplane_engine.languages.bpmn.reading.events import COMPENSATION, THROWING, event_kind
from flowplane_engine.languages.bpmn.warnings import WarningCode

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

    from flowplane_engine.languages.bpmn.document import XmlElement
    from flowplane_engine.languages.bpmn.reading.source import Source
    from flowplane_engine.languages.bpmn.warnings import Warnings

_CONNECTOR_PREFIXES: Final = ("io.camunda:", "io.camunda.agenticai:")
BUILT_IN_CONNECTORS: Final = (REST_TYPE, WEBHOOK_TYPE, *AGENT_TYPES)

_OWNERS: Final = {*BEHAVIORS, "sequenceFlow"}
_JOBS: Final = {"serviceTask", "sendTask", "businessRuleTask", "scriptTask", "adHocSubProcess", *THROWING}
# Each extension that the reader knows: its attributes, and the elements in which it has an effect (none: in all).
_EXTENSIONS: Final[dict[str, tuple[str, Collection[str]]]] = {
    "adHoc": ("activeElementsCollection outputCollection outputElement", {"adHocSubProcess"}),
    # It only marks the element as an agent, which its job type says too.
    "agentDefinition": ("agentType", {"adHocSubProcess"}),
    "assignmentDefinition": ("assignee candidateGroups candidateUsers", {"userTask"}),
    "calledDecision": ("decisionId resultVariable bindingType versionTag", {"businessRuleTask"}),
    "calledElement": (
        "processId propagateAllChildVariables propagateAllParentVariables bindingType versionTag businessId",
        {"callActivity"},
    ),
    "conditionalFilter": ("variableNames variableEvents", {"conditionalEventDefinition"}),
    "executionListener": ("eventType type retries", {"executionListeners"}),
    "executionListeners": ("", {"process", *BEHAVIORS}),
    "formDefinition": ("formKey formId externalReference bindingType versionTag", {"userTask", "startEvent"}),
    "header": ("id key value", {"taskHeaders"}),
    "input": ("source target", {"ioMapping"}),
    "ioMapping": ("", BEHAVIORS),
    "jobPriorityDefinition": ("priority", {"process", *_JOBS}),
    "linkedResources": ("", ()),
    "loopCharacteristics": (
        "inputCollection inputElement outputCollection outputElement",
        {"multiInstanceLoopCharacteristics"},
    ),
    "output": ("source target", {"ioMapping"}),
    "priorityDefinition": ("priority", {"userTask"}),
    "properties": ("", ()),
    "property": ("name value", ()),
    "script": ("expression resultVariable", {"scriptTask"}),
    "subscription": ("correlationKey", {"message"}),
    "taskDefinition": ("type retries", {"userTask", *_JOBS}),
    "taskHeaders": ("", {"userTask", "executionListener", "taskListener", *_JOBS}),
    "taskListener": ("eventType type retries", {"taskListeners"}),
    "taskListeners": ("", {"userTask"}),
    "taskSchedule": ("dueDate followUpDate", {"userTask"}),
    "userTask": ("", {"userTask"}),
    "userTaskForm": ("id", {"process"}),
    "versionTag": ("value", {"process"}),
}
# These concern another product's history, transactions or modeller, and never change an instance's path.
_HARMLESS: Final = {
    *("historyTimeToLive", "historyLevel", "isStartableInTasklist", "versionTag", "diagramRelationId", "properties"),
    *("async", "asyncBefore", "asyncAfter", "asyncLeave", "exclusive", "formFieldValidation"),
}
# Parts of the standard, with what is used in their place.
_STANDARD: Final = {
    **dict.fromkeys(("performer", "humanPerformer", "potentialOwner"), "zeebe:assignmentDefinition"),
    **dict.fromkeys(("assignment", "transformation"), "zeebe:ioMapping"),
    **dict.fromkeys(
        ("loopCardinality", "loopDataInputRef", "loopDataOutputRef", "inputDataItem", "outputDataItem"),
        "zeebe:loopCharacteristics",
    ),
    "complexBehaviorDefinition": "a completion condition",
    "correlationSubscription": "zeebe:subscription",
    "rendering": "zeebe:formDefinition",
    "script": "zeebe:script",
}


def needs_connector_worker(job_type: str) -> bool:
    """Return whether a job type is that of one of Camunda's connectors which the engine lacks."""
    return job_type.startswith(_CONNECTOR_PREFIXES) and job_type not in BUILT_IN_CONNECTORS


def check_process(warnings: Warnings, process: XmlElement) -> None:
    """Warn about the settings of a process and of its elements."""
    for owner in (process, *document.descendants(process, *_OWNERS)):
        _check_connectors(warnings, owner)
        _check_settings(warnings, owner)
        for text in _list_overruled(owner):
            warnings.add(owner, WarningCode.IGNORED_SETTING, text)
    for call, text in list_passed_secrets(process):
        warnings.add(call, WarningCode.MISSING_VALUE, text)


def check_surroundings(source: Source, executable: list[XmlElement]) -> None:
    """Warn about what a file has beside its executable processes."""
    deployed = set(executable)
    for xml in source.definitions.values():
        if document.kind(xml) != "process":
            if not source.is_camunda7:
                _check_settings(source.warnings, xml)
        elif xml not in deployed and next(document.children(xml, *BEHAVIORS), None) is not None:
            source.warnings.add(xml, WarningCode.NOT_EXECUTABLE, "is not marked as executable, so it is not deployed")


def _check_connectors(warnings: Warnings, owner: XmlElement) -> None:
    for definition in document.extensions(owner, "taskDefinition"):
        job_type = document.attribute(definition, "type")
        if needs_connector_worker(job_type):
            text = (
                f"uses the connector {shorten(job_type)!r}, which is not built in: run a worker for this job type. "
                "It gets {{secrets.NAME}} as text, and must fill in its own secrets"
            )
            warnings.add(owner, WarningCode.NEEDS_WORKER, text)
    inbound = document.read_properties(owner).get("inbound.type")
    if inbound and inbound not in BUILT_IN_CONNECTORS:
        instead = "publish the message" if _has_message(owner) else "start the instance"
        text = (
            f"uses the inbound connector {shorten(inbound)!r}, which is not built in: "
            f"run its own runtime, or {instead} from your application"
        )
        warnings.add(owner, WarningCode.NEEDS_RUNTIME, text)
    for text in (*list_unsupported(owner), *list_unsupported_by_agent(owner)):
        warnings.add(owner, WarningCode.CONNECTOR_SETTING, text)


def _has_listeners(owner: XmlElement) -> bool:
    return document.extension(owner, "executionListeners", "executionListener") is not None


def _list_overruled(owner: XmlElement) -> Iterator[str]:
    """Describe settings that are in their right place, but have no effect on such an element."""
    kind, form = document.kind(owner), document.extension(owner, "formDefinition")
    if document.read_properties(owner).get("publicAccess") == "true":
        yield "has a public form, but no public page is served: start instances from your own application"
    if kind == "startEvent" and form is not None and document.attribute(form, "formKey"):
        yield "has an embedded form, which is not served: deploy the form as a file, and link it"
    if kind == "userTask" and document.extension(owner, "userTask") is None:
        has_reference = form is not None and document.attribute(form, "externalReference")
        if has_reference or document.extension(owner, "priorityDefinition") is not None:
            yield "has a priority or an external form, which is ignored without zeebe:userTask"
    if (kind, event_kind(owner)) == ("boundaryEvent", COMPENSATION) and _has_listeners(owner):
        yield "has listeners, which are ignored: put them on the compensation handler"
    if kind not in ACTIVITIES and document.child(owner, "multiInstanceLoopCharacteristics") is not None:
        yield "is marked as multi-instance, which is ignored: only activities repeat"
    if any(document.attribute(it, "type") for it in document.extensions(owner, "taskDefinition")):
        instead = {"scriptTask": "script", "businessRuleTask": "calledDecision"}.get(kind)
        has_other_work = instead is not None and document.extension(owner, instead) is not None
        if has_other_work or kind == "userTask" or (kind in THROWING and event_kind(owner) != "message"):
            yield "has a job type, which is ignored: it creates no job of that type"
    for timer in document.children(owner, "timerEventDefinition"):
        if sum(bool(document.text(it)) for it in document.children(timer, "timeDate", "timeDuration", "timeCycle")) > 1:
            yield "has several times, and all but the first are ignored"


def _check_settings(warnings: Warnings, owner: XmlElement) -> None:
    foreign: dict[str, dict[str, None]] = {}
    waiting = [(owner, "")]
    for xml, parent in waiting:
        namespace, name = _split(xml.tag)
        if xml.tag.startswith(document.ZEEBE):
            if not _check_extension(warnings, owner, xml, parent):
                continue
        elif not document.kind(xml):
            if namespace in document.OTHER_PRODUCTS and name not in _HARMLESS and not _is_empty(xml):
                foreign.setdefault(namespace, {})[name] = None
            continue
        elif name in _STANDARD and not _is_empty(xml):
            text = f"has BPMN's {name_kind(name)}, which is ignored: use {_STANDARD[name]}"
            warnings.add(owner, WarningCode.IGNORED_SETTING, text)
        for key, value in xml.items():
            namespace, setting = _split(key)
            if not value.strip() or setting.startswith("modelerTemplate"):
                continue
            if key.startswith(document.ZEEBE):
                _report_unknown(warnings, owner, setting)
            elif namespace in document.OTHER_PRODUCTS and setting not in _HARMLESS:
                foreign.setdefault(namespace, {})[setting] = None
        holder = parent if name == "extensionElements" else name
        waiting.extend((it, holder) for it in xml.iterchildren("{*}*") if document.kind(it) not in _OWNERS)
    for namespace, names in foreign.items():
        text = f"has settings for {document.OTHER_PRODUCTS[namespace]}, which are ignored: {', '.join(names)}"
        warnings.add(owner, WarningCode.OTHER_PRODUCT, text)
    _check_values(warnings, owner, [xml for xml, _ in waiting])


def _check_values(warnings: Warnings, owner: XmlElement, parts: list[XmlElement]) -> None:
    for text in list_missing_values(owner, parts):
        warnings.add(owner, WarningCode.MISSING_VALUE, text)


def _check_extension(warnings: Warnings, owner: XmlElement, xml: XmlElement, parent: str) -> bool:
    """Warn about an extension element, and return whether its content is read."""
    _, name = _split(xml.tag)
    if name not in _EXTENSIONS:
        _report_unknown(warnings, owner, name)
        return False
    attributes, parents = _EXTENSIONS[name]
    if name == "taskHeaders" and _has_listeners(owner):
        parents = ()
    if (parents and parent not in parents) or document.kind(xml.getparent()) not in ("", "extensionElements"):
        if not _is_empty(xml):
            warnings.add(owner, WarningCode.IGNORED_SETTING, f"has zeebe:{name}, which is ignored in this place")
        return False
    for key, value in xml.items():
        if value.strip() and not key.startswith("{") and key not in attributes.split():
            _report_unknown(warnings, owner, f"{name}/@{key}")
    return True


def _report_unknown(warnings: Warnings, owner: XmlElement, name: str) -> None:
    warnings.add(owner, WarningCode.UNKNOWN_SETTING, f"has zeebe:{shorten(name)}, which is unknown here and ignored")


def _is_empty(xml: XmlElement) -> bool:
    return not (len(xml) or document.text(xml) or any(key != "id" and key[0] != "{" for key in xml.attrib))


def _split(name: str) -> tuple[str, str]:
    namespace, _, local = name.rpartition("}")
    return namespace[1:], local


def _has_message(owner: XmlElement) -> bool:
    return any(
        document.attribute(it, "messageRef") for it in (owner, *document.children(owner, "messageEventDefinition"))
    )
