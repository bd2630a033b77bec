"""Sends a REST connector's request, with its authentication and redirects."""

from __future__ import annotations

import asyncio
import base64
import time
import zlib
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import lru_cache
from http import HTTPStatus
from typing import TYPE_CHECKING, Final
from urllib.parse import urljoin

from flowplane_engine.languages.bpmn.http_settings import REST_AUTHENTICATIONS
from flowplane_engine.view.connectors import content
from flowplane_engine.view.connectors.content import to_text
from flowplane_engine.view.connectors.errors import RestCallFailed, Unusable
from flowplane_engine.view.connectors.rest_request import READING_METHODS, OutgoingRequest, read_target
from flowplane_engine.view.outbound.errors import RemoteFailed
from flowplane_engine.view.outbound.http_client import HttpClient, Response, Timeouts
from flowplane_engine.view.outbound.oauth import read_token
from flowplane_engine.view.outbound.rules import HttpRules

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.protocol.types import Json
    from flowplane_engine.view.connectors.vault import Vault

MAX_RESPONSE_BYTES: Final = 4 * 1024 * 1024
_RULES: Final = HttpRules("server", max_response_bytes=MAX_RESPONSE_BYTES + 1)
_LOOKUPS: Final = 32
_MAX_REDIRECTS: Final = 5
_REPEATING: Final = (HTTPStatus.TEMPORARY_REDIRECT, HTTPStatus.PERMANENT_REDIRECT)
_REDIRECTS: Final = (HTTPStatus.MOVED_PERMANENTLY, HTTPStatus.FOUND, HTTPStatus.SEE_OTHER, *_REPEATING)
# Any other header may be a credential.
_PUBLIC_HEADERS: Final = ("accept", "accept-encoding", "accept-language", "user-agent")
_MAX_TOKENS: Final = 100


@dataclass(slots=True)
class _Token:
    value: str = ""
    expires_at: float = 0
    fetching: asyncio.Lock = field(default_factory=asyncio.Lock)


class RestClient:
    """Every request obeys the address rules. All coroutines raise `Unusable` and `RestCallFailed`."""

    def __init__(self, networks: Sequence[str]) -> None:
        self._http_client = HttpClient(_RULES, networks, lookups=_LOOKUPS)
        self._find_token = lru_cache(_MAX_TOKENS)(lambda *_: _Token())

    async def call(self, request: OutgoingRequest, inputs: Json, vault: Vault) -> Response:
        """Return the last response, whatever its status."""
        settings = content.read_context(inputs.get("authentication"), "authentication")
        token = await self._authenticate(request, settings, vault)
        choice = inputs.get("followRedirects")
        for _ in range(_MAX_REDIRECTS + 1):
            response = await self._send(request)
            if token and response.status == HTTPStatus.UNAUTHORIZED:
                token.expires_at = 0
            is_redirect = response.status in _REDIRECTS and b"location" in response.headers
            # Earlier templates have no such choice.
            is_safe = request.method in READING_METHODS or response.status == HTTPStatus.SEE_OTHER
            if not is_redirect or not (is_safe if choice is None else content.is_true(choice)):
                return response
            request = _redirect(request, response)
        raise RestCallFailed(f"The server redirects more than {_MAX_REDIRECTS} times.")

    async def _send(self, request: OutgoingRequest) -> Response:
        timeouts = Timeouts(request.connect_seconds, request.read_seconds)
        try:
            response = await self._http_client.send(
                request.target, request.headers, request.body, request.method, timeouts
            )
        except RemoteFailed as error:
            # Models expect this code whenever no response arrives, also if the connection is refused or lost.
            raise RestCallFailed(str(error), HTTPStatus.REQUEST_TIMEOUT) from None
        body = response.body
        if response.headers.get(b"content-encoding", b"").lower() == b"gzip" and 0 < len(body) <= MAX_RESPONSE_BYTES:
            unpacker = zlib.decompressobj(zlib.MAX_WBITS | 16)
            with suppress(zlib.error):
                body = unpacker.decompress(body, MAX_RESPONSE_BYTES + 1)
            if not unpacker.eof and len(body) <= MAX_RESPONSE_BYTES:
                raise RestCallFailed("The server's response is not valid gzip.")
        if len(body) > MAX_RESPONSE_BYTES:
            raise RestCallFailed(
                f"The server's response has more than {MAX_RESPONSE_BYTES >> 20} MB.", is_retryable=False
            )
        return response._replace(body=body)

    async def _authenticate(self, request: OutgoingRequest, settings: Json, vault: Vault) -> _Token | None:
        token = None
        headers = {}
        match settings.get("type") or ("" if any(settings.values()) else "noAuth"):
            case "noAuth":
                pass
            case "basic":
                headers = _make_basic(_require(settings, "username"), to_text(settings.get("password")), vault)
            case "bearer":
                headers = {"authorization": f"Bearer {_require(settings, 'token').strip()}"}
            case "apiKey" if to_text(settings.get("apiKeyLocation")).lower() == "query":
                request.add_query({_require(settings, "name"): _require(settings, "value")})
            case "apiKey":
                headers = {_require(settings, "name"): _require(settings, "value")}
            case "oauth-client-credentials-flow":
                token = await self._provide_token(request, settings, vault)
                vault.hide(token.value)
                headers = {"authorization": f"Bearer {token.value}"}
            case _:
                raise Unusable(f"The value of authentication.type must be one of {', '.join(REST_AUTHENTICATIONS)}.")
        request.headers |= content.read_headers(headers)
        return token

    async def _provide_token(self, request: OutgoingRequest, settings: Json, vault: Vault) -> _Token:
        target = read_target(_require(settings, "oauthTokenEndpoint"))
        client = {"client_id": _require(settings, "clientId"), "client_secret": _require(settings, "clientSecret")}
        scopes = settings.get("scopes")
        scope = " ".join(map(to_text, scopes)) if isinstance(scopes, list) else scopes
        form = {
            "grant_type": "client_credentials",
            "scope": scope or None,
            "audience": settings.get("audience") or None,
        }
        headers = {"content-type": content.FORM, "accept": "application/json"}
        if settings.get("clientAuthentication") == "credentialsBody":
            form |= client
        else:
            headers |= _make_basic(client["client_id"], client["client_secret"], vault)
        body = content.encode_form(form).encode()
        token = self._find_token(target, body, headers.get("authorization"))
        async with token.fetching:
            if token.expires_at <= time.monotonic():
                try:
                    response = await self._send(
                        replace(request, method="POST", target=target, headers=headers, body=body)
                    )
                    token.value, token.expires_at = _read_token(response)
                except RestCallFailed as error:
                    raise RestCallFailed(
                        f"The token endpoint gave no token. {error}",
                        error.status,
                        error.response,
                        is_retryable=error.is_retryable,
                    ) from None
        return token


def _read_token(response: Response) -> tuple[str, float]:
    if refusal := _RULES.describe_refusal(response.status):
        raise RestCallFailed(refusal, response.status, response)
    try:
        return read_token(content.decode_body(response.body, ""))
    except RemoteFailed as error:
        raise RestCallFailed(str(error)) from None


def _require(settings: Json, name: str) -> str:
    if not (text := to_text(settings.get(name))):
        raise Unusable(f"The value of authentication.{name} is missing.")
    return text


def _make_basic(user: str, password: str, vault: Vault) -> dict[str, str]:
    vault.hide(encoded := base64.b64encode(f"{user}:{password}".encode()).decode())
    return {"authorization": f"Basic {encoded}"}


def _redirect(request: OutgoingRequest, response: Response) -> OutgoingRequest:
    before = request.target
    try:
        target = read_target(urljoin(before.origin + before.path, response.headers[b"location"].decode()))
    except Unusable, ValueError:
        raise RestCallFailed("The server redirects to a URL that is not valid.") from None
    following = replace(request, target=target)
    becomes_read = request.method == "POST" or (response.status == HTTPStatus.SEE_OTHER and request.method != "HEAD")
    if becomes_read and response.status not in _REPEATING:
        following.method = "GET"
        following.body = b""
    if target.origin != before.origin:
        if following.body:
            raise RestCallFailed(
                "The server redirects the body to another host. Use the final URL.", is_retryable=False
            )
        following.headers = {name: value for name, value in request.headers.items() if name in _PUBLIC_HEADERS}
    return following
