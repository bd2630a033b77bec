"""Reads and writes the tags, the business id and the runtime instructions of a process instance."""

from __future__ import annotations

from typing import TYPE_CHECKING, TypeAlias

from google.protobuf.message import DecodeError

from flowplane_engine.node.gateway.arguments import invalid_argument
from flowplane_engine.node.gateway.protocol import gateway

if TYPE_CHECKING:
    from collections.abc import Iterable


_Labelled: TypeAlias = (
    gateway.CreateProcessInstanceRequest
    | gateway.CreateProcessInstanceResponse
    | gateway.CreateProcessInstanceWithResultResponse
    | gateway.ActivatedJob
)


def read_labels(message: _Labelled) -> tuple[tuple[str, ...], str]:
    """Return a message's tags, and its business id or "". Raises `Refused`."""
    tags: tuple[str, ...] = ()
    try:
        if message.tags:
            tags = tuple([tag.decode() for tag in message.tags])
        return tags, message.businessId.decode()
    except UnicodeError:
        raise invalid_argument("A tag or the businessId is not valid UTF-8.") from None


def decode_business_id(content: bytes) -> str:
    """Return the business id of a message, a job's completion or an assignment. Raises `Refused`."""
    try:
        return content.decode()
    except UnicodeError:
        raise invalid_argument("The businessId is not valid UTF-8.") from None


def add_labels[Message: _Labelled](message: Message, tags: Iterable[str], business_id: str) -> Message:
    """Return the message with these tags and this business id."""
    for tag in tags:
        message.tags.append(tag.encode())
    if business_id:
        message.businessId = business_id.encode()
    return message


def read_ends(creation: gateway.CreateProcessInstanceRequest) -> tuple[str, ...]:
    """Return the ids of the elements after which a new instance is to be terminated. Raises `Refused`."""
    ends = []
    for instruction in creation.runtimeInstructions:
        try:
            (termination,) = gateway.RuntimeInstruction.FromString(instruction).terminate
            (element_id,) = termination.afterElementId
        except DecodeError, ValueError:
            raise invalid_argument("Each of the runtimeInstructions must terminate, with an afterElementId.") from None
        ends.append(element_id)
    return tuple(ends)


def add_ends(creation: gateway.CreateProcessInstanceRequest, element_ids: Iterable[str]) -> None:
    """Add instructions to terminate the new instance after any of these elements."""
    for element_id in element_ids:
        instruction = gateway.RuntimeInstruction(terminate=[gateway.RuntimeTermination(afterElementId=[element_id])])
        creation.runtimeInstructions.append(instruction.SerializeToString())
