"""Calls any operation of the API, with one pager and one waiter."""

from __future__ import annotations

import math
import time
import unicodedata
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any, Self
from uuid import UUID, uuid4

from requests import Response

from flowplane_client import errors
from flowplane_client.auth import TokenSource
from flowplane_client.operations import OPERATIONS, find_operation
from flowplane_client.transport import Transport, read_content, read_retry_after


class Client:
    """Each `operationId` of the schema is a method that takes the arguments of `send`, and returns the content."""

    def __init__(self, url: str, auth: TokenSource, *, ca_bundle: str | Path | None = None) -> None:
        self._transport, self._auth = Transport(url, ca_bundle), auth
        self.url = self._transport.url

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._transport.close()

    def __getattr__(self, name: str) -> Callable[..., Any]:
        if name not in OPERATIONS:
            raise AttributeError(f"The API has no operation “{name}”.", name=name, obj=self)
        return partial(self.call, name)

    def __dir__(self) -> list[str]:
        return [*super().__dir__(), *OPERATIONS]

    def call(self, operation: str, /, **arguments: Any) -> Any:
        """Return an operation's JSON, a download's bytes, or None."""
        return read_content(self.send(operation, **arguments))

    def send(
        self,
        operation: str,
        /,
        *,
        body: Any = None,
        if_match: str | None = None,
        idempotency_key: str | None = None,
        **parameters: Any,
    ) -> Response:
        """Return an operation's whole response, for its `ETag` or for `wait`.

        `parameters` fill the path and the query. `body` is sent as JSON, or unchanged if it is bytes. A change gets a
        random `idempotency_key` where the API takes one.
        """
        route = find_operation(operation)
        path, query = route.locate(parameters)
        is_change = route.is_change(query)
        headers = {"If-Match": if_match, "Content-Type": None if body is None else "application/json"}
        if has_key := is_change and route.key != "-":
            headers[route.key] = idempotency_key or str(uuid4())
        elif is_change and idempotency_key:
            raise errors.InvalidRequest(f"{route.id} takes no idempotency key.")
        options = {"data" if isinstance(body, bytes) else "json": body, "params": query, "headers": headers}
        return self._request(route.method, path, is_change=is_change, has_key=has_key, **options)

    def _request(self, method: str, path: str, **options: Any) -> Response:
        token = self._auth.get_token(self._transport)
        try:
            return self._transport.send(method, path, token=token, **options)
        except errors.NotAuthenticated:
            if (renewed := self._auth.get_token(self._transport, refused=token)) == token:
                raise
        return self._transport.send(method, path, token=renewed, **options)

    def iterate(self, operation: str, /, **parameters: Any) -> Iterator[Any]:
        """Yield a list's items, and request each page when it is needed."""
        while True:
            page = self.call(operation, **parameters) if find_operation(operation).method == "GET" else None
            if not isinstance(page, dict) or "items" not in page:
                raise errors.InvalidRequest(f"{operation} returns no list.")
            yield from page["items"]
            if not page.get("next_cursor"):
                return
            parameters["cursor"] = page["next_cursor"]

    def wait(
        self, response: Response, *, timeout: float = math.inf, on_progress: Callable[[Any], None] = lambda _: None
    ) -> Any:
        """Follow what `send` has started or read until it settles, and return its last state.

        A deletion settles once only its undo window is left. Raises `OperationFailed`, or `WaitEnded`.
        """
        if response.status_code == 202 and "Location" in response.headers:
            path = response.headers["Location"].removeprefix(self.url)
        elif response.request.method == "GET":
            path = response.request.path_url
        else:
            return read_content(response)
        deadline = time.monotonic() + timeout
        while True:
            try:
                response = self._request("GET", path)
            except errors.FlowplaneError as error:
                # A restart of Flowplane does not end the change, so it does not end the wait either.
                if not isinstance(error, errors.Unavailable) or time.monotonic() >= deadline:
                    message = f"The change was accepted, but {path} cannot be read. {error}"
                    raise errors.WaitEnded(message, {"location": path}) from error
            else:
                on_progress(state := read_content(response))
                if "Retry-After" not in response.headers:
                    return _require_success(state)
            if (left := deadline - time.monotonic()) <= 0:
                raise errors.WaitEnded(
                    f"The change is still in progress after {timeout:g} s: see {path}.", {"location": path}
                )
            time.sleep(min(left, read_retry_after(response) or 1))

    def find_cluster_id(self, name_or_id: str, *, prefers_live: bool = True) -> str:
        """Return a cluster's id. Clusters that are being deleted may share their name with a live one."""
        name = unicodedata.normalize("NFC", name_or_id.strip())
        if _is_id(name):
            return name.lower()
        found = list(self.iterate("list_clusters", name=name)) if name else []
        if prefers_live:
            found = [each for each in found if each["lifecycle"] != "deleted"] or found
        if not found:
            raise errors.NotFound(f"No cluster is named “{name}”. Names are case-sensitive.")
        if len(found) > 1:
            choices = ", ".join(f"{it['id']} ({it['phase']}, created {it['created_at'][:19]}Z)" for it in found)
            raise errors.Conflict(f"Several clusters are named “{name}”. Use an id: {choices}.")
        return str(found[0]["id"])


def _is_id(text: str) -> bool:
    try:
        return str(UUID(text)) == text.lower()
    except ValueError:
        return False


def _require_success(state: Any) -> Any:
    if not isinstance(state, dict):
        return state
    if state.get("failed_count"):
        message = f"The batch operation {state['id']} failed for {state['failed_count']} of its instances."
    elif state.get("state") in ("failed", "cancelled", "stopped"):
        cause = error["message"] if isinstance(error := state.get("error"), dict) else error or ""
        message = f"The operation {state['id']} ended as {state['state']}. {cause}".strip()
    else:
        return state
    raise errors.OperationFailed(message, {"operation": state})
