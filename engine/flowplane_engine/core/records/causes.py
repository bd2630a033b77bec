"""Why a wait has ended or an element has begun. Only the view reads these, and releases before 1.7.0 skip them."""

from __future__ import annotations

import msgspec

# Characters of each text that a client has chosen.
MAX_CAUSE_LENGTH = 1000

# The sources of variables that are no element's output. Releases before 1.7.0 neither write nor read a source.
UNKNOWN_SOURCE = 0
FROM_INPUT = -1
FROM_CLIENT = -2


class _Cause(msgspec.Struct, array_like=True, gc=False, frozen=True):
    """Stored within events, so the rules of `core.records.events` apply."""


class MessageReceipt(_Cause, tag=1, frozen=True):
    """A message has reached a subscription. With a `subscription_key` of 0, it has reached a start event."""

    message_key: int
    subscription_key: int
    correlation_key: str = ""


class ThrownError(_Cause, tag=2, frozen=True):
    """A worker has thrown an error out of its job."""

    code: str
    message: str
