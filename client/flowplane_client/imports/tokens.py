"""The source's bearer token. An import can take longer than a token lasts, and a repeated one begins anew."""

from __future__ import annotations

import re
import time
from base64 import b64encode
from collections.abc import Callable
from contextlib import closing
from threading import Event, Lock
from urllib.parse import quote_plus, urlsplit

from flowplane_client.environment import read_variable
from flowplane_client.errors import FlowplaneError, InvalidRequest, NotAuthenticated
from flowplane_client.files import read_text
from flowplane_client.transport import Transport, clean_url

FILE_WAIT_SECONDS = 300
_FILE = "FLOWPLANE_SOURCE_TOKEN_FILE"
_URL = "FLOWPLANE_SOURCE_TOKEN_URL"
_CLIENT_ID = "FLOWPLANE_SOURCE_CLIENT_ID"
_SECRET = "FLOWPLANE_SOURCE_CLIENT_SECRET"  # noqa: S105 - the name of a variable


class SourceToken:
    """A token that parallel requests share. This one is fixed, and its subclasses can get another.

    Attributes:
        was_accepted: whether the source has accepted any token, so that a refusal means an expiry.
    """

    origin = "FLOWPLANE_SOURCE_TOKEN"

    def __init__(self) -> None:
        self.was_accepted = False
        self._token = ""
        self._renew_at = float("inf")
        self._lock = Lock()
        self._failure: FlowplaneError | None = None
        self._closed = Event()

    def get(self, refused: str = "") -> str:
        """Return a token, and if possible another one than `refused`."""
        with self._lock:
            # The other requests of this command need not wait for the same failure again.
            if self._failure:
                raise self._failure
            if self._token in ("", refused) or time.monotonic() >= self._renew_at:
                try:
                    self._token = self._check(self._fetch(refused))
                except FlowplaneError as error:
                    self._failure = error
                    raise
            return self._token

    def close(self) -> None:
        """End any wait for a token."""
        self._closed.set()

    def explain_refusal(self) -> str:
        """Say what to do after the source has refused the latest token."""
        cause = "has expired" if self.was_accepted else "may be wrong or expired"
        return f"It has refused {self.origin}, which {cause}. To have it renewed, set {_FILE} or {_URL} instead."

    def _fetch(self, refused: str) -> str:
        return read_variable(self.origin)

    def _check(self, text: str) -> str:
        token = text.strip().removeprefix("Bearer ")
        if not re.fullmatch(r"[ -~]+", token):
            raise InvalidRequest(f"The token of {self.origin} is empty, or has a special character. Copy it again.")
        return token


class _FileToken(SourceToken):
    """Another program or a person replaces the file's content."""

    origin = _FILE

    def __init__(self, tell: Callable[[str], None]) -> None:
        super().__init__()
        self._path = read_variable(_FILE)
        self._tell = tell

    def explain_refusal(self) -> str:
        """See `SourceToken`."""
        return f"It has refused the token in {self._path}, which may be wrong or expired."

    def _fetch(self, refused: str) -> str:
        if not self.was_accepted:
            return read_text(self._path)
        for second in range(FILE_WAIT_SECONDS):
            if token := self._read_other(refused):
                return token
            if not second:
                self._tell(f"The source's token has expired. Waiting for a new one in {self._path}.")
            if self._closed.wait(1):
                break
        raise NotAuthenticated(f"The source's token has expired, and {self._path} has got no new one.")

    def _read_other(self, refused: str) -> str:
        """While it is being replaced, the file may be missing or empty."""
        try:
            token = self._check(read_text(self._path))
        except InvalidRequest:
            return ""
        return "" if token == refused else token


class _ClientToken(SourceToken):
    """OAuth's grant `client_credentials`, at the provider that the source trusts."""

    origin = _URL

    def __init__(self) -> None:
        super().__init__()
        if missing := [name for name in (_URL, _CLIENT_ID, _SECRET) if not read_variable(name)]:
            raise InvalidRequest(f"To get tokens for the source, also set {' and '.join(missing)}.")
        self._url = read_variable(_URL)
        try:
            clean_url(self._url)
            self._parts = urlsplit(self._url)
        except InvalidRequest:
            self._parts = urlsplit("")
        if not self._parts.netloc or not self._parts.path:
            raise InvalidRequest(f"{_URL} must look like https://login.example.com/oauth/token.")

    def explain_refusal(self) -> str:
        """See `SourceToken`."""
        return f"It has refused a new token of {self._url}. Check the client's audience, scopes and roles."

    def _fetch(self, refused: str) -> str:
        client_id = read_variable(_CLIENT_ID)
        secret = read_variable(_SECRET)
        basic = b64encode(f"{quote_plus(client_id)}:{quote_plus(secret)}".encode()).decode()
        try:
            try:
                return self._request({"Authorization": f"Basic {basic}"})
            except NotAuthenticated, InvalidRequest:
                # A provider may allow each client only one of the two ways to send its secret.
                return self._request({}, client_id=client_id, client_secret=secret)
        except FlowplaneError as error:
            kind = NotAuthenticated if "status" in error.problem and isinstance(error, InvalidRequest) else type(error)
            reason = str(error).replace("`flowctl login --ca-bundle FILE` or FLOWPLANE_", "FLOWPLANE_SOURCE_")
            raise kind(f"{self._url} gives no token for the source ({error.code}): {reason}") from None

    def _request(self, headers: dict[str, str], **credentials: str) -> str:
        form = {"grant_type": "client_credentials", **credentials}
        for name in ("scope", "audience"):
            if value := read_variable(f"FLOWPLANE_SOURCE_{name.upper()}"):
                form[name] = value
        with closing(Transport(self._url, read_variable("FLOWPLANE_SOURCE_CA_BUNDLE"))) as provider:
            response = provider.send("POST", self._parts.path, params=self._parts.query, data=form, headers=headers)
        try:
            answer = response.json()
            self._renew_at = time.monotonic() + 0.8 * float(answer.get("expires_in") or "inf")
            return str(answer["access_token"])
        except ValueError, TypeError, KeyError, AttributeError:
            raise FlowplaneError(f"Its answer has no access token. Check {_URL}.") from None


def find_token(tell: Callable[[str], None]) -> SourceToken | None:
    """Return the token that the environment names. One that can be renewed takes precedence."""
    if any(map(read_variable, (_URL, _CLIENT_ID, _SECRET))):
        return _ClientToken()
    if read_variable(_FILE):
        return _FileToken(tell)
    return SourceToken() if read_variable(SourceToken.origin) else None
