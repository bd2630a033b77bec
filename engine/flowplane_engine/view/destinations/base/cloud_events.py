"""Writes a transition as a CloudEvent 1.0 in the JSON format."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final, NamedTuple

import msgspec

from flowplane_engine.support.times import to_datetime
from flowplane_engine.view.destinations.base.event_types import PREFIX

if TYPE_CHECKING:
    from flowplane_engine.view.feeds.transitions.transition import Transition

_SHORT_LENGTH: Final = 100


class Encoded(NamedTuple):
    """An event, and what it was made from."""

    transition: Transition
    content: bytes
    is_shortened: bool = False


def encode(source: str, transition: Transition) -> Encoded:
    """Return the whole event."""
    data = dict(transition.members)
    if "value" in data:
        data |= _read_value(data.pop("value"))
    return Encoded(transition, _wrap(source, transition, data))


def shorten(source: str, transition: Transition) -> Encoded:
    """Return the event without a variable's value and without long texts."""
    data = {name: it for name, it in transition.members.items() if name != "value" and len(str(it)) <= _SHORT_LENGTH}
    return Encoded(transition, _wrap(source, transition, data | {"is_shortened": True}), is_shortened=True)


def _wrap(source: str, transition: Transition, data: dict[str, Any]) -> bytes:
    return msgspec.json.encode(
        {
            "specversion": "1.0",
            "id": transition.id,
            "source": source,
            "type": PREFIX + transition.type,
            "subject": transition.members["instance_key"],
            "time": to_datetime(transition.time),
            "datacontenttype": "application/json",
            **({"traceparent": transition.traceparent} if transition.traceparent else {}),
            "data": data,
        }
    )


def _read_value(text: str) -> dict[str, Any]:
    try:
        return {"value": msgspec.json.decode(text, type=msgspec.Raw)}
    except msgspec.DecodeError, RecursionError:
        # The view keeps only the start of a long value.
        return {"is_shortened": True}
