"""The data formats that features need. Data keeps the lowest one, so that an earlier release can take over."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, Protocol

from flowplane_engine.core.records.events import FormatRaised
from flowplane_engine.core.rejections import CommandRejected, RejectionCode

if TYPE_CHECKING:
    from flowplane_engine.core.records.events import Event

DECISIONS_FORMAT: Final = 3
CONDITIONS_FORMAT: Final = 4
CONTROLS_FORMAT: Final = 5
FLOW_CONTROL_FORMAT: Final = 6
OUTAGES_FORMAT: Final = 7
INBOX_FORMAT: Final = 8
# The history stores the variables that calls inherit once, and an earlier release's view would miss them.
SHARED_VARIABLES_FORMAT: Final = INBOX_FORMAT
BUSINESS_ID_FORMAT: Final = INBOX_FORMAT
SETTINGS_FORMAT: Final = INBOX_FORMAT
GUESSES_FORMAT: Final = INBOX_FORMAT
LATEST_FORMAT: Final = INBOX_FORMAT

# Each format's first release, and the features that a refusal names by default.
_RELEASES: Final = {
    DECISIONS_FORMAT: ("1.2.0", "Decisions, forms and cron timers"),
    CONDITIONS_FORMAT: ("1.3.0", "Conditional events, ad hoc subprocesses and changes to user tasks"),
    CONTROLS_FORMAT: ("1.7.0", "Paused processes and changed limits"),
    FLOW_CONTROL_FORMAT: ("1.8.0", "Job priorities, job limits and cluster variables"),
    OUTAGES_FORMAT: ("1.9.0", "Releases of waiting timers"),
    INBOX_FORMAT: ("1.10.0", "Writes that wait for their turn"),
}


class _Data(Protocol):
    format: int


class _Emitter(Protocol):
    @property
    def state(self) -> _Data: ...

    def emit(self, event: Event) -> None: ...


def require_format(tokens: _Emitter, needed: int, max_format: int, feature: str = "") -> None:
    """Raise the data's format if it is lower. `max_format` is the highest one that all nodes read.

    `feature` is a plural for the refusal, such as "Idempotency keys".

    Raises:
        CommandRejected: a node could not read the data any more.
    """
    check_format(tokens.state, needed, max_format, feature)
    if tokens.state.format < needed:
        tokens.emit(FormatRaised(needed))


def check_format(state: _Data, needed: int, max_format: int, feature: str = "") -> None:
    """Refuse as `require_format` does, but change nothing."""
    if max(state.format, max_format) < needed:
        release, features = _RELEASES[needed]
        reason = f"{feature or features} need release {release} on all nodes. Try again after the upgrade."
        raise CommandRejected(RejectionCode.INVALID_STATE, reason)


def find_first_release(data_format: int) -> str:
    """Return the first release that reads a format."""
    return _RELEASES[data_format][0]
