"""Client for a region's API server: raw JSON over one connection pool.

Each method sends one request (one per page for lists) and raises `Temporary` or `Permanent` with a public message.
Every request is safe to repeat, so it is retried once if the connection drops.
"""

from __future__ import annotations

import json
import re
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from typing import Any
from urllib.parse import urlencode

import urllib3
from urllib3.exceptions import HTTPError, ProtocolError, ReadTimeoutError, SSLError

from provisioning.backends.engine.client import NodeResponse, RequestTimeouts
from provisioning.backends.engine.log_excerpt import MAX_BYTES, MAX_LINES
from provisioning.backends.kubernetes.client.connection import ApiConnection
from provisioning.backends.kubernetes.client.errors import (
    FORBIDDEN,
    TOO_MANY_REQUESTS,
    UNAUTHORIZED,
    ObjectChanged,
    ObjectMissing,
    VersionExpired,
    error_from_response,
    parse_retry_after,
)
from provisioning.backends.kubernetes.client.throttle import Throttle
from provisioning.backends.kubernetes.objects.kinds import POD, Kind, Object, name_in
from provisioning.backends.kubernetes.objects.names import ENGINE, MANAGER
from provisioning.errors import RegionUnreachable

TIMEOUT = urllib3.Timeout(connect=2.0, read=8.0)
SLOW_CONNECT_SECONDS = 5.0
CONNECT_PAUSE_SECONDS = 20.0
# Objects per page of a list. A metadata-only object takes one or two kilobytes.
PAGE_SIZE = 500
METADATA_PAGE_SIZE = 2000
# Bookmarks are optional, but the server always closes a watch at its timeout. If neither happens, the watch has hung.
WATCH_SECONDS = 60
WATCH_IDLE_SECONDS = 75.0
# With these, the API server refuses Flowplane. Any other error of the proxy is about the pod: it may be missing, be
# unreachable, or have no address yet.
PROXY_REFUSAL_STATUSES = frozenset({UNAUTHORIZED, FORBIDDEN, TOO_MANY_REQUESTS})
NO_LOG_STATUSES = frozenset({400, 404})
METADATA_ONLY = "application/json;as=PartialObjectMetadata{list};g=meta.k8s.io;v=v1"


@dataclass(frozen=True, slots=True)
class Listing:
    """The items of a list, and the version from which a watch can continue."""

    items: tuple[Object, ...]
    resource_version: str


@dataclass(frozen=True, slots=True)
class ApiRequest:
    """A request to the API server. `subject` names its object in error messages."""

    method: str
    path: str
    subject: str
    query: Mapping[str, str]
    body: Any = None
    content_type: str = "application/json"
    accept: str = "application/json"


# The server's message when the name belongs to a different object. The wording differs for namespaces.
_UID_MISMATCH = re.compile("UID in (the )?precondition")


class Api:
    """A thread-safe client for one region's API server, shared by the whole process."""

    def __init__(self, connect: Callable[[], ApiConnection], throttle: Throttle) -> None:
        self._connect = connect
        self._throttle = throttle
        self._lock = threading.Lock()
        self._connection: ApiConnection | None = None
        self._connect_failure = ""
        self._connects_again_at = 0.0
        self._clock_skew_seconds = 0.0
        self.requests = 0

    @property
    def now(self) -> datetime:
        """The current time by the region's clock, estimated from its last response."""
        return datetime.fromtimestamp(datetime.now(UTC).timestamp() + self._clock_skew_seconds, UTC)

    def get(self, kind: Kind, namespace: str, name: str) -> Object | None:
        """Return an object, or None if it does not exist."""
        try:
            return self._request_json(ApiRequest("GET", kind.path(namespace, name), f"{kind.name} {name}", {}))
        except ObjectMissing:
            return None

    def find(
        self, kind: Kind, namespace: str = "", *, selector: str = "", fields: str = "", is_metadata_only: bool = False
    ) -> Listing:
        """List the objects of a kind, in one namespace or in all namespaces."""
        pages = list(
            self.read_pages(kind, namespace, selector=selector, fields=fields, is_metadata_only=is_metadata_only)
        )
        return Listing(tuple(item for page in pages for item in page.items), pages[-1].resource_version)

    def scan(self, kind: Kind, *, selector: str = "", is_metadata_only: bool = False) -> Iterator[Object]:
        """Yield a kind's objects in all namespaces. Those of thousands of clusters do not fit into memory at once."""
        for page in self.read_pages(kind, selector=selector, is_metadata_only=is_metadata_only):
            yield from page.items

    def read_pages(
        self, kind: Kind, namespace: str = "", *, selector: str = "", fields: str = "", is_metadata_only: bool = False
    ) -> Iterator[Listing]:
        """Yield what `find` returns page by page, for a list that would take too much memory."""
        page_size = METADATA_PAGE_SIZE if is_metadata_only else PAGE_SIZE
        query = {"limit": str(page_size), "labelSelector": selector, "fieldSelector": fields}
        accept = METADATA_ONLY.format(list="List") if is_metadata_only else "application/json"
        while True:
            page = self._request_json(
                ApiRequest("GET", kind.path(namespace), f"list of {kind.plural}", query, accept=accept)
            )
            metadata = page.get("metadata") or {}
            yield Listing(tuple(page.get("items") or ()), str(metadata.get("resourceVersion", "")))
            if not metadata.get("continue"):
                return
            query = {**query, "continue": str(metadata["continue"])}

    def create(self, kind: Kind, namespace: str, obj: Object) -> Object:
        """Create an object. Raise `ObjectChanged` if it already exists."""
        subject = f"{kind.name} {name_in(obj)}"
        return self._request_json(ApiRequest("POST", kind.path(namespace), subject, {"fieldManager": MANAGER}, obj))

    def apply(self, kind: Kind, namespace: str, obj: Object) -> Object:
        """Apply an object server-side, taking over conflicting fields and keeping all others.

        If the object has a `resourceVersion`, the live object must still have that version.
        """
        name = name_in(obj)
        query = {"fieldManager": MANAGER, "force": "true"}
        return self._request_json(
            ApiRequest(
                "PATCH",
                kind.path(namespace, name),
                f"{kind.name} {name}",
                query,
                obj,
                content_type="application/apply-patch+yaml",
            )
        )

    def merge(self, kind: Kind, namespace: str, name: str, change: Object) -> Object:
        """Apply a JSON merge patch to an existing object."""
        path, subject = kind.path(namespace, name), f"{kind.name} {name}"
        query = {"fieldManager": MANAGER}
        return self._request_json(
            ApiRequest("PATCH", path, subject, query, change, content_type="application/merge-patch+json")
        )

    def scale(self, kind: Kind, namespace: str, name: str, replicas: int, *, version: str = "") -> None:
        """Set an object's replicas, with no right to the rest of it. Raise `ObjectChanged` if `version` is outdated."""
        change = {"metadata": {"resourceVersion": version} if version else {}, "spec": {"replicas": replicas}}
        path, subject = f"{kind.path(namespace, name)}/scale", f"{kind.name} {name}"
        self._request_json(ApiRequest("PATCH", path, subject, {}, change, content_type="application/merge-patch+json"))

    def edit(self, kind: Kind, namespace: str, name: str, operations: Sequence[Mapping[str, Any]]) -> Object:
        """Apply a JSON patch (RFC 6902) atomically. Raise `ObjectInvalid` if an operation fails."""
        path, subject = kind.path(namespace, name), f"{kind.name} {name}"
        query = {"fieldManager": MANAGER}
        return self._request_json(
            ApiRequest("PATCH", path, subject, query, operations, content_type="application/json-patch+json")
        )

    def replace(self, kind: Kind, namespace: str, obj: Object) -> Object:
        """Replace an object, dropping other managers' fields. Raise `ObjectChanged` if its version is outdated."""
        path, subject = kind.path(namespace, name_in(obj)), f"{kind.name} {name_in(obj)}"
        return self._request_json(ApiRequest("PUT", path, subject, {"fieldManager": MANAGER}, obj))

    def delete(
        self, kind: Kind, namespace: str, name: str, *, uid: str, version: str = "", propagation: str = "Background"
    ) -> None:
        """Start deleting the object with this UID. Succeed if it is already gone or has been replaced.

        Args:
            version: delete only this version. Use it if the decision depends on metadata, such as ownership labels.
            propagation: "Foreground" keeps the object until its dependents are gone, and "Orphan" keeps those.

        Raises:
            ObjectChanged: the object no longer has `version`.
        """
        type_meta = {"kind": "DeleteOptions", "apiVersion": "v1"}
        preconditions = {"uid": uid, **({"resourceVersion": version} if version else {})}
        body = {**type_meta, "preconditions": preconditions, "propagationPolicy": propagation}
        try:
            self._request_json(ApiRequest("DELETE", kind.path(namespace, name), f"{kind.name} {name}", {}, body))
        except ObjectMissing:
            return
        except ObjectChanged as error:
            # The server checks the UID first and reports which precondition failed.
            if version and not _UID_MISMATCH.search(error.internal):
                raise

    def watch(
        self, kind: Kind, selector: str, resource_version: str, *, fields: str = "", is_metadata_only: bool = True
    ) -> Iterator[tuple[str, Object]]:
        """Yield (event type, object) after a version, including bookmarks, until the server closes the watch.

        Raises:
            VersionExpired: the version is too old. The caller must list again.
            RegionUnreachable: the server did not respond, or the watch stayed idle past its timeout.
        """
        query = {
            "watch": "true",
            "allowWatchBookmarks": "true",
            "labelSelector": selector,
            "fieldSelector": fields,
            "resourceVersion": resource_version,
            "timeoutSeconds": str(WATCH_SECONDS),
        }
        accept = METADATA_ONLY.format(list="") if is_metadata_only else "application/json"
        request = ApiRequest("GET", kind.path(), f"watch of {kind.plural}", query, accept=accept)
        self._throttle.take_token()
        timeout = urllib3.Timeout(connect=2.0, read=WATCH_IDLE_SECONDS)
        try:
            response = self._send_authenticated(request, timeout, is_stream=True)
        except ReadTimeoutError as error:
            raise self._unreachable(error) from error
        with closing(response):
            if response.status >= 400:
                self._raise_for_status(response, request)
            try:
                for line in _lines(response):
                    yield _to_event(json.loads(line))
            except (HTTPError, ValueError) as error:
                raise RegionUnreachable("The region's watch stopped responding.", internal=repr(error)[:300]) from error

    def request_pod(
        self, namespace: str, pod: str, port: int, method: str, path: str, timeouts: RequestTimeouts
    ) -> NodeResponse | None:
        """Send a request to a pod through the API server's proxy. Return None if the pod does not respond."""
        proxy_path = f"/api/v1/namespaces/{namespace}/pods/{pod}:{port}/proxy/{path}"
        request = ApiRequest(method, proxy_path, "pod proxy", {})
        timeout = urllib3.Timeout(connect=timeouts.connect, read=timeouts.read)
        with self._throttle.request_slot():
            try:
                response = self._send_authenticated(request, timeout)
            except ReadTimeoutError:
                # The engine timed out, not the region, so the circuit breaker does not count it.
                return None
        if response.status >= 400 and _is_from_api_server(response):
            if response.status not in PROXY_REFUSAL_STATUSES:
                return None
            self._raise_for_status(response, request)
        return NodeResponse(response.status, response.data)

    def read_log(self, namespace: str, pod: str, *, is_previous: bool) -> bytes:
        """Return the end of the engine container's output, or nothing if the pod or that run does not exist."""
        limits = {"tailLines": str(MAX_LINES), "limitBytes": str(MAX_BYTES)}
        query = {"container": ENGINE, "previous": "true" if is_previous else "", **limits}
        request = ApiRequest("GET", f"{POD.path(namespace, pod)}/log", "pod's log", query, accept="*/*")
        with self._throttle.request_slot():
            response = self._request(request)
        if response.status in NO_LOG_STATUSES:
            return b""
        if response.status >= 400:
            self._raise_for_status(response, request)
        return response.data

    def _request_json(self, request: ApiRequest) -> Object:
        with self._throttle.request_slot():
            response = self._request(request)
        if response.status >= 400:
            self._raise_for_status(response, request)
        self._record_clock_skew(response.headers.get("Date"))
        try:
            return dict(response.json())
        except (ValueError, TypeError) as error:
            raise RegionUnreachable("The region's response cannot be parsed.", internal=repr(error)[:300]) from error

    def _request(self, request: ApiRequest) -> urllib3.BaseHTTPResponse:
        try:
            return self._send_authenticated(request, TIMEOUT)
        except ReadTimeoutError as error:
            raise self._unreachable(error) from error

    def _send_authenticated(
        self, request: ApiRequest, timeout: urllib3.Timeout, *, is_stream: bool = False
    ) -> urllib3.BaseHTTPResponse:
        """Send a request. If the credentials are rejected, reload them and retry once.

        Raises:
            ReadTimeoutError: the connection is open but no response arrived.
        """
        connection = self._get_connection()
        response = self._send(request, connection, timeout, is_stream=is_stream)
        if response.status == UNAUTHORIZED and _is_from_api_server(response):
            self._discard_connection(connection)
            response = self._send(request, self._get_connection(), timeout, is_stream=is_stream)
        return response

    def _send(
        self, request: ApiRequest, connection: ApiConnection, timeout: urllib3.Timeout, *, is_stream: bool = False
    ) -> urllib3.BaseHTTPResponse:
        query = urlencode({name: value for name, value in request.query.items() if value})
        url = f"{connection.host}{request.path}{'?' if query else ''}{query}"
        headers = {"Accept": request.accept, **connection.headers()}
        body = None
        if request.body is not None:
            body, headers["Content-Type"] = json.dumps(request.body), request.content_type
        for is_last in (False, True):
            self.requests += 1
            try:
                response = connection.http.request(
                    request.method,
                    url,
                    body=body,
                    headers=headers,
                    timeout=timeout,
                    retries=False,
                    redirect=False,
                    preload_content=not is_stream,
                )
            except ProtocolError as error:
                # The server may have closed a pooled connection.
                if is_last:
                    raise self._unreachable(error) from error
            except ReadTimeoutError:
                raise
            except HTTPError as error:
                raise self._unreachable(error) from error
            else:
                self._throttle.record_response()
                return response
        raise AssertionError

    def _unreachable(self, error: HTTPError) -> RegionUnreachable:
        self._throttle.record_failure()
        if isinstance(error, SSLError):
            cause = error.args[0]
            reason = getattr(cause, "verify_message", "") or getattr(cause, "reason", "") or "no known cause"
            return RegionUnreachable(
                f"TLS with the region's API server failed ({reason}). Check the server's address and the certificates "
                "in the region's kubeconfig.",
                internal=repr(error)[:300],
            )
        return RegionUnreachable("The region is not responding.", internal=repr(error)[:300])

    def _raise_for_status(self, response: urllib3.BaseHTTPResponse, request: ApiRequest) -> None:
        if response.status == TOO_MANY_REQUESTS or (response.status >= 500 and "Retry-After" in response.headers):
            self._throttle.pause(parse_retry_after(response.headers))
        raise error_from_response(response.status, response.data, response.headers, request.subject)

    def _get_connection(self) -> ApiConnection:
        with self._lock:
            if self._connection is None:
                self._connection = self._connect_unless_paused()
            return self._connection

    def _connect_unless_paused(self) -> ApiConnection:
        """Pause after a slow failure, or a credential plugin that hangs would take the threads of all regions."""
        started_at = time.monotonic()
        if started_at < self._connects_again_at:
            raise RegionUnreachable(self._connect_failure)
        try:
            return self._connect()
        except RegionUnreachable as error:
            if time.monotonic() - started_at >= SLOW_CONNECT_SECONDS:
                self._connect_failure = error.message
                self._connects_again_at = time.monotonic() + CONNECT_PAUSE_SECONDS
            raise

    def _discard_connection(self, refused: ApiConnection) -> None:
        """Drop a connection whose credentials were rejected, unless another thread already has."""
        with self._lock:
            if self._connection is refused:
                self._connection = None

    def _record_clock_skew(self, date: str | None) -> None:
        if date:
            server_time = parsedate_to_datetime(date).timestamp()
            # The header has a resolution of one second, so a small difference is noise.
            skew = server_time - datetime.now(UTC).timestamp()
            self._clock_skew_seconds = skew if abs(skew) > 1.5 else 0.0


def _lines(response: urllib3.BaseHTTPResponse) -> Iterator[bytes]:
    rest = b""
    for chunk in response.stream(65536, decode_content=True):
        *complete, rest = (rest + chunk).split(b"\n")
        yield from (line for line in complete if line)


def _to_event(event: Mapping[str, Any]) -> tuple[str, Object]:
    kind, obj = str(event["type"]), event["object"]
    if kind == "ERROR":
        if obj.get("code") == 410:
            raise VersionExpired("The region's change history has expired.", internal=str(obj)[:300])
        raise RegionUnreachable("The region's watch failed.", internal=str(obj)[:300])
    return kind, obj


def _is_from_api_server(response: urllib3.BaseHTTPResponse) -> bool:
    """Return whether the response came from the API server rather than a pod. A node can also return 503."""
    try:
        return bool(response.json().get("kind") == "Status")
    except ValueError, AttributeError:
        # The pod proxy reports some errors as plain text.
        return b"trying to reach service" in response.data or b"proxy error" in response.data
