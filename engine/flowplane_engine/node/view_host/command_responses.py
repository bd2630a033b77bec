"""Turns the outcome of a command into the response that the view gets."""

from __future__ import annotations

from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING

from flowplane_engine.node.rest.problems import describe_error
from flowplane_engine.node.server.http import HttpResponse, describe_refusal
from flowplane_engine.support.replies import Reply, begin_reply

if TYPE_CHECKING:
    from collections.abc import Callable


def respond_to_view(begin: Callable[[str, bytes], Reply[bytes]], path: str, body: bytes) -> Reply[HttpResponse]:
    """Begin a command, and respond with the content of its reply, or with its error."""
    return begin_reply(partial(begin, path, body)).then(partial(_describe_outcome, path))


def _describe_outcome(path: str, read: Callable[[], bytes]) -> HttpResponse:
    try:
        return HttpResponse(HTTPStatus.OK, read())
    except Exception as error:  # noqa: BLE001 - the view always gets a response
        return describe_refusal(describe_error(error, path), path)
