"""Who is to do a user task, by when and how urgently. The task is a job, and these values are among its headers."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import Any, Final

import msgspec

from flowplane_engine.languages.feel import parse_temporal
from flowplane_engine.languages.feel.temporal import DateTime
from flowplane_engine.languages.local_times import find_due, from_local

HEADER_PREFIX: Final = "io.camunda.zeebe:"
DEFAULT_PRIORITY: Final = 50
MAX_PRIORITY: Final = 100
# Camunda 7 stores no longer texts either.
MAX_TEXT_LENGTHS: Final = {"name": 255, "description": 4000}

_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_decode_names = msgspec.json.Decoder(list[str]).decode


def write_time(milliseconds: int) -> str:
    """Return a time in UTC, in a form that sorts as text."""
    return (_EPOCH + timedelta(milliseconds=milliseconds)).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def read_time(text: str, zone: str = "") -> str:
    """Return a date or a date and time as `write_time` does. Without an offset it is in `zone`. Raises `ValueError`."""
    text = text.strip()
    with suppress(ValueError, OverflowError):
        # This is much faster than FEEL's parser, which is needed for named zones.
        moment = datetime.fromisoformat(text)
        time = (moment.replace(tzinfo=moment.tzinfo or UTC) - _EPOCH) // timedelta(milliseconds=1)
        return write_time(from_local(time, zone) if zone and moment.tzinfo is None else time)
    with suppress(ValueError, OverflowError):
        value = parse_temporal(text)
        if isinstance(value, DateTime):
            return write_time(find_due(value, 0, zone))
    raise ValueError("a date and time such as 2027-01-31T17:00:00Z")


def read_names(text: str) -> list[str]:
    """Return the names in a JSON list, or those between commas. Raises `ValueError`."""
    try:
        names = _decode_names(text) if text.startswith(("[", "{")) else text.split(",")
    except msgspec.DecodeError:
        raise ValueError("a list of strings") from None
    return [name.strip() for name in names if name.strip()]


def _read_priority(text: str) -> int:
    with suppress(ValueError):
        if (number := float(text)) in range(MAX_PRIORITY + 1):
            return int(number)
    raise ValueError(f"a whole number from 0 to {MAX_PRIORITY}")


# Each attribute's reader, which raises what it expects, and its value without a header.
_ATTRIBUTES: Final[dict[str, tuple[Callable[[str], Any], Any]]] = {
    "assignee": (str, None),
    "candidateGroups": (read_names, ()),
    "candidateUsers": (read_names, ()),
    "dueDate": (read_time, None),
    "followUpDate": (read_time, None),
    "priority": (_read_priority, DEFAULT_PRIORITY),
    # Releases before 1.3.0 did not record it.
    "creationDate": (read_time, write_time(0)),
    "formKey": (str, None),
    "externalReference": (str, None),
    # A task has these two only if a Camunda 7 model computes them, or a client has changed them.
    "name": (str, None),
    "description": (str, None),
}
ATTRIBUTE_NAMES: Final = frozenset(_ATTRIBUTES)


def read_attribute(headers: dict[str, str], name: str) -> Any:
    """Return an attribute of a user task. Earlier releases did not check them, so an invalid one counts as missing."""
    read, default = _ATTRIBUTES[name]
    text = headers.get(HEADER_PREFIX + name)
    try:
        return read(text) if text else default
    except ValueError:
        return default


def write_attributes(values: dict[str, Any]) -> dict[str, str]:
    """Return a client's changes to a user task as texts. What is None stays as it is."""
    given = {name: value for name, value in values.items() if value is not None}
    return {name: it if isinstance(it, str) else msgspec.json.encode(it).decode() for name, it in given.items()}


def find_problem(headers: dict[str, str]) -> str:
    """Return what is wrong with the attributes among these headers, as in "priority must be …", or ""."""
    for name, (read, _) in _ATTRIBUTES.items():
        if text := headers.get(HEADER_PREFIX + name):
            try:
                read(text)
            except ValueError as expected:
                return f"{name} must be {expected}, not {text[:100]!r}"
    return ""
