"""The settings of a user task that choose its form."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn.reading.activities import EXTERNAL_FORM_HEADER, FORM_KEY_HEADER

if TYPE_CHECKING:
    from flowplane_engine.languages.bpmn.graph import Job
    from flowplane_engine.languages.feel import Expression

FORM_HEADERS: Final = (FORM_KEY_HEADER, EXTERNAL_FORM_HEADER)


def select_form_headers(job: Job) -> dict[str, Expression]:
    """Return those of a task's computed headers that name its form."""
    return {name: value for name, value in job.computed_headers.items() if name in FORM_HEADERS}


def computes_form(job: Job) -> bool:
    """Return whether variables can decide which form a task gets."""
    return not all(expression.is_constant for expression in _list_expressions(job))


def has_same_form(job: Job, other: Job) -> bool:
    """Return whether two tasks choose their forms by the same id and expressions."""
    own_texts = [expression.text for expression in _list_expressions(job)]
    other_texts = [expression.text for expression in _list_expressions(other)]
    return job.form_id == other.form_id and own_texts == other_texts


def _list_expressions(job: Job) -> list[Expression]:
    expressions = list(select_form_headers(job).values())
    if job.form_binding and job.form_binding.selector:
        expressions.append(job.form_binding.selector)
    return expressions
