"""Reads jobs, user tasks, scripts, decisions, calls and loops from the extension elements of activities."""

from __future__ import annotations

import re
from itertools import chain
from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.assignments import HEADER_PREFIX, find_problem
from flowplane_engine.languages.bpmn.graph import Behavior, Call, DecisionCall, Job, Loop, Mapping
from flowplane_engine.languages.bpmn.reading.bindings import read_binding, read_form_binding
from flowplane_engine.languages.bpmn.reading.source import NULL
from flowplane_engine.languages.bpmn.warnings import WarningCode
from flowplane_engine.languages.feel import Expression

if TYPE_CHECKING:
    from collections.abc import Iterable

    from flowplane_engine.languages.bpmn.document import XmlElement
    from flowplane_engine.languages.bpmn.graph import Element, Process
    from flowplane_engine.languages.bpmn.reading.source import Source

DEFAULT_RETRIES = "3"
JOB_PRIORITIES = range(-(2**31), 2**31)
MAX_TARGET_PARTS = 100
# This holds for calls, messages and late assignments. A start may have a longer one, as release 1.6.0 allowed.
MAX_BUSINESS_ID_LENGTH = 256
USER_TASK_TYPE = "io.camunda.zeebe:userTask"
# These are meant for a task interface, so ordinary user task workers do not receive them.
NATIVE_USER_TASK_TYPE = "io.camunda.zeebe:nativeUserTask"
TASK_TYPES = frozenset({NATIVE_USER_TASK_TYPE, USER_TASK_TYPE})
FORM_KEY_HEADER = "io.camunda.zeebe:formKey"
EXTERNAL_FORM_HEADER = "io.camunda.zeebe:externalReference"
_USER_TASK_HEADERS = {
    "assignmentDefinition": ("assignee", "candidateGroups", "candidateUsers"),
    "taskSchedule": ("dueDate", "followUpDate"),
    "formDefinition": ("formKey",),
}
_NATIVE_USER_TASK_HEADERS = _USER_TASK_HEADERS | {
    "formDefinition": ("formKey", "externalReference"),
    "priorityDefinition": ("priority",),
}
_LISTS = {"candidateGroups", "candidateUsers"}
_VARIABLE = re.compile(r"=\s*(?!(?:null|true|false)\b)(?P<name>[^\W\d]\w*)(?:\.\w+)*")


def read_mappings(source: Source, xml: XmlElement, direction: str) -> list[Mapping]:
    """Return the input or output mappings of an element."""
    mappings = []
    for mapping in document.extensions(xml, "ioMapping", direction):
        target = document.attribute(mapping, "target")
        path = tuple(target.split("."))
        if "" in path:
            source.problems.add(xml, f"has an {direction} mapping to {target!r}, which is not a variable name")
        elif len(path) > MAX_TARGET_PARTS:
            source.problems.add(xml, f"has an {direction} mapping to a path of over {MAX_TARGET_PARTS} names")
        text = mapping.get("source")
        value = source.read_value(xml, f"an {direction} mapping to {target!r}", text) if text else NULL
        mappings.append(Mapping(path, value))
    return mappings


def read_job_task(source: Source, xml: XmlElement, element: Element) -> None:
    """Configure an element as a job of the type that its extension specifies."""
    if document.extension(xml, "calledDecision") is not None:
        source.problems.add(xml, "calls a decision, which only a business rule task can")
        return
    element.behavior = Behavior.JOB
    element.job = read_task_definition(source, xml)


def read_task_definition(source: Source, xml: XmlElement) -> Job:
    """Return the job that an element's extension specifies."""
    definition = document.extension(xml, "taskDefinition")
    job_type = "" if definition is None else document.attribute(definition, "type")
    if not job_type:
        source.problems.add(xml, "has no job type")
    job = _read_job(source, xml, source.read_value(xml, "a job type", job_type))
    if source.reads_job_priorities:
        job.priority = _read_priority(source, xml)
    return job


def _read_priority(source: Source, xml: XmlElement) -> Expression | None:
    """Return the priority of an element's jobs. Its process has the default."""
    for owner in (xml, *xml.iterancestors("{*}process")):
        definition = document.extension(owner, "jobPriorityDefinition")
        if definition is None or not (text := document.attribute(definition, "priority")):
            continue
        is_number = re.fullmatch("[+-]?[0-9]{1,10}", text) and int(text) in JOB_PRIORITIES
        if is_number or (text[0] == "=" and not Expression(text).error):
            return source.read_value(owner, "a job priority", text)
        # Releases before 1.8.0 accept such a file, so it must still deploy.
        warning = f"has the job priority {text[:100]!r}, which is ignored: use a 32-bit whole number, or valid FEEL"
        source.warnings.add(owner, WarningCode.IGNORED_SETTING, warning)
    return None


def read_business_rule_task(source: Source, xml: XmlElement, element: Element) -> None:
    """Configure a business rule task to evaluate a decision, or as a job."""
    called = document.extension(xml, "calledDecision")
    if called is None:
        read_job_task(source, xml, element)
        return
    decision_id, name = document.attribute(called, "decisionId"), document.attribute(called, "resultVariable")
    if not decision_id or not name:
        source.problems.add(xml, "needs a decision id and a result variable")
    binding = read_binding(source, xml, called)
    element.behavior = Behavior.DECIDE
    element.decision = DecisionCall(source.read_value(xml, "a decision id", decision_id), name, binding)


def read_user_task(source: Source, xml: XmlElement, element: Element) -> None:
    """Configure an element as a user task: a job with the assignment in its headers."""
    is_native = document.extension(xml, "userTask") is not None
    element.job = _read_job(source, xml, Expression(NATIVE_USER_TASK_TYPE if is_native else USER_TASK_TYPE))
    element.job.name, element.job.form_id = document.attribute(xml, "name"), read_form_id(xml)
    element.job.description = document.read_documentation(xml)
    element.job.form_binding = read_form_binding(source, xml)
    for extension_name, names in (_NATIVE_USER_TASK_HEADERS if is_native else _USER_TASK_HEADERS).items():
        extension = document.extension(xml, extension_name)
        for name in names if extension is not None else ():
            text = document.attribute(extension, name)
            if name in _LISTS and text and not text.startswith("="):
                text = "=" + msgspec.json.encode([item.strip() for item in text.split(",")]).decode()
            if text:
                value = source.read_value(xml, f"a value for {name}", text)
                element.job.computed_headers[HEADER_PREFIX + name] = value
                if is_native and value.is_constant and (problem := find_problem({HEADER_PREFIX + name: text})):
                    source.problems.add(xml, f"is not valid: its {problem}")


def read_form_id(xml: XmlElement) -> str:
    """Return the id of the form that a user task or a start event links, or ""."""
    form = document.extension(xml, "formDefinition")
    return "" if form is None else document.attribute(form, "formId")


def _read_job(source: Source, xml: XmlElement, job_type: Expression) -> Job:
    retries = read_retries(source, xml, document.extension(xml, "taskDefinition"))
    return Job(job_type, retries, encode_headers(document.extensions(xml, "taskHeaders", "header")))


def read_retries(source: Source, xml: XmlElement, definition: XmlElement | None) -> Expression:
    """Return the retries of an element's task definition or listener."""
    text = "" if definition is None else document.attribute(definition, "retries")
    retries = source.read_value(xml, "a number of retries", text or DEFAULT_RETRIES)
    if retries.is_constant and not re.fullmatch(r"\d{1,9}", retries.text):
        source.problems.add(xml, f"has {retries.text!r} retries, which is not a whole number")
    return retries


def encode_headers(headers: Iterable[XmlElement]) -> bytes:
    """Return task headers as JSON."""
    return msgspec.json.encode({it.get("key", ""): it.get("value", "") for it in headers})


def read_script_task(source: Source, xml: XmlElement, element: Element) -> None:
    """Configure a script task as a job, or as a mapping of its own expression."""
    script = document.extension(xml, "script")
    if script is None:
        read_job_task(source, xml, element)
        return
    name, expression = document.attribute(script, "resultVariable"), document.attribute(script, "expression")
    if not name or not expression:
        source.problems.add(xml, "needs an expression and a result variable for its script")
    result = Mapping((name,), source.read_expression(xml, "a script", expression or "null"))
    # As with the result of a job: once there are output mappings, only what they name leaves the task.
    if element.outputs:
        element.inputs.append(result)
    else:
        element.outputs.append(result)
        element.script = result.source


def read_call(source: Source, xml: XmlElement, element: Element) -> None:
    """Configure an element to call another process."""
    called = document.extension(xml, "calledElement")
    process_id = "" if called is None else document.attribute(called, "processId")
    if not process_id:
        source.problems.add(xml, "does not specify which process it calls")
    binding = None if called is None else read_binding(source, xml, called)
    returns_all = called is None or document.flag(called, "propagateAllChildVariables", default=True)
    passes_all = called is None or document.flag(called, "propagateAllParentVariables", default=True)
    element.call = Call(source.read_value(xml, "a process id", process_id), returns_all, passes_all, binding)
    if called is not None and "businessId" in called.attrib:
        element.call.business_id = _read_business_id(source, xml, document.attribute(called, "businessId"))


def _read_business_id(source: Source, xml: XmlElement, text: str) -> Expression:
    if not source.is_new:
        # Releases before 1.10.0 have deployed any text here, and their versions must still load.
        return Expression(text)
    if not text.startswith("=") and len(text) > MAX_BUSINESS_ID_LENGTH:
        source.problems.add(xml, f"has a business id of more than {MAX_BUSINESS_ID_LENGTH} characters")
    return source.read_value(xml, "a business id", text)


def read_loop(source: Source, xml: XmlElement, characteristics: XmlElement) -> Loop:
    """Return how a multi-instance activity repeats."""
    details = document.extension(characteristics, "loopCharacteristics")
    texts = {"inputCollection": "", "inputElement": "", "outputCollection": "", "outputElement": ""}
    if details is not None:
        texts = {name: document.attribute(details, name) for name in texts}
    if not texts["inputCollection"]:
        source.problems.add(xml, "repeats, but has no input collection")
    if texts["outputCollection"] and not texts["outputElement"]:
        source.problems.add(xml, "has an output collection, but no output element")
    items = source.read_expression(xml, "an input collection", texts["inputCollection"] or "null")
    result = source.read_expression(xml, "an output element", texts["outputElement"] or "null")
    condition = document.child(characteristics, "completionCondition")
    return Loop(
        items=items,
        is_sequential=document.flag(characteristics, "isSequential"),
        item_name=texts["inputElement"],
        results_name=texts["outputCollection"],
        result=result,
        own_result_name=find_result_variable(result) if texts["outputCollection"] else "",
        completion_condition=None
        if condition is None or not document.text(condition)
        else source.read_expression(xml, "a completion condition", document.text(condition)),
        shows_results=bool(texts["outputCollection"]) and _may_read(xml, texts["outputCollection"]),
    )


def find_result_variable(result: Expression) -> str:
    """Return the variable that an output element reads, or "" if it is more than a variable or a property of one."""
    variable = _VARIABLE.fullmatch(result.text)
    return variable["name"] if variable else ""


def may_process_read(process: Process, name: str) -> bool:
    """Return whether an expression or a decision in a process's file may read a variable."""
    if name not in process.may_read:
        process.may_read[name] = _may_read(document.parse_xml(process.xml), name)
    return process.may_read[name]


def _may_read(xml: XmlElement, name: str) -> bool:
    """Return whether a name appears in any expression within an element. A decision may read any name."""
    if next(xml.iter(f"{document.ZEEBE}calledDecision"), None) is not None:
        return True
    attributes = (text for descendant in xml.iter() for text in descendant.values() if text.lstrip().startswith("="))
    kinds = "condition", "conditionExpression", "completionCondition", "timeDate", "timeDuration", "timeCycle"
    contents = map(document.text, document.descendants(xml, *kinds))
    word = re.compile(rf"(?<!\w)(?<![^.]\.){re.escape(name)}(?!\w)")
    return any(word.search(text) for text in chain(attributes, contents))
