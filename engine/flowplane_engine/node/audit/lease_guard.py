"""Refuses tokens, passwords and links to documents while a node may have missed a revocation."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final

from flowplane_engine.node.rest.attachments import LINK_PATH
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.protocol.routes.dialects import Dialect

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.node.audit.access_lease import AccessLease
    from flowplane_engine.node.gateway.access.authentication import TokenVerifier
    from flowplane_engine.node.server import RpcServer
    from flowplane_engine.node.server.http import Responder
    from flowplane_engine.node.server.http_head import HttpHead
    from flowplane_engine.node.server.method import OwnHandler

_NO_MAJORITY: Final = (
    "This node cannot reach enough other nodes to learn of revoked tokens. Nothing was done. Try again soon."
)


def guard_server(server: RpcServer, lease: AccessLease, verifier: TokenVerifier) -> None:
    """Make a server's requests wait for the lease, and need it. Call this before the server starts."""
    service = server.service

    def route(head: HttpHead) -> Responder:
        if not lease.is_valid and _needs_lease(head, verifier):
            raise Refused(_NO_MAJORITY, RpcStatus.UNAVAILABLE)
        return service(head)

    def admit(authorize: Callable[[str], OwnHandler | None], header: str) -> OwnHandler | None:
        if not lease.is_valid:
            raise Refused(_NO_MAJORITY, RpcStatus.UNAVAILABLE)
        return authorize(header)

    server.find_wait = lease.find_wait
    server.service = route
    server.methods = {
        path: replace(method, authorize=partial(admit, method.authorize)) if method.authorize else method
        for path, method in server.methods.items()
    }


def _needs_lease(head: HttpHead, verifier: TokenVerifier) -> bool:
    if Dialect.REST.read_path(head.target).startswith(LINK_PATH):
        return True
    # The console must still show what is wrong with the cluster. Its tokens last a minute.
    return bool(head.authorization) and not verifier.opens_only_view(head.authorization)
