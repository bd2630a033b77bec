"""HTTP to one installation: its address, its authority, and retries that cannot repeat a change."""

from __future__ import annotations

import contextlib
import ipaddress
import random
import re
import time
from dataclasses import dataclass
from email.utils import parsedate_to_datetime
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import requests
from urllib3.exceptions import ConnectTimeoutError, ProxyError

from flowplane_client.errors import BY_STATUS, FlowplaneError, InvalidRequest, OutcomeUnknown, Unavailable

ATTEMPTS = 5
MAX_PAUSE_SECONDS = 60
TIMEOUT_SECONDS = (10, 60)
# These 503s promise that nothing was changed. A proxy's does not.
_WITHOUT_EFFECT = {"view_unreachable", "read_only", "temporarily_unavailable"}


def clean_url(text: str) -> str:
    """Return the origin of an address, which may be that of any page or route."""
    text = text.strip()
    try:
        parts = urlsplit(text if "://" in text else f"https://{text}")
        is_valid = parts.scheme in ("http", "https") and parts.port != 0 and re.fullmatch(r"[\w.:\[\]-]+", parts.netloc)
    except ValueError:
        is_valid = False
    if not is_valid or not parts.hostname:
        raise InvalidRequest("Flowplane's address must look like https://flowplane.example.com.")
    if parts.scheme == "http" and not _is_loopback(parts.hostname):
        raise InvalidRequest(f"Use https://{parts.netloc}. Over http://, others could read your token.")
    return f"{parts.scheme}://{parts.netloc.lower()}"


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def read_retry_after(response: requests.Response) -> float:
    """Return the seconds that a response asks to wait, or 0."""
    text = response.headers.get("Retry-After", "")
    try:
        return float(text) if text.isdigit() else max(0, parsedate_to_datetime(text).timestamp() - time.time())
    except ValueError:
        return 0


def read_content(response: requests.Response) -> Any:
    """Return a response's JSON, a download's bytes, or None for no content."""
    kind = response.headers.get("Content-Type", "")
    if response.status_code == 204:
        return None
    if "json" not in kind and "html" not in kind:
        return response.content
    try:
        return response.json()
    except ValueError:
        raise FlowplaneError("The answer is not JSON. Check Flowplane's address, and any proxy in between.") from None


@dataclass(repr=False)
class _Bearer(requests.auth.AuthBase):
    """Without an `auth`, requests would send a password from ~/.netrc instead of the token."""

    token: str

    def __call__(self, request: requests.PreparedRequest) -> requests.PreparedRequest:
        if self.token:
            request.headers["Authorization"] = f"Bearer {self.token}"
        return request


class Transport:
    """Sends requests to one origin, and follows no redirect."""

    def __init__(self, url: str, ca_bundle: str | Path | None = None) -> None:
        self.url = clean_url(url)
        self.ca_bundle = str(Path(ca_bundle).expanduser().absolute()) if ca_bundle else None
        if self.ca_bundle and not Path(self.ca_bundle).exists():
            raise InvalidRequest(f"The CA bundle {self.ca_bundle} does not exist.")
        self._session = requests.Session()
        self._session.headers["User-Agent"] = "flowplane-client"

    def close(self) -> None:
        """Close the idle connections."""
        self._session.close()

    def send(
        self, method: str, path: str, *, token: str = "", is_change: bool = False, has_key: bool = False, **options: Any
    ) -> requests.Response:
        """Return a successful response. A change that may have arrived is only sent again if it `has_key`."""
        if not path.startswith("/"):
            raise InvalidRequest(f"“{path}” is not a path at {self.url}.")
        if not re.fullmatch(r"[!-~]*", token):
            raise InvalidRequest("The token contains white space or a special character. Copy it again.")
        options |= {"auth": _Bearer(token), "verify": self.ca_bundle or True, "allow_redirects": False}
        is_in_doubt = False
        for attempt in range(1, ATTEMPTS + 1):
            pause = 2**attempt * random.uniform(0.125, 0.25)  # noqa: S311
            try:
                response = self._session.request(method, self.url + path, timeout=TIMEOUT_SECONDS, **options)
            except requests.RequestException as failure:
                error, may_have_effect = self._describe_failure(failure)
            else:
                if response.status_code < 300:
                    return response
                error, pause = self._describe_refusal(response), max(pause, read_retry_after(response))
                may_have_effect = response.status_code >= 500 and error.code not in _WITHOUT_EFFECT
            is_in_doubt |= is_change and may_have_effect
            is_last = attempt == ATTEMPTS or pause > MAX_PAUSE_SECONDS or (is_in_doubt and not has_key)
            if is_last or not isinstance(error, Unavailable):
                break
            time.sleep(pause)
        if is_in_doubt:
            raise OutcomeUnknown(f"{error} The change may have been made. Check before you repeat it.") from error
        raise error

    def _describe_failure(self, failure: requests.RequestException) -> tuple[FlowplaneError, bool]:
        """Return the error, and whether the request may have arrived."""
        reason = getattr(failure.args[0], "reason", failure) if failure.args else failure
        if isinstance(failure, ValueError):
            return InvalidRequest(f"The request cannot be sent: {failure}"), False
        if isinstance(failure, requests.exceptions.SSLError) and re.search("CERTIFICATE|WRONG_VERSION", str(reason)):
            advice = "For a private authority, use `flowctl login --ca-bundle FILE` or FLOWPLANE_CA_BUNDLE."
            return InvalidRequest(f"TLS to {self.url} failed: {reason}. {advice}"), False
        # A refused connection and an unknown host are kinds of ConnectTimeoutError.
        was_connected = not isinstance(reason, ConnectTimeoutError | ProxyError)
        return Unavailable(f"{self.url} does not answer: {reason.__cause__ or reason}."), was_connected

    def _describe_refusal(self, response: requests.Response) -> FlowplaneError:
        problem: dict[str, Any] = {}
        with contextlib.suppress(ValueError, TypeError):
            problem = {**response.json()}
        if "error" in problem:
            problem = {"code": str(problem["error"]), "detail": problem.get("error_description")}
        target = f", and redirects to {response.headers['Location']}" if response.is_redirect else ""
        message = problem.get("detail") or f"{self.url} answers {response.status_code} {response.reason}{target}."
        kind = BY_STATUS.get(response.status_code, FlowplaneError)
        return kind(str(message), problem | {"status": response.status_code})
