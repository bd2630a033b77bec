"""Tokens for SASL OAUTHBEARER. They come only from a setting's own credentials, never from the node's identity."""

from __future__ import annotations

import asyncio
import base64
import re
import time
from http import HTTPStatus
from typing import TYPE_CHECKING, Final
from urllib.parse import quote, urlencode

import msgspec

from flowplane_engine import __version__
from flowplane_engine.support.sigv4 import Signer
from flowplane_engine.view.outbound.errors import RemoteFailed
from flowplane_engine.view.outbound.http_client import HttpClient, Response
from flowplane_engine.view.outbound.oauth import read_token
from flowplane_engine.view.outbound.rules import HttpRules
from flowplane_shared.addresses import parse_url

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.protocol.types import Json
    from flowplane_engine.view.destinations.kafka.settings import KafkaConnection

_RULES: Final = HttpRules("server", max_response_bytes=64 * 1024)
_HEADERS: Final = {"content-type": "application/x-www-form-urlencoded", "accept": "application/json"}
_MSK_SECONDS: Final = 900
# Providers limit or bill requests, and each broker's connection would make one at each retry.
_FAILURE_SECONDS: Final = 5
_REJECTED_SECONDS: Final = 60
# The endpoint's own description may quote the credentials.
_ADVICE: Final = {
    "invalid_client": " Check the client ID and secret.",
    "unauthorized_client": " Check the client ID and secret, and that it may use client credentials.",
    "invalid_scope": " Check the scope.",
}


def sign_msk_token(settings: KafkaConnection) -> str:
    """Return a presigned request, which the broker has IAM check."""
    keys = settings.aws_access_key_id, settings.aws_secret_access_key, settings.aws_session_token
    signer = Signer("kafka-cluster", settings.find_region(), *keys)
    url = signer.presign(f"kafka.{signer.region}.amazonaws.com", {"Action": "kafka-cluster:Connect"}, _MSK_SECONDS)
    return base64.urlsafe_b64encode(f"{url}&User-Agent=flowplane-engine%2F{__version__}".encode()).decode().rstrip("=")


class TokenEndpoint:
    """Exchanges client credentials for a token, which all connections of a setting share."""

    def __init__(self, settings: KafkaConnection, networks: Sequence[str]) -> None:
        self._settings = settings
        self._http_client = HttpClient(_RULES, networks, settings.oauth_ca_certificate)
        self._fetching = asyncio.Lock()
        self._token = self._failure = ""
        self._fetched_at = self._renew_at = 0.0

    async def provide_token(self) -> str:
        """Return a token with some lifetime left. Raises `RemoteFailed`."""
        async with self._fetching:
            if self._renew_at <= time.monotonic():
                try:
                    self._token, self._renew_at = _read_response(await self._request())
                    self._fetched_at = time.monotonic()
                    self._failure = ""
                except RemoteFailed as error:
                    self._failure = f"The token endpoint gave no token. {error}"
                    self._renew_at = time.monotonic() + max(_FAILURE_SECONDS, error.retry_after_seconds)
        if self._failure:
            raise RemoteFailed(self._failure)
        return self._token

    def note_rejection(self) -> None:
        """Renew the token early. Its issuer may have revoked it, or replaced its signing key."""
        self._renew_at = min(self._renew_at, self._fetched_at + _REJECTED_SECONDS)

    async def _request(self) -> Response:
        settings = self._settings
        target = parse_url(settings.oauth_token_url, allows_http=True)
        wanted = {"scope": settings.find_scope(), "audience": settings.oauth_audience}
        form = {"grant_type": "client_credentials"} | {name: it for name, it in wanted.items() if it}
        client = {"client_id": settings.oauth_client_id, "client_secret": settings.oauth_client_secret}
        basic = base64.b64encode(":".join(quote(it, safe="") for it in client.values()).encode()).decode()
        first = await self._http_client.send(
            target, _HEADERS | {"authorization": f"Basic {basic}"}, urlencode(form).encode()
        )
        is_refused = first.status in (HTTPStatus.BAD_REQUEST, HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN)
        if not is_refused or _decode(first).get("error") == "invalid_scope":
            return first
        # RFC 6749 has two places for the credentials, and many providers accept only one for a client.
        return await self._http_client.send(target, _HEADERS, urlencode(form | client).encode())


def _decode(response: Response) -> Json:
    try:
        return msgspec.json.decode(response.body, type=dict)
    except msgspec.MsgspecError, UnicodeError, RecursionError:
        return {}


def _read_response(response: Response) -> tuple[str, float]:
    answer = _decode(response)
    if refusal := _RULES.describe_refusal(response.status):
        advice = _ADVICE.get(str(answer.get("error")), "")
        raise RemoteFailed(refusal + advice, retry_after_seconds=response.retry_after_seconds)
    token, renew_at = read_token(answer)
    if not re.fullmatch("[!-~]+", token):
        raise RemoteFailed("Its access_token has characters that SASL cannot carry.")
    return token, renew_at
