"""HTTP to the REST API of a Camunda 7. Every request of an import can be repeated."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import islice
from typing import Any
from urllib.parse import quote, urlsplit

import requests

from flowplane_client import errors
from flowplane_client.environment import read_variable
from flowplane_client.imports.tokens import find_token

Json = dict[str, Any]

PAGE_ROWS = 1000
_ATTEMPTS = 3
_PARALLEL_REQUESTS = 4
_READ_SECONDS = 120
# The source suspends all instances of a definition in one transaction.
_CHANGE_SECONDS = 1800
# The refusal of a source with `queryMaxResultsLimit`.
_PAGE_LIMIT = re.compile(r"Max results limit of ([1-9][0-9]{0,8}) exceeded")
_SIGN_IN = "Set FLOWPLANE_SOURCE_USER and FLOWPLANE_SOURCE_PASSWORD, or FLOWPLANE_SOURCE_TOKEN, for an administrator."


def split_into[T](size: int, items: Iterable[T]) -> Iterator[list[T]]:
    """Yield lists of at most this many items."""
    remaining = iter(items)
    while some := list(islice(remaining, size)):
        yield some


def join_path(*segments: str) -> str:
    """Return a path whose segments may have any character."""
    return "/".join(quote(segment, safe=":") for segment in segments)


class Source:
    """One engine. Its credentials come from the environment, and go to no other address."""

    def __init__(self, url: str, tell: Callable[[str], None] = lambda _: None) -> None:
        """`tell` gets a line for each request that times out, and for each wait for a token."""
        self.url = _clean_url(url)
        self._tell = tell
        self._page_rows = PAGE_ROWS
        self._token = find_token(tell)
        self._pool = ThreadPoolExecutor(_PARALLEL_REQUESTS)
        self._session = session = requests.Session()
        # Reading the environment for each request would double its cost.
        settings = session.merge_environment_settings(self.url, {}, None, None, None)
        session.trust_env = False
        session.proxies = dict(settings["proxies"])
        session.verify = read_variable("FLOWPLANE_SOURCE_CA_BUNDLE") or settings["verify"]
        self._sign_in_advice = _SIGN_IN
        if not self._token and (user := read_variable("FLOWPLANE_SOURCE_USER")):
            password = read_variable("FLOWPLANE_SOURCE_PASSWORD")
            session.auth = requests.auth.HTTPBasicAuth(user.encode(), password.encode())
            self._sign_in_advice = f"It has refused the login of “{user}”. Check it and FLOWPLANE_SOURCE_PASSWORD."

    def close(self) -> None:
        """Drop the requests that have not begun, and wait for the others."""
        if self._token:
            self._token.close()
        self._pool.shutdown(cancel_futures=True)
        self._session.close()

    def map[T, R](self, work: Callable[[T], R], items: Iterable[T]) -> list[R]:
        """Work on a few items at a time, since most of an import is waiting for the source."""
        return list(self._pool.map(work, items))

    def read(self, path: str, body: Json | None = None, **query: Any) -> Any:
        """Return the JSON of a GET, or of a POST with a filter as its body."""
        try:
            return self.send("GET" if body is None else "POST", path, body, **query).json()
        except ValueError:
            raise errors.InvalidRequest(f"{self.url} answers without JSON. Check the source's address.") from None

    def list_rows(self, path: str, body: Json | None = None, **query: Any) -> Iterator[Json]:
        """Yield a list's rows. Camunda 7 sorts them by their ids."""
        first = 0
        while True:
            size = self._page_rows
            try:
                page = self.read(path, body, **query, firstResult=first, maxResults=size)
            except errors.FlowplaneError as error:
                limit = _PAGE_LIMIT.search(str(error))
                if not limit or int(limit[1]) >= size:
                    raise
                self._page_rows = int(limit[1])
                continue
            if not isinstance(page, list):
                raise errors.InvalidRequest(f"{self.url}/{path} is no list. Check the source's address.")
            yield from page
            if len(page) < size:
                return
            first += size

    def find_instances(self, ids: list[str], **conditions: Any) -> list[Json]:
        """Return those of some process instances that run. An empty filter would match all."""
        return list(self.list_rows("process-instance", {"processInstanceIds": ids, **conditions})) if ids else []

    def send(self, method: str, path: str, body: Json | None = None, **query: Any) -> requests.Response:
        """Return a successful response."""
        parameters = {name: str(value).lower() if isinstance(value, bool) else value for name, value in query.items()}
        timeout = 10, _CHANGE_SECONDS if method in ("PUT", "DELETE") else _READ_SECONDS
        error: errors.FlowplaneError
        for attempt in range(_ATTEMPTS):
            time.sleep(attempt)
            try:
                response = self._request(method, path, json=body, params=parameters, timeout=timeout)
            except requests.exceptions.SSLError as failure:
                advice = "For a private authority, set FLOWPLANE_SOURCE_CA_BUNDLE. Without TLS, write http://."
                error = errors.Unavailable(f"TLS to the source failed: {failure}. {advice}")
            except requests.RequestException as failure:
                error = errors.Unavailable(f"The source {self.url} does not answer ({type(failure).__name__}).")
                if isinstance(failure, requests.Timeout):
                    self._tell(f"The source has not answered in time (attempt {attempt + 1} of {_ATTEMPTS}).")
            else:
                if response.status_code < 300:
                    return response
                advice = self._token.explain_refusal() if self._token else self._sign_in_advice
                error = _describe_refusal(response, f"{method} {self.url}/{path}", advice)
                # A change that has met a running job gets 500.
                if response.status_code < 500 and response.status_code != 429:
                    break
        raise error

    def _request(self, method: str, path: str, **options: Any) -> requests.Response:
        """A request that got 401 had no effect, so it is sent again if there is another token."""
        send = partial(self._session.request, method, f"{self.url}/{path}", allow_redirects=False, **options)
        if self._token is None:
            return send()
        token = self._token.get()
        for _ in range(_ATTEMPTS):
            response = send(headers={"Authorization": f"Bearer {token}"})
            if response.status_code != 401:
                self._token.was_accepted |= response.status_code < 300
                break
            refused = token
            token = self._token.get(refused)
            if token == refused:
                break
        return response


def _clean_url(text: str) -> str:
    try:
        parts = urlsplit(text.strip())
        is_valid = parts.scheme in ("http", "https") and parts.hostname and parts.port != 0 and not parts.query
    except ValueError:
        is_valid = False
    if not is_valid:
        raise errors.InvalidRequest("The source's address must look like http://camunda.example.com:8080/engine-rest.")
    if "@" in parts.netloc:
        raise errors.InvalidRequest(f"The cluster stores the source's address, so it can have no password. {_SIGN_IN}")
    return f"{parts.scheme}://{parts.netloc.lower()}{parts.path.rstrip('/') or '/engine-rest'}"


def _describe_refusal(response: requests.Response, request: str, sign_in_advice: str) -> errors.FlowplaneError:
    try:
        detail = str(response.json()["message"])[:1000]
    except ValueError, TypeError, KeyError:
        detail = ""
    advice = {401: sign_in_advice, 403: f"The request lacks a permission. {_SIGN_IN}"}.get(response.status_code)
    message = " ".join(filter(None, [f"The source answers {request} with {response.status_code}.", detail, advice]))
    return errors.BY_STATUS.get(response.status_code, errors.FlowplaneError)(message, {"code": "source_refused"})
