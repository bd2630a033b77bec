"""Runs the commands of the view, and turns their outcomes into its responses. None takes a task of its own."""

from __future__ import annotations

from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING

from flowplane_engine.node.rest.problems import describe_error
from flowplane_engine.node.server.http import HttpResponse, describe_refusal
from flowplane_engine.node.server.http_head import HttpHead
from flowplane_engine.node.server.trace_context import AUTHOR_ID
from flowplane_engine.protocol import messages
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.support.replies import Reply, begin_reply

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.node.server.http import HttpService


def run_view_command(service: HttpService, command: messages.Command) -> Reply[bytes]:
    """Begin a command as its author, and return the encoded response."""
    AUTHOR_ID.set(command.author_id)
    head = HttpHead(
        command.method,
        command.path,
        content_type=command.content_type,
        idempotency_key=command.idempotency_key,
        traceparent=command.traceparent,
    )
    return begin_reply(lambda: service(head)(command.body)).then(partial(_encode_response, command.path))


def respond_to_view(begin: Callable[[str, bytes], Reply[bytes]], path: str, body: bytes) -> Reply[HttpResponse]:
    """Begin a command, and respond with the content of its reply, or with its error."""
    return begin_reply(partial(begin, path, body)).then(partial(_describe_outcome, path))


def _encode_response(path: str, read: Callable[[], HttpResponse]) -> bytes:
    try:
        response = read()
    except Refused as error:
        response = describe_refusal(error, path)
    return messages.encode(messages.Response(response.status, response.body))


def _describe_outcome(path: str, read: Callable[[], bytes]) -> HttpResponse:
    try:
        return HttpResponse(HTTPStatus.OK, read())
    except Exception as error:  # noqa: BLE001 - the view always gets a response
        return describe_refusal(describe_error(error, path), path)
