"""Terminations that must wait for listeners.

A user task or a process with listeners for its cancellation stays active until they have completed, and so do the
terminated scopes around it. They wait for nothing else. An interrupting event is entered at once, so that its token is
never between two elements, but continues only afterwards.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from flowplane_engine.core.records.events import ListeningChanged, Step
from flowplane_engine.core.records.listening import Listening
from flowplane_engine.languages.bpmn.job_kinds import ListenerEvent

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.tables.instances import ElementInstance


def hold_boundary_event(tokens: Tokens, event: ElementInstance, cancelled: ElementInstance) -> None:
    """Let a boundary event wait for the end of its activity."""
    assert cancelled.listening is not None
    tokens.emit(ListeningChanged(cancelled.key, replace(cancelled.listening, successor=event.key)))
    tokens.emit(ListeningChanged(event.key, Listening(ListenerEvent.UNSPECIFIED, is_finishing=True)))


def hold_event_subprocess(tokens: Tokens, subprocess: ElementInstance) -> None:
    """Let an event subprocess wait until the elements that it has interrupted have ended."""
    tokens.emit(ListeningChanged(subprocess.key, Listening(ListenerEvent.UNSPECIFIED)))


def end_cancelled(tokens: Tokens, instance: ElementInstance) -> None:
    """End a cancelled instance without any further listener, and continue what has waited for that."""
    parent = instance.parent
    listening = instance.listening
    assert listening is not None
    tokens.terminate(instance, ends_scope=parent is not None and parent.is_cancelled, skips_listeners=True)
    if parent is None:
        return
    event = tokens.state.instances.get(listening.successor)
    first = parent.first_child
    if event is not None:
        tokens.listen(event, None, Step.FINISH)
    elif first is not None and first.listening == Listening(ListenerEvent.UNSPECIFIED):
        tokens.listen(first, None, Step.BEGIN)
    elif not parent.child_count or parent.element.ad_hoc is None or parent.is_compensating:
        tokens.steps.append((parent, Step.CONTINUE))
