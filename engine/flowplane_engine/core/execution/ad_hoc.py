"""Ad hoc subprocesses: activates their elements, collects the results, and decides when they complete.

Each activation is a flow: a scope of its own for the element and those that follow it. The results so far, and whether
the subprocess completes once it is empty, are kept as the progress of a loop without items. The variable with the
results is a copy of them. An event subprocess adds a result as a flow does.

With a worker, the subprocess has at most one job. Each flow that completes replaces it, so that the worker never
decides from old results. That worker may replace the results, as an agent does before its next round. The
built-in agent keeps a job that it has begun, and gets the next one afterwards (`agent_jobs`).
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import msgspec

from flowplane_engine.core.execution import agent_jobs
from flowplane_engine.core.flow.command_limits import (
    BYTES_FOR_EACH_FLOW,
    MAX_WRITTEN_BYTES,
    check_room,
    require_room,
)
from flowplane_engine.core.flow.mappings import describe
from flowplane_engine.core.flow.tokens import CannotContinue
from flowplane_engine.core.records.events import (
    IncidentReason,
    LoopEnded,
    LoopItemCompleted,
    LoopStarted,
    Step,
    VariableAppended,
    WaitEnded,
)
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.state.formats import OUTAGES_FORMAT, require_format
from flowplane_engine.core.tables.instances import Job, check_not_suspended
from flowplane_engine.core.tasks.listeners import create_job
from flowplane_engine.core.variables.output_collections import list_results, plan_replacement
from flowplane_engine.core.variables.scopes import MAX_TOKENS_IN_A_SCOPE
from flowplane_engine.core.waits.catching import is_interrupted
from flowplane_engine.core.waits.conditions import holds
from flowplane_engine.languages.bpmn.agent_settings import (
    CALL_RESULT_VARIABLE,
    CALL_VARIABLE,
    CONTEXT_VARIABLE,
    ELEMENTS_VARIABLE,
)
from flowplane_engine.languages.bpmn.graph import Behavior
from flowplane_engine.languages.bpmn.job_kinds import JobKind, ListenerEvent
from flowplane_engine.languages.bpmn.problems import shorten
from flowplane_engine.languages.feel import encode_json
from flowplane_engine.languages.feel.lazy_variables import add_variables
from flowplane_engine.languages.variable_json import NO_VARIABLES, join, split

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from flowplane_engine.core.flow.job_results import JobResult
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.core.tables.loop_progress import LoopProgress
    from flowplane_engine.languages.bpmn.graph import AdHoc, Element
    from flowplane_engine.languages.feel import Context

# A collection up to this size is written as a whole, which needs no higher data format.
_SMALL_COLLECTION_BYTES = 1024


class AdHocSubprocesses:
    """The steps of ad hoc subprocesses and of their flows, and the command that activates elements."""

    def __init__(self, tokens: Tokens) -> None:
        self._tokens = tokens
        self._state = tokens.state

    # Steps ------------------------------------------------------------------------------------------------------------

    def plan(self, instance: ElementInstance, element: Element, context: Context) -> Callable[[], None]:
        """Evaluate which elements to activate, and return an action that does so."""
        # An operator who has activated an element inside the subprocess has chosen the elements already.
        if instance.entered_children:
            element_ids = []
        else:
            element_ids = _settings(instance).element_ids.evaluate(context, "list")
        if problem := _find_problem(instance, element_ids, len(element_ids)):
            raise CannotContinue(IncidentReason.EVALUATION, problem)
        variables = _encode_own_variables(instance, _settings(instance))
        require_room(self._tokens, instance, variables)

        def start() -> None:
            self._progress(instance)
            self._tokens.write(instance.key, variables)
            for element_id in element_ids:
                self._start_flow(instance, element_id, NO_VARIABLES)
            if _settings(instance).worker is not None and not instance.child_count:
                self._tokens.steps.append((instance, Step.CONTINUE))

        return start

    def _start_flow(self, instance: ElementInstance, element_id: str, variables: bytes) -> None:
        tokens = self._tokens
        assert instance.element.body is not None
        tokens.written_bytes += BYTES_FOR_EACH_FLOW
        flow = tokens.enter(instance, instance.element.body)
        if variables != NO_VARIABLES:
            tokens.write(flow.key, variables)
        tokens.enter(flow, _settings(instance).elements[element_id])

    def plan_flow(self, flow: ElementInstance, element: Element, context: Context) -> Callable[[], None] | None:
        """Return an action that gives a flow its own variable for the result."""
        name = _settings(flow).own_result_name
        if not name or name in split(flow.variables):
            return None
        return lambda: self._tokens.write(flow.key, encode_json({name: None}))

    def collect(self, instance: ElementInstance, flow: ElementInstance, outputs: dict[str, Any]) -> None:
        """Add the result of a flow or an event subprocess that is about to complete with these mapped outputs."""
        tokens = self._tokens
        settings = _settings(instance)
        if not settings.results_name:
            return
        if (condition := flow.element.condition) is not None and settings.results_name in condition.variable_names:
            # Its own result would start this event subprocess again, without an end.
            return
        context = tokens.context_of(flow)
        if settings.own_result_name and settings.own_result_name not in self._state.open_scopes.read_fields(flow):
            # Like a flow, an event subprocess without a result must not report an outer variable.
            outputs = {settings.own_result_name: None, **outputs}
        if settings.agent_names:
            outputs = self._hide_outer_call(instance, flow, outputs)
        context.variables = add_variables(context.variables, outputs)
        result = encode_json(settings.result.evaluate(context))
        variables = encode_json({settings.results_name: list_results(instance, result)})
        require_room(self._tokens, instance, variables)
        tokens.written_bytes += len(result)
        can_append = self._can_append(instance, settings.results_name)
        tokens.emit(LoopItemCompleted(instance.key, len(self._progress(instance).results), result))
        if not can_append:
            tokens.write(instance.key, variables, instance.key)
            return
        require_format(tokens, OUTAGES_FORMAT, OUTAGES_FORMAT)
        # The list is still copied in memory, so all of it counts towards the work of one command.
        tokens.written_bytes += len(variables)
        tokens.changes.note_update(instance, settings.results_name)
        tokens.emit(VariableAppended(instance.key, settings.results_name, result))

    def _hide_outer_call(
        self, instance: ElementInstance, flow: ElementInstance, outputs: dict[str, Any]
    ) -> dict[str, Any]:
        """Return outputs with which a flow cannot report the call or the result of an agent around its own."""
        own = self._state.open_scopes.read_fields(flow)
        if CALL_RESULT_VARIABLE not in own and CALL_RESULT_VARIABLE in _settings(instance).local_names:
            outputs = {CALL_RESULT_VARIABLE: None, **outputs}
        # An event answers no call, whatever its payload has.
        if CALL_VARIABLE not in own or flow.element is not instance.element.body:
            outputs = {**outputs, CALL_VARIABLE: None}
        return outputs

    def _can_append(self, instance: ElementInstance, name: str) -> bool:
        """Return whether the log needs only the next result. The whole list each time would take quadratic space."""
        if instance.loop is None or instance.loop.size_of_list <= _SMALL_COLLECTION_BYTES or name in instance.types:
            return False
        is_copy = self._state.open_scopes.read_fields(instance).get(name) == list_results(instance)
        return is_copy and self._tokens.can_use_format(OUTAGES_FORMAT)

    def continue_after(self, parent: ElementInstance, completed: Element) -> None:
        """Continue after an element has completed in an ad hoc subprocess, or in one of its flows."""
        steps = self._tokens.steps
        has_condition = _settings(parent).completion_condition is not None
        # The completion condition is checked first, so that an element that it cancels does no further step.
        if parent.element.behavior is Behavior.AD_HOC:
            self._withdraw_job(parent)
            if completed is parent.element.body:
                if not has_condition and _settings(parent).worker is None and not agent_jobs.has_flow(parent):
                    self._complete_when_empty(parent)
            elif completed.is_interrupting:
                # An event subprocess has taken the place of everything else.
                self._complete_when_empty(parent)
            steps.appendleft((parent, Step.CONTINUE))
        elif not parent.child_count:
            steps.appendleft((parent, Step.FINISH))
        elif has_condition:
            assert parent.parent is not None
            steps.appendleft((parent.parent, Step.CONTINUE))

    def _withdraw_job(self, instance: ElementInstance) -> None:
        """Make room for a new job, unless that would lose a paid answer or give a failing agent new retries."""
        job = agent_jobs.find_job(instance)
        if job is not None and not agent_jobs.is_begun_by_agent(job):
            self._tokens.cancel_jobs(instance, JobKind.AD_HOC_SUB_PROCESS)

    def advance(self, instance: ElementInstance) -> None:
        """Ask the worker or the completion condition, and finish if nothing is left to wait for."""
        tokens = self._tokens
        settings = _settings(instance)
        if not _is_completing(instance):
            if settings.agent_names and (present := agent_jobs.find_job(instance)) and agent_jobs.is_outdated(present):
                # A modification has removed the last tool.
                self._withdraw_job(instance)
            has_job = any(isinstance(wait, Job) for wait in instance.waits)
            job = settings.worker
            if job is not None and not has_job and not is_interrupted(instance):
                headers = agent_jobs.encode_headers(instance, settings)
                create_job(tokens, instance, job, headers, JobKind.AD_HOC_SUB_PROCESS, ListenerEvent.UNSPECIFIED)
            condition = settings.completion_condition
            if condition is None or is_interrupted(instance) or not holds(condition, tokens.context_of(instance)):
                return
            self._complete_when_empty(instance)
            if settings.cancels_remaining:
                self._cancel_children(instance)
        if not instance.child_count:
            tokens.steps.append((instance, Step.FINISH))

    def _progress(self, instance: ElementInstance) -> LoopProgress:
        """Return the progress. A flow that an operator has started can complete before the subprocess has begun."""
        if instance.loop is None:
            self._tokens.emit(LoopStarted(instance.key, b"[]"))
        assert instance.loop is not None
        return instance.loop

    def _complete_when_empty(self, instance: ElementInstance) -> None:
        if not self._progress(instance).has_ended:
            self._tokens.emit(LoopEnded(instance.key))

    def _cancel_children(self, instance: ElementInstance) -> None:
        for child in instance.children:
            self._tokens.terminate(child, ends_scope=True)

    # The commands -----------------------------------------------------------------------------------------------------

    def activate(self, key: int, elements: Sequence[tuple[str, bytes]], *, cancels_remaining: bool) -> None:
        """Activate elements, each with its own variables, perhaps in place of all that is active.

        Raises:
            CommandRejected: one of them cannot be activated.
        """
        instance = self._find_subprocess(key, {element_id for element_id, _ in elements})
        check_not_suspended(instance)
        self._check_elements(instance, elements, cancels_remaining=cancels_remaining)
        _check_running(instance)
        if cancels_remaining:
            self._cancel_children(instance)
        for element_id, variables in elements:
            self._start_flow(instance, element_id, variables)
        if cancels_remaining and not elements:
            assert instance.element.body is not None
            self.continue_after(instance, instance.element.body)

    def complete_job(self, job: Job, variables: bytes, result: JobResult) -> None:
        """Do what the worker of a subprocess has decided. Raises `CommandRejected`."""
        tokens = self._tokens
        instance = job.owner
        if result.is_fulfilled and result.elements:
            reason = "A result can activate elements or fulfil the completion condition, but not both."
            raise CommandRejected(RejectionCode.INVALID_ARGUMENT, reason)
        self._check_elements(instance, result.elements, cancels_remaining=result.cancels_remaining)
        name = _settings(instance).results_name
        if name:
            results = split(variables).get(name)
        else:
            results = None
        is_agent = agent_jobs.is_begun_by_agent(job)
        is_outdated = is_agent and agent_jobs.is_outdated(job)
        is_fulfilled = result.is_fulfilled
        if is_outdated and results is not None and (unread := agent_jobs.list_unread_results(job)):
            # The chat model has not seen these, so the agent needs another turn even after a final answer.
            results = msgspec.Raw(b"[%b]" % b",".join(unread))
            variables = join(split(variables) | {name: results})
            is_fulfilled = False
        if results is None:
            replacement = []
        else:
            replacement = plan_replacement(instance, results)
        tokens.emit(WaitEnded(job.key))
        for event in replacement:
            tokens.emit(event)
        tokens.written_bytes += len(results or b"")
        if is_agent:
            variables = self._keep_conversation(instance, variables)
        tokens.take_results(instance, variables)
        if result.cancels_remaining:
            self._cancel_children(instance)
        for element_id, own_variables in result.elements:
            self._start_flow(instance, element_id, own_variables)
        if is_fulfilled:
            self._complete_when_empty(instance)
        if is_fulfilled or is_outdated:
            tokens.steps.append((instance, Step.CONTINUE))

    def _keep_conversation(self, instance: ElementInstance, variables: bytes) -> bytes:
        """Write a conversation where no other branch of the process can replace it, and return the other variables."""
        fields = split(variables)
        if CONTEXT_VARIABLE in fields:
            self._tokens.write(instance.key, join({CONTEXT_VARIABLE: fields.pop(CONTEXT_VARIABLE)}), instance.key)
        return join(fields)

    def _check_elements(
        self, instance: ElementInstance, elements: Sequence[tuple[str, bytes]], *, cancels_remaining: bool
    ) -> None:
        flows = len(elements)
        if not cancels_remaining:
            flows += instance.child_count
        if problem := _find_problem(instance, [element_id for element_id, _ in elements], flows):
            raise CommandRejected(RejectionCode.INVALID_ARGUMENT, problem)
        for _, variables in elements:
            check_room(self._tokens, instance, variables)

    def _find_subprocess(self, key: int, element_ids: set[str]) -> ElementInstance:
        instance = self._state.find_instance(key)
        if instance is not None and _is_subprocess(instance):
            return instance
        if instance is None or not instance.is_process_instance:
            raise CommandRejected(RejectionCode.NOT_FOUND, f"No active ad hoc subprocess has the key {key}.")
        active = [scope for scope in instance.walk() if _is_subprocess(scope) and scope.process_instance is instance]
        # With a single subprocess, the later check of the ids gives a more helpful message than the one below.
        if len(active) == 1:
            found = active
        else:
            found = [scope for scope in active if _settings(scope).elements.keys() >= element_ids]
        if not found:
            reason = f"The process instance {key} has no active ad hoc subprocess with these elements."
            raise CommandRejected(RejectionCode.NOT_FOUND, reason)
        if len(found) > 1:
            keys = shorten(", ".join(str(scope.key) for scope in found), 500)
            reason = (
                f"The process instance {key} has {len(found):,} such ad hoc subprocesses. "
                f"Name one of them by its key: {keys}."
            )
            raise CommandRejected(RejectionCode.INVALID_STATE, reason)
        return found[0]


def plan_migrated_variables(targets: Iterable[tuple[ElementInstance, Element]]) -> list[tuple[int, bytes]]:
    """Return the key and the new variables of each ad hoc subprocess whose migration changes them.

    Raises:
        CommandRejected: they are too large for one command.
    """
    writes = []
    size = 0
    for instance, target in targets:
        if target.ad_hoc is None or instance.loop is None:
            continue
        old = _settings(instance)
        new = target.ad_hoc
        if (old.description, old.results_name) != (new.description, new.results_name):
            variables = _encode_own_variables(instance, new)
            writes.append((instance.key, variables))
            size += len(variables)
            if size > MAX_WRITTEN_BYTES:
                reason = f"The migration changes too many variables of {target.label}. Try again when fewer are active."
                raise CommandRejected(RejectionCode.INVALID_STATE, reason)
    return writes


def _encode_own_variables(instance: ElementInstance, settings: AdHoc) -> bytes:
    """Return the variables that the engine keeps in an ad hoc subprocess."""
    variables: dict[str, Any] = {ELEMENTS_VARIABLE: msgspec.Raw(settings.description)}
    if settings.results_name:
        variables[settings.results_name] = list_results(instance)
    return encode_json(variables)


def _settings(instance: ElementInstance) -> AdHoc:
    assert instance.element.ad_hoc is not None
    return instance.element.ad_hoc


def _is_subprocess(instance: ElementInstance) -> bool:
    return instance.element.behavior is Behavior.AD_HOC and not instance.is_compensating and not instance.is_cancelled


def _is_completing(instance: ElementInstance) -> bool:
    return instance.loop is not None and instance.loop.has_ended


def _find_problem(instance: ElementInstance, element_ids: Sequence[Any], flows: int) -> str:
    """Return why these elements cannot be activated, or "". `flows` is the number of active flows afterwards."""
    name = f"The ad hoc subprocess {instance.element.label}"
    if flows > MAX_TOKENS_IN_A_SCOPE:
        return f"{name} can have at most {MAX_TOKENS_IN_A_SCOPE:,} active elements."
    elements = _settings(instance).elements
    for element_id in element_ids:
        if not isinstance(element_id, str) or element_id not in elements:
            return f"{name} cannot activate {describe(element_id)}. Its elements: {shorten(', '.join(elements), 500)}."
    return ""


def _check_running(instance: ElementInstance) -> None:
    if instance.listening is not None:
        reason = "waits for listeners"
    elif instance.loop is None:
        reason = "has not begun yet. If it has an incident, resolve that first"
    elif is_interrupted(instance):
        reason = "was interrupted by an event subprocess"
    elif _is_completing(instance) and (_settings(instance).completion_condition or _settings(instance).worker):
        reason = "has met its completion condition"
    else:
        return
    raise CommandRejected(RejectionCode.INVALID_STATE, f"The ad hoc subprocess {instance.element.label} {reason}.")
