"""Terminations that must wait for listeners.

A user task or a process with listeners for its cancellation stays active until they have completed, and so do the
terminated scopes around it. They wait for nothing else. An interrupting event is entered at once, so that its token is
never between two elements, but continues only afterwards.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from flowplane_engine.bpmn.activities import NATIVE_USER_TASK_TYPE
from flowplane_engine.bpmn.job_kinds import JobKind, ListenerEvent
from flowplane_engine.core.events import JobCancelled, ListeningChanged, Step
from flowplane_engine.core.instances import Incident, Job
from flowplane_engine.core.listening import Listening
from flowplane_engine.core.rejections import CommandRejected, RejectionCode

if TYPE_CHECKING:
    from flowplane_engine.core.instances import ElementInstance
    from flowplane_engine.core.tokens import Tokens


def find_task(instance: ElementInstance) -> Job | None:
    """Return an element instance's open user task."""
    return next((it for it in instance.waits if isinstance(it, Job) and it.type == NATIVE_USER_TASK_TYPE), None)


def cancel_jobs(tokens: Tokens, instance: ElementInstance, *kinds: JobKind) -> None:
    """End an instance's jobs of some kinds, and their incidents. A user task stays."""
    for job in instance.waits:
        if isinstance(job, Job) and job.kind in kinds and job.type != NATIVE_USER_TASK_TYPE:
            for wait in instance.waits:
                if isinstance(wait, Incident) and wait.wait_key == job.key:
                    tokens.end_wait(wait)
            tokens.emit(JobCancelled(job.key))


def delay_end(tokens: Tokens, instance: ElementInstance) -> bool:
    """Return whether a terminated instance must stay, and if so, prepare that. Its children were terminated first."""
    if instance.is_cancelled:
        return True
    if instance.listening is not None and (change := tokens.pending_changes.pop(instance.key, None)):
        change.end(CommandRejected(RejectionCode.NOT_FOUND, "The user task was cancelled while its listeners ran."))
    task = find_task(instance)
    event = ListenerEvent.CANCEL if task is None else ListenerEvent.CANCELING
    if not instance.child_count and event not in instance.element.listeners:
        return False
    cancel_jobs(tokens, instance, *JobKind)
    for wait in instance.waits:
        if wait is not task and wait.key in tokens.state.waits:
            tokens.end_wait(wait)
    tokens.listen(instance, Listening(event), Step.CONTINUE)
    return True


def hold_boundary_event(tokens: Tokens, event: ElementInstance, cancelled: ElementInstance) -> None:
    """Let a boundary event wait for the end of its activity."""
    assert cancelled.listening is not None
    tokens.emit(ListeningChanged(cancelled.key, replace(cancelled.listening, successor=event.key)))
    tokens.emit(ListeningChanged(event.key, Listening(ListenerEvent.UNSPECIFIED, is_finishing=True)))


def hold_event_subprocess(tokens: Tokens, subprocess: ElementInstance) -> None:
    """Let an event subprocess wait for the end of all that came before it in its scope."""
    tokens.emit(ListeningChanged(subprocess.key, Listening(ListenerEvent.UNSPECIFIED)))


def end_cancelled(tokens: Tokens, instance: ElementInstance) -> None:
    """End a cancelled instance without any further listener, and continue what has waited for that."""
    parent, listening = instance.parent, instance.listening
    assert listening is not None
    tokens.terminate(instance, ends_scope=parent is not None and parent.is_cancelled, skips_listeners=True)
    if parent is None:
        return
    if (event := tokens.state.instances.get(listening.successor)) is not None:
        tokens.listen(event, None, Step.FINISH)
    elif (first := parent.first_child) is not None and first.listening == Listening(ListenerEvent.UNSPECIFIED):
        tokens.listen(first, None, Step.BEGIN)
    elif not parent.child_count or parent.element.ad_hoc is None or parent.is_compensating:
        tokens.steps.append((parent, Step.CONTINUE))
