"""Warns of the elements to which a row of `difference_table` applies."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.camunda7.difference_table import (
    Compensation,
    Events,
    Execution,
    ParallelPaths,
    Variables,
)
from flowplane_engine.languages.bpmn.camunda7.expression_differences import (
    describe_expressions,
    describe_stored_values,
    list_variable_calls,
    reads_clock,
)
from flowplane_engine.languages.bpmn.camunda7.parallel_paths import PathCheck
from flowplane_engine.languages.bpmn.cron import has_ambiguous_weekday
from flowplane_engine.languages.bpmn.form_settings import computes_form
from flowplane_engine.languages.bpmn.graph import Behavior, EventType, TimerKind
from flowplane_engine.languages.bpmn.problems import shorten
from flowplane_engine.languages.bpmn.reading.activities import NATIVE_USER_TASK_TYPE
from flowplane_engine.languages.bpmn.warnings import WarningCode
from flowplane_engine.languages.juel import JuelExpression

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.languages.bpmn.camunda7.difference_table import Finding
    from flowplane_engine.languages.bpmn.document import XmlElement
    from flowplane_engine.languages.bpmn.graph import Element, Process
    from flowplane_engine.languages.bpmn.reading.draft import Draft

_THROWN_TYPES: Final = (EventType.ERROR, EventType.ESCALATION)
# Codes such as `payment.Declined` are common too, so the name must also end as an exception's does.
_JAVA_EXCEPTION: Final = re.compile(r"(?:[a-z]\w*\.)+[A-Z][\w$]*(?:Exception|Error|Fault)|java\.lang\.\w+")
# A count with a start, or an end.
_CYCLE_WITH_LAST_DATE: Final = re.compile(r"R\d+/\d{4}-|R\d*/P[^/]+/\d{4}-")
_TOO_LARGE: Final = "has too many parallel paths to check them all: read the manual's differences from Camunda 7"


def warn_of_differences(draft: Draft) -> None:
    """Check the complete graph of a process."""
    paths = PathCheck(draft)
    if not paths.is_complete:
        draft.source.warnings.add(draft.xml, WarningCode.RUNS_DIFFERENTLY, _TOO_LARGE)
    for xml, findings in (*_check_elements(draft, paths), *_check_flows(draft, paths)):
        for code, text in findings:
            draft.source.warnings.add(xml, code, text)


def _check_elements(draft: Draft, paths: PathCheck) -> Iterator[tuple[XmlElement, list[Finding]]]:
    with_handlers_inside = set()
    for activity in draft.process.compensated.values():
        scope = activity.scope
        while scope is not None and scope.scope is not None:
            with_handlers_inside.add(scope)
            scope = scope.scope
    unguarded = _index_unguarded_handlers(draft.process)
    for element, xml in draft.origins.items():
        expressions = draft.source.juel_by_id.get(element.id, [])
        findings = list(paths.findings.get(element, ()))
        if settings := (element.body or element).camunda7:
            if not settings.is_scope and paths.is_parallel(element, element.scope):
                findings += _describe_path_variables(expressions)
            findings += describe_stored_values(settings, expressions)
        findings += _describe_scope(element)
        findings += _describe_loop(element, expressions)
        findings += _describe_event(element)
        findings += _describe_local_inputs(element)
        findings += _describe_bindings(element)
        findings += _describe_throw(element, unguarded)
        findings += describe_expressions(expressions)
        if element.job is not None and computes_form(element.job):
            findings.append(Execution.COMPUTED_FORM.describe())
        if element in with_handlers_inside:
            findings += _describe_compensation(element)
        yield xml, findings


def _check_flows(draft: Draft, paths: PathCheck) -> Iterator[tuple[XmlElement, list[Finding]]]:
    for xml in document.descendants(draft.xml, "sequenceFlow"):
        if flow := draft.process.flows.get(document.attribute(xml, "id")):
            expressions = draft.source.juel_by_id.get(flow.id, [])
            findings = list(describe_expressions(expressions))
            # A fork evaluates its conditions before its paths exist.
            is_at_fork = not paths.is_parallel(flow.source, flow.source.scope)
            if paths.is_parallel(flow, flow.source.scope):
                on_path = [it for it in expressions if not (is_at_fork and it is flow.condition)]
                findings += _describe_path_variables(on_path)
            yield xml, findings


def _describe_path_variables(expressions: list[JuelExpression]) -> Iterator[Finding]:
    for call in list_variable_calls(expressions):
        if call.is_local:
            yield ParallelPaths.LOCAL_VARIABLES.describe(name=call.label)


def _describe_scope(element: Element) -> Iterator[Finding]:
    activity = element.body or element
    interrupting = [it for it in activity.catches if it.behavior is Behavior.SCOPE and it.is_interrupting]
    has_end_listeners = activity.scope and activity.camunda7 and "end" in activity.camunda7.listeners
    if has_end_listeners and any(it.condition for it in interrupting):
        yield Execution.END_AT_START.describe()
    if interrupting and activity is element:
        for event in element.catches:
            if event.behavior is not Behavior.SCOPE and event.event and event.event.type not in _THROWN_TYPES:
                yield Execution.KEPT_BOUNDARY_EVENT.describe(event=event.label)


def _describe_loop(element: Element, expressions: list[JuelExpression]) -> Iterator[Finding]:
    if element.loop is None or element.body is None or not element.loop.is_sequential:
        return
    if element.loop.item_name:
        yield Variables.COLLECTION_READ_ONCE.describe()
    if element.body.job is not None and element.body.job.type.text == NATIVE_USER_TASK_TYPE:
        for call in list_variable_calls(expressions):
            if call.is_local and call.writes:
                yield Variables.ITEM_VARIABLES.describe(name=call.label)


def _describe_event(element: Element) -> Iterator[Finding]:
    event = element.event
    # An event subprocess has the event of its start, which gets the warning.
    if event is None or element.behavior in (Behavior.SCOPE, Behavior.THROW):
        return
    if event.condition is not None:
        condition = event.condition.expression
        if not element.is_interrupting or (isinstance(condition, JuelExpression) and reads_clock(condition)):
            yield Events.REPEATED_CONDITION.describe()
    if event.type is EventType.ERROR and _JAVA_EXCEPTION.fullmatch(shorten(event.name.text, 300)):
        yield Execution.JAVA_EXCEPTION.describe(code=repr(event.name.text))
    if event.type is EventType.TIMER and event.timer.is_constant:
        if has_ambiguous_weekday(event.timer.text):
            yield Events.CRON_FIELDS.describe()
        is_inner_cycle = event.timer_kind is TimerKind.CYCLE and element not in element.process.start_events
        if is_inner_cycle and _CYCLE_WITH_LAST_DATE.match(event.timer.text):
            yield Events.PASSED_CYCLE.describe()


def _describe_local_inputs(element: Element) -> Iterator[Finding]:
    settings = (element.body or element).camunda7
    if settings is None or not settings.passed:
        return
    local = {name for name, _ in settings.inputs}
    if element.loop is not None:
        local |= {"loopCounter", element.loop.item_name}
    for source, _, is_local in settings.passed:
        if is_local and isinstance(source, JuelExpression):
            names = source.names.union(it.name for it in list_variable_calls([source]) if not it.is_local)
            if outer := names - local:
                yield Variables.LOCAL_INPUT.describe(name=repr(shorten(min(outer))))


def _describe_bindings(element: Element) -> Iterator[Finding]:
    called = element.call or element.decision
    binding = called.binding if called else None
    if element.job:
        binding = element.job.form_binding
    elif element is element.process.root.start:
        binding = element.process.start_form_binding
    if binding and binding.is_by_number:
        yield Execution.VERSION_NUMBER.describe()


def _index_unguarded_handlers(process: Process) -> dict[tuple[Element, str], Element]:
    """Return a handler whose worker can throw an uncaught error, for each scope and `activityRef` that would run one.

    A worker may throw any code, so only an event that catches all errors guards a handler. Camunda 7 continues after an
    uncaught error in a handler that is a subprocess or a call.
    """
    found: dict[tuple[Element, str], Element] = {}
    for activity in process.compensated.values():
        handler = activity.compensation_handler
        if not handler or not handler.job or handler.job.type.text == NATIVE_USER_TASK_TYPE or _is_guarded(handler):
            continue
        inner = activity
        while inner.scope is not None:
            found.setdefault((inner.scope, ""), handler)
            # The name of a subprocess with a handler of its own stands only for that handler.
            if inner is activity or inner.compensation_handler is None:
                found.setdefault((inner.scope, inner.id), handler)
            inner = inner.scope
    return found


def _is_guarded(handler: Element) -> bool:
    inner = handler
    while inner.scope is not None:
        # An event subprocess does not catch its own errors.
        events = (it.event for it in inner.scope.catches if it is not inner)
        if any(event and event.type is EventType.ERROR and not event.name.text for event in events):
            return True
        inner = inner.scope
    return False


def _describe_throw(element: Element, unguarded: dict[tuple[Element, str], Element]) -> Iterator[Finding]:
    if element.behavior is not Behavior.THROW or not element.event or element.event.type is not EventType.COMPENSATION:
        return
    scope = element.scope
    while scope is not None:
        if handler := unguarded.get((scope, element.event.name.text)):
            yield Compensation.UNCAUGHT_ERROR.describe(handler=handler.label)
            return
        # An event in an event subprocess also compensates the scope around that.
        scope = scope.scope if scope.event else None


def _describe_compensation(subprocess: Element) -> Iterator[Finding]:
    """These are defects of Camunda 7, which would undo one thing twice, repeat work, or never end."""
    handler = subprocess.compensation_handler
    if subprocess.loop is not None:
        yield Compensation.OWN_ITEM.describe()
    if handler is not None and handler.behavior is Behavior.SCOPE:
        yield Compensation.BOTH_HANDLERS.describe(handler=handler.label)
    activity = subprocess.body or subprocess
    if any(it.event and it.event.type in _THROWN_TYPES for it in (*subprocess.catches, *activity.catches)):
        yield Compensation.CAUGHT_ERROR.describe()
    if activity.camunda7 and (activity.camunda7.outputs or "end" in activity.camunda7.listeners):
        yield Compensation.DROPPED_SUBPROCESS.describe()
