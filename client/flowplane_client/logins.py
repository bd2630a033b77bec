"""A person's login: its start by device code (RFC 8628), its renewal and its end."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from contextlib import closing
from typing import Any

from flowplane_client.auth import request_token
from flowplane_client.contexts import Config, Context, changing_config, read_config
from flowplane_client.errors import NotAuthenticated, OutcomeUnknown, Unavailable
from flowplane_client.transport import Transport, read_content

CLIENT_ID = "flowplane-cli"
_DEVICE_GRANT = "urn:ietf:params:oauth:grant-type:device_code"


def log_in(transport: Transport, scopes: Sequence[str], show_code: Callable[[dict[str, Any]], None]) -> Context:
    """Wait until the person has confirmed the code in a browser. The server ends the wait when the code expires."""
    form = {"client_id": CLIENT_ID, "scope": " ".join(scopes) or None}
    device = read_content(transport.send("POST", "/oauth/device_authorization", data=form))
    show_code(device)
    code, interval = device["device_code"], device.get("interval", 5)
    while True:
        time.sleep(interval)
        try:
            return _request_context(transport, is_single_use=False, grant_type=_DEVICE_GRANT, device_code=code)
        except NotAuthenticated as error:
            if error.code == "slow_down":
                interval += 5
            elif error.code != "authorization_pending":
                raise


def log_out(context: Context) -> None:
    """End the login at the server."""
    with closing(Transport(context.url, context.ca_bundle)) as transport:
        transport.send("POST", "/oauth/revoke", data={"client_id": CLIENT_ID, "token": context.refresh_token})


def _request_context(transport: Transport, *, is_single_use: bool, **form: str) -> Context:
    issued = request_token(transport, is_single_use=is_single_use, client_id=CLIENT_ID, **form)
    names = ("organization_id", "organization_name", "access_token", "refresh_token", "renew_at")
    return Context(transport.url, transport.ca_bundle, **{name: issued[name] for name in names})


class StoredLogin:
    """The tokens of a context, which all of a user's commands share."""

    def __init__(self, name: str, context: Context) -> None:
        self._name, self._target = name, (context.url, context.organization_id)

    def get_token(self, transport: Transport, refused: str = "") -> str:
        """Renew the token if it is due. Two renewals at once could end the login, hence the lock."""
        if token := self._find_usable(read_config(), refused):
            return token
        with changing_config() as config:
            if token := self._find_usable(config, refused):
                return token
            previous = config.find(self._name)
            try:
                renewed = _request_context(
                    transport, is_single_use=True, grant_type="refresh_token", refresh_token=previous.refresh_token
                )
            except NotAuthenticated as error:
                raise NotAuthenticated(f"{error} Run `flowctl login`.", error.problem) from None
            except OutcomeUnknown as error:
                raise Unavailable(f"The login could not be renewed. {error.__cause__}") from None
            renewed.ca_bundle = previous.ca_bundle
            config.contexts[self._name] = renewed
            return renewed.access_token

    def _find_usable(self, config: Config, refused: str) -> str | None:
        context = config.find(self._name)
        if (context.url, context.organization_id) != self._target:
            raise NotAuthenticated(f"The context “{self._name}” now has another organization. Restart this program.")
        return context.access_token if time.time() < context.renew_at and context.access_token != refused else None
