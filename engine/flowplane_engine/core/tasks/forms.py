"""Decides which linked form an open user task has.

A task keeps the version that it began with. Camunda 7 reads the form from the model for each request, so the form of
its tasks can change.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.core.flow.bindings import choose_form, choose_task_form
from flowplane_engine.core.records.events import JobHeadersChanged
from flowplane_engine.core.state.formats import CONDITIONS_FORMAT
from flowplane_engine.core.tasks.user_tasks import decode_headers, evaluate_attributes
from flowplane_engine.core.variables.juel_host import JuelHost
from flowplane_engine.languages.bpmn.form_settings import (
    FORM_HEADERS,
    computes_form,
    has_same_form,
    select_form_headers,
)
from flowplane_engine.languages.bpmn.reading.activities import FORM_KEY_HEADER

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.records.requests import AddForm
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.instances import Job
    from flowplane_engine.languages.bpmn.graph import Element


def find_form(state: State, task: Job, headers: dict[str, str]) -> AddForm | None:
    """Return the version that a task shows now. If the one in its headers is missing, its binding chooses again."""
    kept = state.resources.forms.get(headers.get(FORM_KEY_HEADER, ""))
    definition = task.owner.element.job
    if definition is None or not definition.form_id:
        return kept
    follows_latest = task.process.is_camunda7 and definition.form_binding is None
    if kept is None or follows_latest:
        return choose_form(state, task.process, definition.form_id, definition.form_binding)
    return kept


def record_form(tokens: Tokens, task: Job) -> None:
    """Record the version with which a task is completed, so that the history shows the form that was filled in."""
    if change := _plan_record(tokens.state, task):
        tokens.emit(change)


def _plan_record(state: State, task: Job) -> JobHeadersChanged | None:
    definition = task.owner.element.job
    if definition is None or not definition.form_id or state.format < CONDITIONS_FORMAT:
        return None
    headers = decode_headers(task.headers)
    form = find_form(state, task, headers)
    if form is None or headers.get(FORM_KEY_HEADER) == str(form.key):
        return None
    return JobHeadersChanged(task.key, msgspec.json.encode(headers | {FORM_KEY_HEADER: str(form.key)}))


def plan_migrated_form(tokens: Tokens, task: Job, target: Element, variables: bytes) -> JobHeadersChanged | None:
    """Return the event that gives a task its target's form, if it needs one. The migration also sets `variables`.

    Raises `EvaluationError` or `CannotContinue`.
    """
    source = task.owner.element.job
    if source is None or target.job is None:
        return None
    if not target.process.is_camunda7:
        # The task keeps the version that it shows now.
        return _plan_record(tokens.state, task) if task.process.is_camunda7 else None
    # An unchanged expression is not evaluated again, so that it cannot refuse the migration.
    if computes_form(target.job) and has_same_form(source, target.job):
        return None
    context = tokens.context_of(task.owner, target.process)
    assert isinstance(context.host, JuelHost)
    context.host.assume(variables)
    before = decode_headers(task.headers)
    after = {name: text for name, text in before.items() if name not in FORM_HEADERS}
    after |= decode_headers(evaluate_attributes(select_form_headers(target.job), context))
    if target.job.form_id and (form := choose_task_form(tokens.state, target, context)):
        after[FORM_KEY_HEADER] = str(form.key)
    if after == before:
        return None
    return JobHeadersChanged(task.key, msgspec.json.encode(after))
