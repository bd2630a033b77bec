"""Chooses the version of a called process, a decision or a form.

Nothing else is kept of a deployment, so a process records in `bound` which versions came with it. Those are numbers
rather than keys, because they must be known before anything is stored: processes may call each other.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from flowplane_engine.core.flow.tokens import CannotContinue
from flowplane_engine.core.records.events import IncidentReason
from flowplane_engine.core.rejections import ElementRejected
from flowplane_engine.languages.bpmn.graph import Binding, Element, ResourceKind
from flowplane_engine.languages.bpmn.warnings import WarningCode, Warnings

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from flowplane_engine.core.records.requests import AddForm
    from flowplane_engine.core.state.state import State
    from flowplane_engine.languages.bpmn.graph import Process
    from flowplane_engine.languages.bpmn.warnings import ModelWarning
    from flowplane_engine.languages.dmn.model import Decision
    from flowplane_engine.languages.feel import Context


class _Link(NamedTuple):
    """An element with a binding. `target` is None if an expression gives the id."""

    element: Element
    kind: ResourceKind
    target: str | None
    binding: Binding


def name_target(kind: ResourceKind, model_id: str) -> str:
    """Return a key of `Process.bound`."""
    return f"{kind}:{model_id}"


# At a deployment ------------------------------------------------------------------------------------------------------


def list_targets(resource_name: str, process: Process, included: Mapping[str, object]) -> list[str]:
    """Return the names in a deployment that a process may ask for.

    Raises:
        CommandRejected: a process or decision is missing. A form may be, as in earlier releases.
    """
    links = [it for it in _list_links(process) if it.binding.tag is None]
    computed = tuple({name_target(it.kind, "") for it in links if it.target is None})
    targets = {it for it in included if it.startswith(computed)} if computed else set()
    for element, kind, target, _ in links:
        if target is not None and name_target(kind, target) in included:
            targets.add(name_target(kind, target))
        elif target is not None and kind is not ResourceKind.FORM:
            problem = f"{element.id!r} is bound to the {kind} {target!r} of the same deployment, which lacks it."
            raise ElementRejected(resource_name, element.id, f"{problem} Deploy both together.")
    return sorted(targets)


def warn_of_forms(state: State, process: Process) -> list[ModelWarning]:
    """Return a warning for each form of a deployed process that is missing, or that its binding does not find."""
    warnings = Warnings()
    for element, kind, target, binding in _list_references(process):
        if kind is not ResourceKind.FORM or not target:
            continue
        tag = None if binding is None or binding.tag is None else binding.tag.text
        if binding is None and not state.catalogue.list_keys(kind, target):
            message = f"The form {target!r} of {element.id!r} is not deployed. No form is shown until you deploy it."
            warnings.add_message(element.id, WarningCode.MISSING_MODEL, message)
        elif binding is not None and not _find_key(state, process, kind, target, tag):
            lack = "is not in this deployment" if tag is None else f"has no version with the tag {tag!r} yet"
            message = f"The form {target!r} of {element.id!r} {lack}, so its latest version is used."
            warnings.add_message(element.id, WarningCode.IGNORED_SETTING, message)
    return warnings.take()


def has_bound_calls(process: Process) -> bool:
    """Return whether an earlier release would run another version. It may show another form, as it always did."""
    return any(it.kind is not ResourceKind.FORM for it in _list_links(process))


def warn_of_missing(state: State, process: Process, included: Mapping[str, str]) -> list[ModelWarning]:
    """Warn of what a process would not find. `included` has the version tag of each name in its deployment."""
    warnings = Warnings()
    for element, kind, target, binding in _list_references(process):
        if not target:
            continue
        name, lack = name_target(kind, target), ""
        if name not in included and not state.catalogue.list_keys(kind, target):
            lack = "is neither deployed nor among these files"
        elif binding and binding.tag is None:
            lack = "" if name in included else "is not in this deployment"
        elif binding and binding.tag is not None and binding.tag.is_constant:
            tag = binding.tag.text
            if included.get(name) != tag and not _find_key(state, process, kind, target, tag):
                lack = f"has no version with the tag {tag!r}"
        if lack:
            message = f"The {kind} {target!r} of {element.id!r} {lack}."
            warnings.add_message(element.id, WarningCode.MISSING_MODEL, message)
    return warnings.take()


def _list_links(process: Process) -> Iterator[_Link]:
    return (_Link(it, kind, target, binding) for it, kind, target, binding in _list_references(process) if binding)


def _list_references(process: Process) -> Iterator[tuple[Element, ResourceKind, str | None, Binding | None]]:
    if process.root.start:
        yield process.root.start, ResourceKind.FORM, process.start_form_id, process.start_form_binding
    for it in filter(None, process.elements):
        if it.job:
            yield it, ResourceKind.FORM, it.job.form_id, it.job.form_binding
        if it.call:
            target = it.call.process_id
            yield it, ResourceKind.PROCESS, target.text if target.is_constant else None, it.call.binding
        elif it.decision:
            target = it.decision.decision_id
            yield it, ResourceKind.DECISION, target.text if target.is_constant else None, it.decision.binding


# In an instance -------------------------------------------------------------------------------------------------------


def choose_process(state: State, element: Element, process_id: str, context: Context) -> Process | None:
    """Return what a call activity starts. Raises `CannotContinue` or `EvaluationError` if it has a binding."""
    if element.call is None or (binding := element.call.binding) is None:
        return state.latest.get(process_id)
    return state.processes[_require_key(state, element, ResourceKind.PROCESS, process_id, _read_tag(binding, context))]


def choose_decision(state: State, element: Element, decision_id: str, context: Context) -> Decision | None:
    """Like `choose_process`, for a business rule task."""
    if element.decision is None or (binding := element.decision.binding) is None:
        return state.resources.latest_decisions.get(decision_id)
    key = _require_key(state, element, ResourceKind.DECISION, decision_id, _read_tag(binding, context))
    return state.resources.read_decision(key, decision_id)


def choose_form(state: State, process: Process, form_id: str, binding: Binding | None) -> AddForm | None:
    """Return the bound version, or else the latest: models of earlier releases rely on that."""
    if binding is not None:
        tag = None if binding.tag is None else binding.tag.text
        if key := _find_key(state, process, ResourceKind.FORM, form_id, tag):
            return state.resources.forms[str(key)]
    return state.resources.latest_forms.get(form_id)


def _read_tag(binding: Binding, context: Context) -> str | None:
    return None if binding.tag is None else str(binding.tag.evaluate(context, "string"))


def _require_key(state: State, element: Element, kind: ResourceKind, target: str, tag: str | None) -> int:
    if key := _find_key(state, element.process, kind, target, tag):
        return key
    lack = "is left of the deployment of this version" if tag is None else f"and the version tag {tag!r} is deployed"
    reason = IncidentReason.PROCESS_NOT_FOUND if kind is ResourceKind.PROCESS else IncidentReason.DECISION_NOT_FOUND
    raise CannotContinue(reason, f"No {kind} with the id {target!r} {lack}.")


def _find_key(state: State, process: Process, kind: ResourceKind, target: str, tag: str | None) -> int:
    keys = state.catalogue.list_keys(kind, target)
    if tag is None:
        return keys.get(process.bound.get(name_target(kind, target), 0), 0)
    for key in sorted(keys.values(), reverse=True) if tag else ():
        if tag == (
            state.processes.read_tag(key) if kind is ResourceKind.PROCESS else state.resources.tags[key][target]
        ):
            return key
    return 0
