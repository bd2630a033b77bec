"""HTTP requests that are not gRPC calls, as their service sees them over HTTP/1.1 and HTTP/2 alike."""

from __future__ import annotations

import json
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from http import HTTPStatus
from typing import TYPE_CHECKING, NamedTuple, TypeAlias

from flowplane_engine.node.server.http_head import HttpHead
from flowplane_engine.node.server.limits import BUFFERED_FILES_BYTES, MEGABYTE
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.routes.dialects import is_camunda7
from flowplane_engine.support.refused_clients import REFUSED_CLIENTS
from flowplane_shared.client_limits import ClientLimit

if TYPE_CHECKING:
    from flowplane_engine.node.server.limits import ByteBudget


class HttpResponse(NamedTuple):
    """An HTTP response. `is_partly_done` comes from a `Refused`, and is not sent."""

    status: HTTPStatus
    body: bytes = b""
    content_type: str = "application/json"
    headers: tuple[tuple[str, str], ...] = ()
    is_partly_done: bool = False

    def list_headers(self) -> list[tuple[str, str]]:
        """Return all headers, including those that describe the body."""
        if self.status is HTTPStatus.NO_CONTENT:
            return list(self.headers)
        return [("content-type", self.content_type), ("content-length", str(len(self.body))), *self.headers]


def describe_refusal(refusal: Refused, target: str) -> HttpResponse:
    """Return the response to a refused request, as problem details (RFC 9457) unless its dialect has another form."""
    if is_camunda7(target):
        return _describe_exception(refusal)
    problem = {
        "type": "about:blank",
        "title": refusal.title,
        "status": refusal.status.value,
        "detail": refusal.detail,
        "instance": target.partition("?")[0],
    }
    body = json.dumps(problem).encode()
    return HttpResponse(refusal.status, body, "application/problem+json", refusal.headers, refusal.is_partly_done)


def _describe_exception(refusal: Refused) -> HttpResponse:
    """Camunda 7 names a Java exception, which a refusal may have as its title. Its clients know no status 409."""
    status = refusal.status
    kind = "RestException"
    if refusal.title.endswith("Exception"):
        kind = refusal.title
    elif status in (HTTPStatus.BAD_REQUEST, HTTPStatus.NOT_FOUND):
        kind = "InvalidRequestException"
    elif status is HTTPStatus.FORBIDDEN:
        kind = "AuthorizationException"
    elif status is HTTPStatus.CONFLICT:
        status = HTTPStatus.BAD_REQUEST
    body = json.dumps({"type": kind, "message": refusal.detail, "code": None}).encode()
    return HttpResponse(status, body, headers=refusal.headers, is_partly_done=refusal.is_partly_done)


# Gets a request's body, and raises nothing. Its task is cancelled when the client leaves.
Responder: TypeAlias = Callable[[bytes], Awaitable[HttpResponse]]
# Accepts a request before its body is read, or raises `Refused`.
HttpService: TypeAlias = Callable[[HttpHead], Responder]


@dataclass(frozen=True, slots=True)
class FileResponder:
    """A responder whose requests and responses are longer than others, and may have less of the server's memory.

    With a `budget`, its requests count against that instead of the server's.
    """

    respond: Responder
    max_body_bytes: int
    budget: ByteBudget | None = None

    def __call__(self, body: bytes) -> Awaitable[HttpResponse]:
        """Respond."""
        return self.respond(body)


def serve_nothing(_: HttpHead) -> Responder:
    """Refuse every request, for a server that has only gRPC methods."""
    raise Refused("This address speaks gRPC.", HTTPStatus.NOT_FOUND)


def check_body_length(responder: Responder | None, length: int, usual_bytes: int) -> None:
    """Raise `Refused` for a body that is too long."""
    limit_bytes = usual_bytes
    if type(responder) is FileResponder:
        limit_bytes = responder.max_body_bytes
    if length > limit_bytes:
        detail = f"The request is too long. The limit is {limit_bytes} bytes."
        raise Refused(detail, HTTPStatus.REQUEST_ENTITY_TOO_LARGE)


def choose_budget(responder: Responder | None, usual: ByteBudget) -> ByteBudget:
    """Return the memory budget that a request counts against."""
    if type(responder) is FileResponder and responder.budget:
        return responder.budget
    return usual


def reserve_body(responder: Responder | None, budget: ByteBudget, size: int) -> None:
    """Count a part of a body against the server's memory, or raise `Refused`."""
    if _lacks_memory_for_file(responder, budget, size) or not budget.reserve(size):
        raise _refuse_for_memory()


def fit_response(responder: Responder, budget: ByteBudget, head: HttpHead, response: HttpResponse) -> HttpResponse:
    """Return the response, or a refusal of a large download while too much waits for slow clients."""
    size = len(response.body)
    is_refused = size > MEGABYTE and head.method == "GET" and _lacks_memory_for_file(responder, budget, size)
    if is_refused:
        return describe_refusal(_refuse_for_memory(), head.target)
    return response


def _lacks_memory_for_file(responder: Responder | None, budget: ByteBudget, size: int) -> bool:
    return type(responder) is FileResponder and budget.used_by_all + size > BUFFERED_FILES_BYTES


def _refuse_for_memory() -> Refused:
    REFUSED_CLIENTS.note(ClientLimit.BUFFERS)
    detail = "The server has no room for another long request now. Try again later."
    return Refused(detail, HTTPStatus.SERVICE_UNAVAILABLE, title="RESOURCE_EXHAUSTED")
