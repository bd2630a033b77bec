"""The base of the events in `core.records.events`, which has their rules."""

from __future__ import annotations

import msgspec


class Event(msgspec.Struct, array_like=True, gc=False, tag_field="event"):
    """Base class of all events."""
