"""Why a request gets no slot in a pool."""

from __future__ import annotations

from common.errors import Temporary


class NoSlot(Temporary):
    """The request got no slot, so its call was not sent."""


class ShareUsedUp(NoSlot):
    """The organization's other requests use its whole share of a pool."""

    code = "too_many_requests"
    http_status = 429


class NotResponding(NoSlot):
    """The cluster or store has just let a call time out, so it is not called again yet."""
