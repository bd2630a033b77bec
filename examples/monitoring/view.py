"""Calls a cluster's view with the variables of its env file. Errors are raised as `ShopError`."""

import os
import time
from collections.abc import Mapping
from http import HTTPStatus
from typing import Any

import requests

from examples.order_fulfilment.connection import check_settings, is_insecure
from examples.order_fulfilment.failures import EngineCallFailed

TIMEOUT_SECONDS = 30
# The view starts with its first request, and an engine under load asks for patience.
TRY_AGAIN = (HTTPStatus.SERVICE_UNAVAILABLE, HTTPStatus.TOO_MANY_REQUESTS)


class View:
    """One cluster's view."""

    def __init__(self, environ: Mapping[str, str] = os.environ) -> None:
        check_settings(environ)
        self._url = f"{'http' if is_insecure(environ) else 'https'}://{environ['ZEEBE_ADDRESS']}/view/v1"
        self._headers = {} if is_insecure(environ) else {"Authorization": f"Bearer {_fetch_token(environ)}"}

    def call(self, method: str, path: str, headers: Mapping[str, str] | None = None, **content: Any) -> Any:
        """Return the answer. `content` is `json` or `data`."""
        return _request(method, f"{self._url}/{path}", headers={**self._headers, **(headers or {})}, **content)


def _fetch_token(environ: Mapping[str, str]) -> str:
    form = {"grant_type": "client_credentials", "audience": environ["ZEEBE_TOKEN_AUDIENCE"]}
    client = environ["ZEEBE_CLIENT_ID"], environ["ZEEBE_CLIENT_SECRET"]
    return str(_request("POST", environ["ZEEBE_AUTHORIZATION_SERVER_URL"], data=form, auth=client)["access_token"])


def _request(method: str, url: str, **arguments: Any) -> Any:
    give_up_at = time.monotonic() + TIMEOUT_SECONDS
    try:
        while True:
            response = requests.request(method, url, timeout=TIMEOUT_SECONDS, **arguments)
            if response.ok:
                return response.json()
            if response.status_code not in TRY_AGAIN or time.monotonic() > give_up_at:
                raise EngineCallFailed(f"{method} {url} got {response.status_code}: {_read_reason(response)}")
            time.sleep(1)
    except requests.RequestException as error:
        raise EngineCallFailed(f"Cannot reach {url}. Check that the cluster is running. ({error})") from error


def _read_reason(response: requests.Response) -> str:
    is_problem = response.headers.get("Content-Type", "").startswith("application/problem+json")
    return str(response.json()["detail"]) if is_problem else response.text[:1000]
