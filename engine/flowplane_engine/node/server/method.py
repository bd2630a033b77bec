"""The definition of a gRPC method."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import dataclass
from typing import Any, TypeAlias

from google.protobuf.message import Message

OwnHandler: TypeAlias = Callable[[str, Any], Any]


@dataclass(frozen=True, slots=True)
class Method:
    """A method of a service: its request class and its handler.

    A handler gets the request and returns the response (awaited) or, when `is_streaming`, an asynchronous iterator of
    responses. It ends a call with an error by raising `Refused`. When the client leaves or its deadline passes, what
    it has returned is cancelled. A handler that returns a `Reply` may need no task.

    `authorize` gets the value of the call's authorization header ("" without one) before the request is read, and
    raises `Refused` to refuse the call. It may return another handler for this call, which gets the client's user
    agent and the request.
    `take_metadata` gets a single response, and returns headers for it in ASCII.
    `authorize_request` is like `authorize`, but runs later and gets the request too.
    `handle_with_header` replaces the handler of a single response, and gets that header too.
    """

    # A protocol buffer's class, or one with the same `FromString` and `DESCRIPTOR`.
    request_type: type[Any]
    # The request is an instance of `request_type`, which a type checker cannot follow through a mapping of methods.
    handler: Callable[[Any], Awaitable[Message]] | Callable[[Any], AsyncIterator[Message]]
    is_streaming: bool = False
    authorize: Callable[[str], OwnHandler | None] | None = None
    take_metadata: Callable[[Any], list[tuple[str, str]]] | None = None
    authorize_request: Callable[[str, Any], None] | None = None
    handle_with_header: Callable[[str, Message], Awaitable[Message]] | None = None
