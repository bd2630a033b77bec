"""The data formats that features need. Data keeps the lowest one, so that an earlier release can take over."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, Protocol

from flowplane_engine.core.events import FormatRaised
from flowplane_engine.core.rejections import CommandRejected, RejectionCode

if TYPE_CHECKING:
    from flowplane_engine.core.events import Event
    from flowplane_engine.core.state import State

DECISIONS_FORMAT: Final = 3
CONDITIONS_FORMAT: Final = 4
CONTROLS_FORMAT: Final = 5
LATEST_FORMAT: Final = CONTROLS_FORMAT

_NEEDS: Final = {
    DECISIONS_FORMAT: "Decisions, forms and cron timers need release 1.2.0",
    CONDITIONS_FORMAT: "Conditional events, ad hoc subprocesses and changes to user tasks need release 1.3.0",
    CONTROLS_FORMAT: "Paused processes and changed limits need release 1.7.0",
}


class _Emitter(Protocol):
    state: State

    def emit(self, event: Event) -> None: ...


def require_format(tokens: _Emitter, needed: int, max_format: int) -> None:
    """Raise the data's format if it is lower. `max_format` is the highest one that all nodes read.

    Raises:
        CommandRejected: a node could not read the data any more.
    """
    if tokens.state.format >= needed:
        return
    if max_format < needed:
        reason = f"{_NEEDS[needed]} on all nodes. Try again after the upgrade."
        raise CommandRejected(RejectionCode.INVALID_STATE, reason)
    tokens.emit(FormatRaised(needed))
