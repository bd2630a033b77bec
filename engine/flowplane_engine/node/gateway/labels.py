"""Reads and writes tags, business ids and runtime instructions, which are newer than our classes of the protocol."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, TypeVar

from google.protobuf.empty_pb2 import Empty
from google.protobuf.message import DecodeError
from google.protobuf.unknown_fields import UnknownFieldSet

from flowplane_engine.node.gateway.arguments import invalid_argument
from flowplane_engine.node.gateway.later_fields import encode_field, read_field

if TYPE_CHECKING:
    from collections.abc import Iterable

    from google.protobuf.message import Message

    from flowplane_engine.core.tables.instances import ElementInstance

_Message = TypeVar("_Message", bound="Message")
# The numbers of `tags` and `businessId`. Those from 1000 on are our own: they carry what only REST shows.
_NUMBERS: Final = {
    "CreateProcessInstanceRequest": (9, 10),
    "CreateProcessInstanceResponse": (6, 7),
    "CreateProcessInstanceWithResultResponse": (7, 8),
    "ActivatedJob": (18, 1000),
}
_ROOT_KEY: Final = 1001
_RUNTIME_INSTRUCTIONS: Final = 8


def read_labels(message: Message) -> tuple[tuple[str, ...], str]:
    """Return a message's tags, each once, and its business id or "". Raises `Refused`."""
    if not UnknownFieldSet(message):
        return (), ""
    try:
        tags, ids = ([it.decode() for it in read_field(message, number)] for number in _NUMBERS[type(message).__name__])
    except UnicodeError:
        raise invalid_argument("A tag or the businessId is not valid UTF-8.") from None
    return tuple(dict.fromkeys(tags)), ids[-1] if ids else ""


def add_labels(message: _Message, tags: Iterable[str], business_id: str) -> _Message:
    """Return the message with these tags and this business id."""
    tags_number, id_number = _NUMBERS[type(message).__name__]
    for tag in tags:
        message.MergeFromString(encode_field(tags_number, tag.encode()))
    if business_id:
        message.MergeFromString(encode_field(id_number, business_id.encode()))
    return message


def label_job(job: Message, instance: ElementInstance) -> None:
    """Add what a job gets from its process instance. A called one inherits the business id, but no tags."""
    add_labels(job, instance.tags, instance.root.business_id)
    if instance.top is not None:
        job.MergeFromString(encode_field(_ROOT_KEY, b"%d" % instance.top.key))


def read_root_key(job: Message) -> int:
    """Return the top-level instance of a job in a called process, or 0."""
    return max(map(int, read_field(job, _ROOT_KEY)), default=0)


def read_ends(creation: Message) -> tuple[str, ...]:
    """Return the ids of the elements after which a new instance is to be terminated. Raises `Refused`."""
    ends = []
    for instruction in read_field(creation, _RUNTIME_INSTRUCTIONS):
        try:
            (termination,) = read_field(Empty.FromString(instruction), 1)
            (element_id,) = read_field(Empty.FromString(termination), 1)
            ends.append(element_id.decode())
        except (DecodeError, ValueError):
            raise invalid_argument("Each of the runtimeInstructions must terminate, with an afterElementId.") from None
    return tuple(dict.fromkeys(ends))


def add_ends(creation: Message, element_ids: Iterable[str]) -> None:
    """Add what `read_ends` returns."""
    for element_id in element_ids:
        creation.MergeFromString(
            encode_field(_RUNTIME_INSTRUCTIONS, encode_field(1, encode_field(1, element_id.encode())))
        )
