"""Turns errors into the problems that REST responds with."""

from __future__ import annotations

from http import HTTPStatus
from typing import Final

from flowplane_engine.node.gateway.statuses import NODE_ERRORS, to_rpc_error
from flowplane_engine.node.server import RpcStatus
from flowplane_engine.node.server.dispatch import explain_error
from flowplane_engine.node.server.http import HttpError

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


def describe_error(error: Exception, route: str) -> HttpError:
    """Return the problem for whatever a handler has raised."""
    if isinstance(error, HttpError):
        return error
    return to_http_error(*explain_error(to_rpc_error(error) if isinstance(error, NODE_ERRORS) else error, route))


def to_http_error(status: RpcStatus, message: str) -> HttpError:
    """Return the problem for a status of gRPC."""
    return HttpError(
        _HTTP_STATUSES.get(status, HTTPStatus.INTERNAL_SERVER_ERROR),
        message,
        title="INVALID_STATE" if status is RpcStatus.FAILED_PRECONDITION else status.name,
        headers=(("www-authenticate", "Bearer"),) if status is RpcStatus.UNAUTHENTICATED else (),
    )
