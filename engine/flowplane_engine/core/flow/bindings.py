"""Chooses the version of a called process, a decision or a form.

Nothing else is kept of a deployment, so a process records in `bound` which versions came with it. Those are numbers
rather than keys, because they must be known before anything is stored: processes may call each other.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple, TypeAlias

from flowplane_engine.core.flow.tokens import CannotContinue
from flowplane_engine.core.records.events import IncidentReason
from flowplane_engine.core.rejections import ElementRejected
from flowplane_engine.languages.bpmn.dialects import parse_version
from flowplane_engine.languages.bpmn.graph import Binding, Element, ResourceKind
from flowplane_engine.languages.bpmn.warnings import WarningCode, Warnings

if TYPE_CHECKING:
    from collections.abc import Container, Iterator, Mapping

    from flowplane_engine.core.records.requests import AddForm
    from flowplane_engine.core.state.state import State
    from flowplane_engine.languages.bpmn.graph import Process
    from flowplane_engine.languages.bpmn.warnings import ModelWarning
    from flowplane_engine.languages.dmn.model import Decision
    from flowplane_engine.languages.feel import Context, Expression

# What a binding asks for: a tag, a number, or with None the version of the same deployment.
_Choice: TypeAlias = str | int | None
_NO_FILE: Final = "none of the valid files has it: add or correct its file."


class _Link(NamedTuple):
    """An element with a binding. `target` is None if an expression gives the id."""

    element: Element
    kind: ResourceKind
    target: str | None
    binding: Binding


class Need(NamedTuple):
    """A model that another file must define. If it `is_required`, a deployment without it is refused."""

    name: str
    is_required: bool
    element_id: str
    message: str


def name_tagged(name: str, tag: str) -> str:
    """Return the name of a `Need` for a version tag."""
    return f"tagged:{tag!r}:{name}"


def name_numbered(name: str, number: int | str) -> str:
    """Return the name of one version of a model."""
    return f"numbered:{number}:{name}"


def name_target(kind: ResourceKind, model_id: str) -> str:
    """Return a key of `Process.bound`."""
    return f"{kind}:{model_id}"


# At a deployment ------------------------------------------------------------------------------------------------------


def list_targets(resource_name: str, process: Process, included: Mapping[str, object]) -> list[str]:
    """Return the names in a deployment that a process may ask for.

    Raises:
        CommandRejected: a process or decision is missing. A missing form is allowed, as in earlier releases.
    """
    links = [link for link in _list_links(process) if link.binding.selector is None]
    computed = tuple({name_target(link.kind, "") for link in links if link.target is None})
    if computed:
        targets = {name for name in included if name.startswith(computed)}
    else:
        targets = set()
    for element, kind, target, _ in links:
        if target is not None and name_target(kind, target) in included:
            targets.add(name_target(kind, target))
        elif target is not None and kind is not ResourceKind.FORM:
            problem = f"{element.label} is bound to the {kind} {target!r} of the same deployment, which lacks it."
            raise ElementRejected(resource_name, element.id, f"{problem} Deploy both together.")
    return sorted(targets)


def warn_of_forms(state: State, process: Process) -> list[ModelWarning]:
    """Return a warning for each form of a deployed process that is missing, or that its binding does not find."""
    warnings = Warnings()
    for element, kind, target, binding in _list_references(process):
        if kind is not ResourceKind.FORM or not target:
            continue
        subject = f"The form {target!r} of {element.label}"
        choice = _read_fixed_choice(binding)
        if binding is None or _is_computed(binding):
            if not state.catalogue.list_keys(kind, target):
                message = f"{subject} is not deployed. No form is shown until you deploy it."
                warnings.add_message(element.id, WarningCode.MISSING_MODEL, message)
        elif not _find_key(state, process, kind, target, choice):
            lack = f"{subject} {_describe_lack(choice)}"
            if binding.is_by_number:
                warnings.add_message(element.id, WarningCode.MISSING_MODEL, f"{lack}, so no form is shown.")
            else:
                warnings.add_message(element.id, WarningCode.IGNORED_SETTING, f"{lack}, so its latest version is used.")
    return warnings.take()


def has_bound_calls(process: Process) -> bool:
    """Return whether a process binds a call or a decision, of which an earlier release would run another version.

    Bound forms do not count: earlier releases have always accepted them, and may show another version.
    """
    return any(link.kind is not ResourceKind.FORM for link in _list_links(process))


def warn_of_missing(
    state: State, process: Process, included: Mapping[str, str], renewed: Container[str]
) -> list[ModelWarning]:
    """Warn of the models that a process would not find.

    `included` maps its deployment's names to version tags, and `renewed` has those that get a new version.
    """
    warnings = Warnings()
    for element, kind, target, binding in _list_references(process):
        if not target:
            continue
        name = name_target(kind, target)
        choice = _read_fixed_choice(binding)
        lack = ""
        if name not in included and not state.catalogue.list_keys(kind, target):
            lack = "is neither deployed nor among these files"
        elif binding and binding.selector is None:
            if name not in included:
                lack = _describe_lack(None)
        elif choice is not None and not _find_key(state, process, kind, target, choice):
            new_number = state.catalogue.next_version(kind, target) if name in renewed else None
            if choice not in (included.get(name), new_number):
                lack = _describe_lack(choice)
        if lack:
            message = f"The {kind} {target!r} of {element.label} {lack}."
            warnings.add_message(element.id, WarningCode.MISSING_MODEL, message)
    return warnings.take()


def list_needs(state: State, process: Process) -> Iterator[Need]:
    """Yield what a process calls and would not find among the deployed models."""
    for element, kind, target, binding in _list_references(process):
        if not target:
            continue
        name = name_target(kind, target)
        subject = f"The {kind} {target!r} of {element.label}"
        choice = _read_fixed_choice(binding)
        if binding and binding.selector is None:
            message = f"{subject} must be in the same deployment, but {_NO_FILE}"
            yield Need(name, kind is not ResourceKind.FORM, element.id, message)
        elif choice is None:
            if not state.catalogue.list_keys(kind, target):
                yield Need(name, False, element.id, f"{subject} is not deployed, and {_NO_FILE}")
        elif not _find_key(state, process, kind, target, choice):
            needed, way_out = _name_provider(name, choice, state.catalogue.next_version(kind, target))
            yield Need(needed, False, element.id, f"{subject} {_describe_lack(choice)}, and {way_out}")


def _name_provider(name: str, choice: str | int, next_number: int) -> tuple[str, str]:
    """Return the name that a file must define to provide a missing version, and what to say if none does."""
    if isinstance(choice, str):
        return name_tagged(name, choice), _NO_FILE
    if choice == next_number:
        return name, _NO_FILE
    # No file defines this name, so the report always shows the problem.
    way_out = f"a new version would get the number {next_number}: import the application, or change the binding."
    return name_numbered(name, choice), way_out


def _describe_lack(choice: _Choice) -> str:
    if choice is None:
        return "is not in this deployment"
    if isinstance(choice, int):
        return f"has no version {choice}"
    return f"has no version with the tag {choice!r}"


def list_called_ids(process: Process) -> list[tuple[ResourceKind, str]]:
    """Return the models that a process names without an expression."""
    return [(kind, target) for _, kind, target, _ in _list_references(process) if target]


def list_calls(process: Process) -> list[tuple[ResourceKind, str | None, bool]]:
    """Return each model that a process may call, and whether a binding chooses its version. A computed id is None."""
    return [(kind, target, bool(binding)) for _, kind, target, binding in _list_references(process) if target != ""]


def list_numbered(process: Process) -> Iterator[str]:
    """Yield the names of the versions to which a process is bound by number, with `*` for a computed id or number."""
    for _, kind, target, binding in _list_links(process):
        if binding.is_by_number and target != "":
            number = _read_fixed_choice(binding)
            yield name_numbered(name_target(kind, target or "*"), "*" if number is None else number)


def find_called(state: State, process: Process, warnings: Warnings) -> Iterator[int]:
    """Yield the keys of the versions that a deployed process would call now, and warn where none is known."""
    for element, kind, target, binding in _list_references(process):
        problem = ""
        if target is None and binding and binding.selector is None:
            prefix = name_target(kind, "")
            bound = [name.removeprefix(prefix) for name in process.bound if name.startswith(prefix)]
            yield from filter(None, [_find_key(state, process, kind, it, None) for it in bound])
        elif target is None or _is_computed(binding):
            problem = f"An expression chooses the {kind} of {element.label}, so it is not included."
        elif target and binding and binding.is_by_number:
            # The other cluster would give that file its next number, and make it the latest version.
            problem = (
                f"The {kind} {target!r} of {element.label} is bound to a version's number, so it is not included: "
                "each cluster counts its own versions."
            )
        elif key := _find_called_key(state, process, kind, target, binding):
            yield key
        elif target:
            problem = f"The {kind} {target!r} of {element.label} is missing in the source, so it is not included."
        if problem:
            warnings.add_message(element.id, WarningCode.MISSING_MODEL, problem)


def _find_called_key(state: State, process: Process, kind: ResourceKind, target: str, binding: Binding | None) -> int:
    if kind is ResourceKind.FORM:
        form = choose_form(state, process, target, binding)
        return form.key if form else 0
    if binding is None:
        return state.catalogue.find_latest(kind, target)
    return _find_key(state, process, kind, target, _read_fixed_choice(binding))


def _list_links(process: Process) -> Iterator[_Link]:
    for element, kind, target, binding in _list_references(process):
        if binding:
            yield _Link(element, kind, target, binding)


def _list_references(process: Process) -> Iterator[tuple[Element, ResourceKind, str | None, Binding | None]]:
    if process.root.start:
        yield process.root.start, ResourceKind.FORM, process.start_form_id, process.start_form_binding
    for element in filter(None, process.elements):
        if element.job:
            yield element, ResourceKind.FORM, element.job.form_id, element.job.form_binding
        if element.call:
            yield element, ResourceKind.PROCESS, _read_constant(element.call.process_id), element.call.binding
        elif element.decision:
            yield element, ResourceKind.DECISION, _read_constant(element.decision.decision_id), element.decision.binding


def _read_constant(expression: Expression) -> str | None:
    if expression.is_constant:
        return expression.text
    return None


def _is_computed(binding: Binding | None) -> bool:
    return binding is not None and binding.selector is not None and not binding.selector.is_constant


def _read_fixed_choice(binding: Binding | None) -> _Choice:
    """Return the tag or the number, if the model has it as a constant."""
    if binding is None or binding.selector is None or not binding.selector.is_constant:
        return None
    return parse_version(binding.selector.text) if binding.is_by_number else binding.selector.text


# In an instance -------------------------------------------------------------------------------------------------------


def choose_process(state: State, element: Element, process_id: str, context: Context) -> Process | None:
    """Return what a call activity starts. Raises `CannotContinue` or `EvaluationError` if it has a binding."""
    if element.call is None or (binding := element.call.binding) is None:
        return state.latest.get(process_id)
    key = _require_key(state, element, ResourceKind.PROCESS, process_id, _evaluate(binding, context))
    return state.processes[key]


def choose_decision(state: State, element: Element, decision_id: str, context: Context) -> Decision | None:
    """Like `choose_process`, for a business rule task."""
    if element.decision is None or (binding := element.decision.binding) is None:
        return state.resources.latest_decisions.get(decision_id)
    key = _require_key(state, element, ResourceKind.DECISION, decision_id, _evaluate(binding, context))
    return state.resources.read_decision(key, decision_id)


def choose_form(
    state: State, process: Process, form_id: str, binding: Binding | None, computed_number: int | None = None
) -> AddForm | None:
    """Return the bound version. Only a new task knows the `computed_number` that its binding's expression gives.

    The latest version replaces a missing one, because models of earlier releases rely on that. Those have no bindings
    to a number, so such a binding shows no other form, as in Camunda 7.
    """
    if binding is None:
        return state.resources.latest_forms.get(form_id)
    choice = (computed_number or 0) if _is_computed(binding) else _read_fixed_choice(binding)
    if key := _find_key(state, process, ResourceKind.FORM, form_id, choice):
        return state.resources.forms[str(key)]
    return None if binding.is_by_number else state.resources.latest_forms.get(form_id)


def choose_task_form(state: State, element: Element, context: Context) -> AddForm | None:
    """Return the form with which a user task begins. Raises `EvaluationError`."""
    job = element.job
    assert job is not None
    binding = job.form_binding
    number = _evaluate(binding, context) if binding and binding.is_by_number else None
    assert not isinstance(number, str)
    return choose_form(state, element.process, job.form_id, binding, number)


def _evaluate(binding: Binding, context: Context) -> _Choice:
    if binding.selector is None:
        return None
    if binding.is_by_number:
        return int(binding.selector.evaluate(context))
    return str(binding.selector.evaluate(context, "string"))


def _require_key(state: State, element: Element, kind: ResourceKind, target: str, choice: _Choice) -> int:
    if key := _find_key(state, element.process, kind, target, choice):
        return key
    if choice is None:
        lack = "is left of the deployment of this version"
    elif isinstance(choice, int):
        lack = f"is deployed in version {choice}"
    else:
        lack = f"and the version tag {choice!r} is deployed"
    if kind is ResourceKind.PROCESS:
        reason = IncidentReason.PROCESS_NOT_FOUND
    else:
        reason = IncidentReason.DECISION_NOT_FOUND
    raise CannotContinue(reason, f"No {kind} with the id {target!r} {lack}.")


def list_form_versions(state: State, form_id: str) -> list[AddForm]:
    """Return the versions of a form, the oldest first."""
    keys = state.catalogue.list_keys(ResourceKind.FORM, form_id).values()
    return [state.resources.forms[str(key)] for key in sorted(keys)]


def find_imported_key(state: State, process: Process) -> int:
    """Return the `imported_key` that a version of a process has, or would get if it were deployed now."""
    if process.key in state.processes:
        return process.imported_key
    latest = state.latest.get(process.id)
    return latest.imported_key if latest else 0


def _find_imported_form(state: State, process: Process, form_id: str, number: int) -> int:
    """Return the key of the version that an imported process and its later versions mean by a number, or 0."""
    imported_key = find_imported_key(state, process)
    versions = list_form_versions(state, form_id)
    imported = [it for it in versions if 0 < it.source_version == number]
    # A later import may come from another source, so it only adds the numbers that the process has lacked.
    if earlier := [it for it in imported if it.imported_after < imported_key]:
        return earlier[-1].key
    own = [it for it in versions if it.version == number and not it.source_version]
    # A version that was deployed here may have been written for the cluster's own form.
    candidates = imported + own if process.former_id else own + imported
    return candidates[0].key if candidates else 0


def _find_key(state: State, process: Process, kind: ResourceKind, target: str, choice: _Choice) -> int:
    keys = state.catalogue.list_keys(kind, target)
    if choice is None:
        return keys.get(process.bound.get(name_target(kind, target), 0), 0)
    if isinstance(choice, int) and kind is ResourceKind.FORM and find_imported_key(state, process):
        return _find_imported_form(state, process, target, choice)
    if isinstance(choice, int):
        return keys.get(choice, 0)
    if not choice:
        return 0
    for key in sorted(keys.values(), reverse=True):
        if kind is ResourceKind.PROCESS:
            deployed_tag = state.processes.read_tag(key)
        else:
            deployed_tag = state.resources.tags[key][target]
        if deployed_tag == choice:
            return key
    return 0
