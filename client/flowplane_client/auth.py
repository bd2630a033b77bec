"""Where a program's access tokens come from."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Any, Protocol

from flowplane_client.errors import InvalidRequest, NotAuthenticated
from flowplane_client.transport import Transport, read_content


class TokenSource(Protocol):
    """Provides the token of each request."""

    def get_token(self, transport: Transport, refused: str = "") -> str:
        """Return a valid token, and if possible another one than `refused`."""


def request_token(transport: Transport, *, is_single_use: bool = False, **form: str) -> dict[str, Any]:
    """Return the token endpoint's answer, with the time `renew_at`."""
    try:
        answer = read_content(transport.send("POST", "/oauth/token", data=form, is_change=is_single_use))
    except InvalidRequest as error:
        if "status" in error.problem:
            raise NotAuthenticated(str(error), error.problem) from None
        raise
    return {**answer, "renew_at": time.time() + 0.8 * answer["expires_in"]}


class FixedToken:
    """An access token that was issued elsewhere."""

    def __init__(self, token: str) -> None:
        self._token = token.strip().removeprefix("Bearer ")

    def get_token(self, transport: Transport, refused: str = "") -> str:
        """Return the token."""
        return self._token


class _Grant:
    def __init__(self, make_form: Callable[[], dict[str, str]]) -> None:
        self._make_form = make_form
        self._issued: dict[str, Any] = {"renew_at": 0}

    def get_token(self, transport: Transport, refused: str = "") -> str:
        """Return the token in memory, or a new one."""
        if time.time() >= self._issued["renew_at"] or self._issued["access_token"] == refused:
            self._issued = request_token(transport, is_single_use=False, **self._make_form())
        return str(self._issued["access_token"])


class ClientCredentials(_Grant):
    """An API credential with its secret."""

    def __init__(self, client_id: str, client_secret: str) -> None:
        form = {"grant_type": "client_credentials", "client_id": client_id, "client_secret": client_secret}
        super().__init__(lambda: form)


class TokenExchange(_Grant):
    """An API credential that trusts a job's or pod's own token. That token rotates, so each exchange reads it."""

    def __init__(self, client_id: str, read_identity_token: Callable[[], str]) -> None:
        form = {
            "grant_type": "urn:ietf:params:oauth:grant-type:token-exchange",
            "subject_token_type": "urn:ietf:params:oauth:token-type:jwt",
            "client_id": client_id,
        }
        super().__init__(lambda: form | {"subject_token": read_identity_token().strip()})
