"""Extends a deadline that has passed before any worker could get the jobs that it would end (ADR 54).

This is decided at the deadline's turn, when the tree has caught up on all earlier events.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.tables.instances import Job, Timer
from flowplane_engine.core.waits.rivals import Receiver, is_disruptive

if TYPE_CHECKING:
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.languages.bpmn.graph import Element

# Each late timer looks at its parallel branches, which takes quadratic time.
_MAX_BRANCHES: Final = 1000


def find_extension(state: State, timer: Timer) -> int:
    """Return the delay of the jobs that a timer would end, or 0 if anything else would win by a later deadline."""
    scope = _find_limited_scope(timer)
    extension = 0
    other_times: list[int] = []
    for instance in scope.walk() if scope is not None else ():
        waits = instance.waits
        # An event that is still held at the deadline's turn has missed it.
        if any(isinstance(it, Receiver) and it.element.is_interrupting and it.key in state.holds for it in waits):
            return 0
        if instance.child_count or not waits or _is_parallel_deadline(instance):
            continue
        time, created_at = instance.job_delay or (0, 0)
        if all(isinstance(wait, Timer) for wait in waits):
            other_times += (wait.due for wait in waits)
        elif time < timer.due <= created_at <= state.now and any(isinstance(wait, Job) for wait in waits):
            extension = max(extension, created_at - time)
        else:
            return 0
    return extension if all(time > timer.due + extension for time in other_times) else 0


def _find_limited_scope(timer: Timer) -> ElementInstance | None:
    owner = timer.owner
    if owner.child_count:
        return owner if timer.element.is_interrupting or _ends_others_at_once(timer) else None
    if owner.parent is not None and 1 < owner.parent.child_count <= _MAX_BRANCHES and _is_parallel_deadline(owner):
        return owner.parent
    return None


def _is_parallel_deadline(instance: ElementInstance) -> bool:
    return all(isinstance(wait, Timer) and _ends_others_at_once(wait) for wait in instance.waits)


def _ends_others_at_once(timer: Timer) -> bool:
    """A later wait in the timer's own branch must begin in time, or it could miss its event."""
    if not is_disruptive(timer):
        return False
    seen: set[Element] = set()
    pending = [timer.element]
    while pending:
        for target in {flow.target for flow in pending.pop().outgoing} - seen:
            if target.catches or target.call or target.start or target.body:
                return False
            seen.add(target)
            pending.append(target)
    return True
