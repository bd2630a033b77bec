"""An HTTP client that uses Flowplane as a customer does: through the console's forms and the REST API."""

from __future__ import annotations

import html
import re
import socket
import ssl
import time
from html import unescape
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

import requests

from embedded.errors import SetupError

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path


# The first pages compete with the other processes, which are still starting.
TIMEOUT_SECONDS = 120.0
MIN_PAUSE_SECONDS = 0.05
MAX_PAUSE_SECONDS = 0.5
CONNECT_SECONDS = 2.0
CONFIRMATION_LINK = re.compile(r"/accounts/confirm-email/[^/\s\"'<>]+/")


class UserClient:
    """One user's HTTP session, with cookies."""

    def __init__(self, public_url: str) -> None:
        self.public_url = public_url
        self._session = requests.Session()
        # The machine's proxy and CA settings are meant for external hosts.
        self._session.trust_env = False
        # The server may close a keep-alive connection just as the next request is sent.
        self._session.headers["Connection"] = "close"

    def page(self, path: str) -> str:
        """Return a page's text.

        Raises:
            SetupError: the status was not 200.
        """
        response = self._session.get(f"{self.public_url}{path}", timeout=TIMEOUT_SECONDS)
        _require(response, response.status_code == requests.codes.ok)
        return response.text

    def submit(self, path: str, **fields: str) -> bool:
        """Submit a form. Return True if it was accepted, and False if it was shown again with errors."""
        return self.post_form(path, **_read_preview_id(self.page(path)) | fields)

    def confirm(self, path: str, **fields: str) -> bool:
        """Submit a form whose answer is a preview, and then confirm that. Return as `submit` does."""
        self.page(path)
        return self.post_form(path, **fields | _read_preview_id(self._post(path, fields).text))

    def post_form(self, path: str, **fields: str) -> bool:
        """Submit a form of an earlier page to an address that has no page of its own. Return as `submit` does."""
        return bool(self._post(path, fields).is_redirect)

    def _post(self, path: str, fields: dict[str, str]) -> requests.Response:
        data = {**fields, "csrfmiddlewaretoken": self._csrf_token}
        response = self._session.post(
            f"{self.public_url}{path}", data=data, timeout=TIMEOUT_SECONDS, allow_redirects=False
        )
        _require(response, response.status_code < requests.codes.bad_request)
        return response

    def api(self, method: str, path: str, body: dict[str, Any] | None = None) -> Any:
        """Call the REST API with this session and return the decoded response.

        Raises:
            SetupError: the request failed. Includes the API's message.
        """
        response = self.request(method, path, body)
        _require(response, response.ok)
        return response.json()

    def request(
        self, method: str, path: str, body: dict[str, Any] | None = None, headers: dict[str, str] | None = None
    ) -> requests.Response:
        """Call the REST API and return the raw response."""
        return self._session.request(
            method,
            f"{self.public_url}/api/v1{path}",
            json=body,
            headers={"X-CSRFToken": self._csrf_token, **(headers or {})},
            timeout=TIMEOUT_SECONDS,
        )

    @property
    def is_signed_in(self) -> bool:
        return bool(self.request("GET", "/me").ok)

    @property
    def _csrf_token(self) -> str:
        return self._session.cookies.get("csrftoken") or ""


def confirmation_path(mailbox_page: str) -> str | None:
    """Return the newest confirmation link on a mailbox page, or None if there is none yet."""
    match = CONFIRMATION_LINK.search(unescape(mailbox_page))
    return urlsplit(match.group()).path if match else None


def is_served(address: str, ca_file: Path) -> bool:
    """Return whether a TLS server with a certificate from this authority listens at `host:port`."""
    host, _, port = address.rpartition(":")
    context = ssl.create_default_context(cafile=str(ca_file))
    try:
        with (
            socket.create_connection((host, int(port)), timeout=CONNECT_SECONDS) as connection,
            context.wrap_socket(connection, server_hostname=host),
        ):
            return True
    except OSError:
        return False


def wait_for[Result](
    probe: Callable[[], Result | None], *, seconds: float, what: str, min_pause: float = MIN_PAUSE_SECONDS
) -> Result:
    """Call `probe` until it returns a value other than None, and return that value.

    Raises:
        SetupError: the timeout expired.
    """
    started = time.monotonic()
    while (result := probe()) is None:
        if time.monotonic() - started > seconds:
            raise SetupError(f"{what} did not arrive within {seconds:.0f} s.")
        pause(started, min_pause)
    return result


def pause(waiting_since: float, min_seconds: float = MIN_PAUSE_SECONDS) -> None:
    """Sleep for a tenth of the time waited so far, so short waits end promptly and long ones poll rarely."""
    time.sleep(max(min((time.monotonic() - waiting_since) / 10, MAX_PAUSE_SECONDS), min_seconds))


def _read_preview_id(page: str) -> dict[str, str]:
    found = re.search(r'<input type="hidden" name="preview_id" value="([^"]*)"', page)
    return {"preview_id": html.unescape(found[1])} if found else {}


def _require(response: requests.Response, is_ok: bool) -> None:
    if is_ok:
        return
    request = f"{response.request.method} {urlsplit(response.url).path}"
    if "json" in response.headers.get("Content-Type", ""):
        problem = response.json()
        message = problem.get("detail") or problem.get("title") or response.text
        raise SetupError(f"{request} returned {response.status_code}: {message}")
    raise SetupError(f"{request} returned {response.status_code}; see logs/web.log.")
