"""Turns errors into the problems that REST responds with."""

from __future__ import annotations

from flowplane_engine.node.gateway.statuses import NODE_ERRORS, to_rpc_error
from flowplane_engine.node.server.dispatch import explain_error
from flowplane_engine.protocol.refusals import Refused


def describe_error(error: Exception, route: str) -> Refused:
    """Return the problem for whatever a handler has raised."""
    if isinstance(error, Refused):
        return error
    if isinstance(error, NODE_ERRORS):
        return to_rpc_error(error)
    status, detail = explain_error(error, route)
    return Refused(detail, status)
