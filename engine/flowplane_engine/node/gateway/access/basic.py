"""HTTP Basic below /engine-rest, whose clients cannot fetch tokens. The services behind it see only the token."""

from __future__ import annotations

import base64
from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from flowplane_engine.node.gateway.access.token_exchange import TokenExchange, refuse_password
from flowplane_engine.node.server.admission import NOBODY
from flowplane_engine.node.server.http import FileResponder, check_body_length, describe_refusal
from flowplane_engine.node.server.limits import ByteBudget, Limits
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.routes.dialects import is_camunda7

if TYPE_CHECKING:
    from flowplane_engine.node.gateway.access.authentication import TokenVerifier
    from flowplane_engine.node.server.http import HttpResponse, HttpService, Responder
    from flowplane_engine.node.server.http_head import HttpHead

_MAX_BODY_BYTES: Final = Limits().message_bytes
# A client's first request may upload a File variable of the largest size.
_MAX_UNCHECKED_BYTES: Final = 3 * _MAX_BODY_BYTES
_MISSING: Final = "Send a credential's client id and secret as user and password (HTTP Basic), or an access token."
# Desktop programs that are built on a browser may send the second one.
_NO_WEB_PAGE: Final = ("", "file://")


class BasicAccess:
    """Passes requests on to a service, with a token in the place of a user and password."""

    def __init__(self, service: HttpService, verifier: TokenVerifier, exchange: TokenExchange) -> None:
        self._service = service
        self._verifier = verifier
        self._exchange = exchange
        # Strangers get their own share of the memory, so that they keep out no client that has a token.
        self._unchecked_bodies = ByteBudget(2 * _MAX_UNCHECKED_BYTES)
        # The tokens of the calls in progress, by the header that the client has sent.
        self._in_use: dict[str, list[str]] = {}

    def route(self, head: HttpHead) -> Responder:
        """Accept a request by its head, or raise `Refused`."""
        scheme, _, encoded = head.authorization.partition(" ")
        if scheme.lower() == "bearer" or not is_camunda7(head.target):
            return self._service(head)
        if head.origin not in _NO_WEB_PAGE:
            # A browser remembers a password, and would add it to the requests of any page.
            raise Refused("A request from a web page needs an access token.", HTTPStatus.FORBIDDEN)
        if scheme.lower() != "basic":
            raise refuse_password(_MISSING)
        credentials = _read_credentials(encoded)
        respond = partial(self._respond, head, credentials)
        bearer = self._exchange.find(credentials)
        if bearer is None:
            return FileResponder(respond, _MAX_UNCHECKED_BYTES, self._unchecked_bodies)
        # Only the routes of files have other limits, and a second lookup would slow all others down.
        if "/data" in head.target:
            responder = self._service(replace(head, authorization=bearer))
            if isinstance(responder, FileResponder):
                return FileResponder(respond, responder.max_body_bytes)
        return respond

    def identify(self, header: str) -> str | None:
        """Return whose header this is, or None for a password without a valid token, which it may still get."""
        scheme, _, encoded = header.partition(" ")
        if scheme.lower() != "basic":
            return self._verifier.identify(header)
        try:
            credentials = _read_credentials(encoded)
        except Refused:
            return NOBODY
        bearer = self._exchange.read_kept(credentials)
        return None if bearer is None else self._verifier.identify(bearer) or None

    def explain_revocation(self, header: str, *, is_new_version: bool = False) -> str:
        """Return why the admitted calls with this header must end, or "". The header may have any scheme."""
        explain = partial(self._verifier.explain_revocation, is_new_version=is_new_version)
        return max(map(explain, set(self._in_use.get(header, [header]))))

    async def _respond(self, head: HttpHead, credentials: str, body: bytes) -> HttpResponse:
        try:
            # The token may have been revoked while the body arrived.
            bearer = self._exchange.find(credentials) or await self._exchange.fetch(credentials)
            responder = self._service(replace(head, authorization=bearer))
            check_body_length(responder, len(body), _MAX_BODY_BYTES)
        except Refused as refusal:
            return describe_refusal(refusal, head.target)
        in_use = self._in_use.setdefault(head.authorization, [])
        in_use.append(bearer)
        try:
            return await responder(body)
        finally:
            in_use.remove(bearer)
            if not in_use:
                del self._in_use[head.authorization]


def _read_credentials(encoded: str) -> str:
    try:
        credentials = base64.b64decode(encoded.strip(), validate=True).decode()
    except ValueError:
        raise refuse_password("The authorization header is not valid HTTP Basic.") from None
    client_id, _, secret = credentials.partition(":")
    if not client_id or not secret:
        raise refuse_password(_MISSING)
    return credentials
