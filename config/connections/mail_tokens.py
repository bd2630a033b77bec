"""Gets a mail server's access tokens with OAuth's grant for client credentials."""

from __future__ import annotations

import re
import time

import urllib3

from common.tls_clients import make_client_context
from config.connections.mail import OAuthClient

TIMEOUT_SECONDS = 5.0
# Each client's token, and until when it is used.
_tokens: dict[OAuthClient, tuple[str, float]] = {}


class TokenEndpointUnreachable(OSError):
    """The token endpoint has not responded. Like a mail server's outage, this delays all mail."""


class TokenRefused(OSError):
    """The token endpoint has responded without a token, for example because the secret has expired."""


def provide_token(client: OAuthClient, secret: str) -> str:
    """Return a token in the first half of its lifetime. Raises `OSError`."""
    token, renew_at = _tokens.get(client, ("", 0.0))
    if time.monotonic() >= renew_at:
        token, seconds = _fetch_token(client, secret)
        _tokens[client] = token, time.monotonic() + seconds / 2
    return token


def forget_token(client: OAuthClient) -> None:
    """Drop a token that the mail server has refused."""
    _tokens.pop(client, None)


def _fetch_token(client: OAuthClient, secret: str) -> tuple[str, int]:
    form = {"grant_type": "client_credentials", "client_id": client.client_id, "client_secret": secret}
    if client.scope:
        form["scope"] = client.scope
    try:
        with urllib3.PoolManager(timeout=TIMEOUT_SECONDS, retries=False, ssl_context=make_client_context()) as pool:
            granted = pool.request("POST", client.token_url, fields=form, encode_multipart=False).json()
        if not re.fullmatch("[!-~]+", granted["access_token"]):
            raise TokenRefused
        return granted["access_token"], int(granted.get("expires_in", 0))
    except urllib3.exceptions.HTTPError:
        raise TokenEndpointUnreachable from None
    except ValueError, LookupError, TypeError:
        raise TokenRefused from None
