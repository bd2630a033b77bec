"""The one exception with which a handler refuses a request, over gRPC and in every dialect of HTTP."""

from __future__ import annotations

from enum import IntEnum
from http import HTTPStatus
from typing import Final


class RpcStatus(IntEnum):
    """The outcome of a call, with gRPC's names and numbers."""

    OK = 0
    CANCELLED = 1
    UNKNOWN = 2
    INVALID_ARGUMENT = 3
    DEADLINE_EXCEEDED = 4
    NOT_FOUND = 5
    ALREADY_EXISTS = 6
    PERMISSION_DENIED = 7
    RESOURCE_EXHAUSTED = 8
    FAILED_PRECONDITION = 9
    ABORTED = 10
    OUT_OF_RANGE = 11
    UNIMPLEMENTED = 12
    INTERNAL = 13
    UNAVAILABLE = 14
    DATA_LOSS = 15
    UNAUTHENTICATED = 16


# Clients slow down and retry at 503, and look for the title RESOURCE_EXHAUSTED.
_HTTP_STATUSES: Final = {
    RpcStatus.INVALID_ARGUMENT: HTTPStatus.BAD_REQUEST,
    RpcStatus.UNAUTHENTICATED: HTTPStatus.UNAUTHORIZED,
    RpcStatus.PERMISSION_DENIED: HTTPStatus.FORBIDDEN,
    RpcStatus.NOT_FOUND: HTTPStatus.NOT_FOUND,
    RpcStatus.ALREADY_EXISTS: HTTPStatus.CONFLICT,
    RpcStatus.FAILED_PRECONDITION: HTTPStatus.CONFLICT,
    RpcStatus.ABORTED: HTTPStatus.CONFLICT,
    RpcStatus.UNIMPLEMENTED: HTTPStatus.NOT_IMPLEMENTED,
    RpcStatus.RESOURCE_EXHAUSTED: HTTPStatus.SERVICE_UNAVAILABLE,
    RpcStatus.UNAVAILABLE: HTTPStatus.SERVICE_UNAVAILABLE,
    RpcStatus.DEADLINE_EXCEEDED: HTTPStatus.GATEWAY_TIMEOUT,
}


class Refused(Exception):
    """A request is refused or has failed. The server of each dialect writes this in its own format.

    Code that gRPC can reach gives an `RpcStatus`, from which the HTTP status and the title follow.

    Attributes:
        detail: the sentence that the client reads.
        status: the status of an HTTP response.
        rpc_status: the status of a gRPC call, or None if the refusal was made with an HTTP status.
        title: a word that programs can match.
        headers: further headers of an HTTP response.
        is_partly_done: the request has changed something before it failed, so the audit trail must have it.
    """

    def __init__(
        self,
        detail: str,
        status: HTTPStatus | RpcStatus = HTTPStatus.BAD_REQUEST,
        title: str = "",
        *,
        headers: tuple[tuple[str, str], ...] = (),
        is_partly_done: bool = False,
    ) -> None:
        super().__init__(detail)
        self.detail = detail
        self.title = title or _choose_title(status)
        self.is_partly_done = is_partly_done
        self.headers = headers
        if status is RpcStatus.UNAUTHENTICATED:
            self.headers += (("www-authenticate", "Bearer"),)
        self.rpc_status: RpcStatus | None = None
        if isinstance(status, RpcStatus):
            self.rpc_status = status
            status = _HTTP_STATUSES.get(status, HTTPStatus.INTERNAL_SERVER_ERROR)
        self.status: HTTPStatus = status


def _choose_title(status: HTTPStatus | RpcStatus) -> str:
    if status is RpcStatus.FAILED_PRECONDITION:
        return "INVALID_STATE"
    if isinstance(status, RpcStatus):
        return status.name
    if status is HTTPStatus.BAD_REQUEST:
        return "INVALID_ARGUMENT"
    return status.phrase
