"""Decides which jobs a migration replaces: user tasks for job workers, and the jobs that the caller renews."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.core.execution.agent_jobs import encode_headers
from flowplane_engine.core.flow.mappings import read_job_priority, read_job_type, read_retries
from flowplane_engine.core.migration.mapping import refuse
from flowplane_engine.core.migration.notices import Notice, NoticeKind, describe_kept
from flowplane_engine.core.records.events import JobCreated, ListenersAdvanced
from flowplane_engine.core.state.formats import CONTROLS_FORMAT, check_format, require_format
from flowplane_engine.core.tables.instances import Job
from flowplane_engine.core.tasks.forms import plan_migrated_form
from flowplane_engine.core.tasks.task_listeners import decode_headers
from flowplane_engine.languages.bpmn.assignments import HEADER_PREFIX
from flowplane_engine.languages.bpmn.camunda7_settings import write_value
from flowplane_engine.languages.bpmn.forms import EMBEDDED_PREFIX
from flowplane_engine.languages.bpmn.job_kinds import JobKind
from flowplane_engine.languages.bpmn.reading.activities import (
    EXTERNAL_FORM_HEADER,
    FORM_KEY_HEADER,
    NATIVE_USER_TASK_TYPE,
    USER_TASK_TYPE,
)

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.core.execution.execution import Action, Execution
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.migration.mapping import ElementMapping
    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.languages.bpmn import graph
    from flowplane_engine.languages.bpmn.graph import Element


class JobMigrator:
    """Plans what happens to jobs after their element instances have migrated."""

    def __init__(self, tokens: Tokens, execution: Execution) -> None:
        self._tokens = tokens
        self._execution = execution

    def plan(self, mapping: ElementMapping, instance: ElementInstance, target: Element) -> Iterator[Action]:
        """Yield the changes to an instance's jobs. Raises `CommandRejected`, `EvaluationError` or `CannotContinue`."""
        for job in instance.waits:
            if not isinstance(job, Job):
                continue
            if job.type == NATIVE_USER_TASK_TYPE:
                if change := plan_migrated_form(self._tokens, job, target, mapping.variables):
                    yield partial(self._tokens.emit, change)
            elif job.listener_event:
                yield from self._plan_listener(mapping, job, target)
            elif job.type == USER_TASK_TYPE and target.job and target.job.type.text == NATIVE_USER_TASK_TYPE:
                converted = replace(target, job=_define_converted_task(job, target.job))
                yield self._plan_replacement(job, converted)
            elif _is_renewed(mapping, job, target):
                yield self._plan_replacement(job, target)

    def _plan_replacement(self, job: Job, target: Element) -> Action:
        tokens = self._tokens
        max_format = tokens.host.find_common_format()
        check_format(tokens.state, CONTROLS_FORMAT, max_format, "Migrations that replace a job")
        create = self._plan_creation(job, target)

        def replace_job() -> None:
            require_format(tokens, CONTROLS_FORMAT, max_format)
            tokens.cancel_jobs(job.owner, job.kind)
            create()

        return replace_job

    def _plan_creation(self, job: Job, target: Element) -> Action:
        tokens = self._tokens
        context = tokens.context_of(job.owner, target.process)
        if job.kind is JobKind.BPMN_ELEMENT:
            return self._execution.plan_job(job.owner, target, context)
        worker = _find_definition(target)
        assert worker is not None
        assert target.ad_hoc is not None
        headers = encode_headers(job.owner, target.ad_hoc)
        details = read_job_type(worker.type, context), read_retries(worker.retries, context), headers, job.kind
        priority = read_job_priority(worker.priority, context)
        return lambda: tokens.emit(JobCreated(tokens.state.next_key(), job.owner.key, *details, priority=priority))

    def _plan_listener(self, mapping: ElementMapping, job: Job, target: Element) -> Iterator[Action]:
        """Yield the correction of an instance's position among its listeners.

        The state only counts completed listeners. Without a correction, an added or removed listener would make another
        one run twice, or not at all.
        """
        instance = job.owner
        assert instance.listening is not None
        position = instance.listening.done
        old = [listener.type.text for listener in instance.element.listeners.get(job.listener_event, ())]
        new = [listener.type.text for listener in target.listeners.get(job.listener_event, ())]
        if old[: position + 1] == new[: position + 1]:
            return
        if position < len(old):
            running = old[position]
        else:
            running = job.type
        if running in new:
            yield partial(self._tokens.emit, ListenersAdvanced(instance.key, new.index(running)))
            return
        element_id = instance.element.id
        message = describe_kept(instance.element.label, f"the job of its listener {running!r}", "no such listener")
        mapping.notices.add(Notice(NoticeKind.JOB_TYPE, element_id, message))
        following = [new.index(job_type) for job_type in old[position + 1 :] if job_type in new]
        if following and min(following) <= position:
            # Completing the running job adds one to the position.
            yield partial(self._tokens.emit, ListenersAdvanced(instance.key, min(following) - 1))


def _find_definition(element: Element) -> graph.Job | None:
    if element.ad_hoc is None:
        return element.job
    return element.ad_hoc.worker


def _is_renewed(mapping: ElementMapping, job: Job, target: Element) -> bool:
    """Note a job whose type is not the target's, and return whether it is to be replaced."""
    source = job.owner.element
    old = _find_definition(source)
    new = _find_definition(target)
    if old is None or new is None:
        return False
    # An earlier migration may have kept a type that neither model has.
    if old.type.is_constant:
        old_type = job.type
    else:
        old_type = old.type.text
    if new.type.text in (old_type, job.type):
        return False
    message = describe_kept(source.label, f"the job type {old_type!r}", f"the job type {new.type.text!r}")
    # The variables of the old input mappings cannot be taken back, and would reach the new worker.
    can_renew = _list_inputs(source) == _list_inputs(target)
    advice = "Its input mappings have changed too. To start it again, move its token to it after the migration."
    if not can_renew:
        message = f"{message} {advice}"
    if not mapping.offer_renewal(Notice(NoticeKind.JOB_TYPE, source.id, message, can_renew)):
        return False
    if not can_renew:
        raise refuse(f"The job of {source.label} cannot be renewed. {advice}")
    if job.is_active:
        raise refuse(f"A worker has the job of {source.label}, so a new job would repeat its work. Try again later.")
    return True


def _list_inputs(element: Element) -> list[tuple[tuple[str, ...], str]]:
    if element.camunda7 is not None:
        return [((name,), write_value(value)) for name, value in element.camunda7.inputs]
    return [(mapping.target, mapping.source.text) for mapping in element.inputs]


def _define_converted_task(job: Job, target: graph.Job) -> graph.Job:
    """Return a Camunda user task with the job's attributes, and with the target's assignee and priority."""
    headers = decode_headers(job.headers)
    from_target = {f"{HEADER_PREFIX}assignee", f"{HEADER_PREFIX}priority"}
    form_key = headers.pop(FORM_KEY_HEADER, "")
    form_id = ""
    if not form_key or form_key.startswith(EMBEDDED_PREFIX):
        from_target |= {FORM_KEY_HEADER, EXTERNAL_FORM_HEADER}
        form_id = target.form_id
    elif form_key.isdecimal():
        headers[FORM_KEY_HEADER] = form_key
    else:
        headers[EXTERNAL_FORM_HEADER] = form_key
    kept = {name: text for name, text in headers.items() if name not in from_target}
    computed = {name: value for name, value in target.computed_headers.items() if name in from_target}
    return replace(target, headers=msgspec.json.encode(kept), computed_headers=computed, form_id=form_id)
