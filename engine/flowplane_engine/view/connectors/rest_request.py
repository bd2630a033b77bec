"""Makes a request from the variables of a REST connector's job."""

from __future__ import annotations

import base64
import re
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import quote

from flowplane_engine.languages.bpmn.http_settings import DOCUMENT_FUNCTION
from flowplane_engine.languages.feel import encode_json
from flowplane_engine.view.connectors import content
from flowplane_engine.view.connectors.content import FilePart, is_true, read_context, to_text
from flowplane_engine.view.connectors.documents import read_document
from flowplane_engine.view.connectors.errors import Unusable
from flowplane_engine.view.connectors.vault import URL_CHARACTERS
from flowplane_shared.addresses import Target, parse_url

if TYPE_CHECKING:
    from flowplane_engine.protocol.types import Json
    from flowplane_engine.view.node_client.client import NodeClient

VARIABLES: Final = (
    *("method", "url", "headers", "queryParameters", "body", "authentication", "clientTls"),
    *("connectionTimeoutInSeconds", "readTimeoutInSeconds", "followRedirects"),
    *("storeResponse", "ignoreNullValues", "groupSetCookieHeaders"),
)
READING_METHODS: Final = ("GET", "HEAD")
_METHODS: Final = (*READING_METHODS, "POST", "PUT", "PATCH", "DELETE", "OPTIONS")
_DEFAULT_SECONDS: Final = 20.0
MAX_SECONDS: Final = 900.0
_MAX_DOCUMENT_BYTES: Final = 10 * 1024 * 1024


@dataclass(slots=True)
class OutgoingRequest:
    """A request with its secrets."""

    method: str
    target: Target
    headers: dict[str, str]
    body: bytes = b""
    connect_seconds: float = _DEFAULT_SECONDS
    read_seconds: float = _DEFAULT_SECONDS

    def add_query(self, values: Json) -> None:
        """Add parameters to those of the URL."""
        if query := content.encode_form(values):
            path = self.target.path
            self.target = self.target._replace(path=f"{path}{'&' if '?' in path else '?'}{query}")


def read_target(url: Any) -> Target:
    """Return a URL's parts. What is encoded already stays as it is. Raises `Unusable`."""
    if not isinstance(url, str) or not url.strip():
        raise Unusable("The URL is missing.")
    text = re.sub("%(?![0-9a-fA-F]{2})", "%25", url.strip().partition("#")[0])
    try:
        return parse_url(quote(text, URL_CHARACTERS), allows_http=True)
    except ValueError as error:
        raise Unusable(str(error)) from None


def read_method(inputs: Json) -> str:
    """Return the request's method, which may not be a valid one."""
    return to_text(inputs.get("method")).strip().upper() or "GET"


async def make_request(inputs: Json, node: NodeClient) -> OutgoingRequest:
    """Return the request without its authentication. Raises `Unusable` and `RestCallFailed`."""
    if (method := read_method(inputs)) not in _METHODS:
        raise Unusable(f"The method must be one of {', '.join(_METHODS)}.")
    if any(read_context(inputs.get("clientTls"), "clientTls").values()):
        raise Unusable("This engine sends no client certificate. Use a worker for this call.")
    request = OutgoingRequest(method, read_target(inputs.get("url")), content.read_headers(inputs.get("headers")))
    request.headers |= {"accept-encoding": "gzip", "accept": request.headers.get("accept", "*/*")}
    request.add_query(read_context(inputs.get("queryParameters"), "queryParameters"))
    request.connect_seconds = _read_seconds(inputs, "connectionTimeoutInSeconds", _DEFAULT_SECONDS)
    # Earlier templates have one timeout for both.
    request.read_seconds = _read_seconds(inputs, "readTimeoutInSeconds", request.connect_seconds)
    if method not in READING_METHODS and inputs.get("body") is not None:
        await _BodyWriter(node, drops_nulls=is_true(inputs.get("ignoreNullValues"))).write(request, inputs["body"])
    return request


def _read_seconds(inputs: Json, name: str, default: float) -> float:
    with suppress(ValueError):
        if (seconds := float(to_text(inputs.get(name)) or default)) >= 0:
            return min(seconds or MAX_SECONDS, MAX_SECONDS)
    raise Unusable(f"The value of {name} must be a number of seconds.")


class _BodyWriter:
    def __init__(self, node: NodeClient, *, drops_nulls: bool) -> None:
        self._node = node
        self._drops_nulls = drops_nulls
        self._document_bytes = 0

    async def write(self, request: OutgoingRequest, body: Any) -> None:
        kind = content.read_media_type(request.headers.setdefault("content-type", "application/json"))
        if isinstance(body, str):
            request.body = body.encode()
        elif kind == content.MULTIPART:
            fields = content.list_fields(read_context(body, "body"))
            parts = [(name, await (self._read(it) if _is_document(it) else self._expand(it))) for name, it in fields]
            request.body, request.headers["content-type"] = content.encode_multipart(parts)
        elif kind == content.FORM:
            request.body = content.encode_form(read_context(await self._expand(body), "body")).encode()
        elif _is_document(body) and "json" not in kind:
            request.body = (await self._read(body)).content
        else:
            request.body = encode_json(await self._expand(body))

    async def _expand(self, value: Any) -> Any:
        """Replace each document by its content in Base64."""
        if _is_document(value):
            return base64.b64encode((await self._read(value)).content).decode()
        if isinstance(value, dict):
            if DOCUMENT_FUNCTION in value:
                raise Unusable(f"This engine has no {DOCUMENT_FUNCTION}. Put the document itself into the body.")
            return {key: await self._expand(it) for key, it in value.items() if it is not None or not self._drops_nulls}
        if isinstance(value, list):
            return [await self._expand(it) for it in value]
        return value

    async def _read(self, reference: Json) -> FilePart:
        file = await read_document(self._node, reference)
        self._document_bytes += len(file.content)
        if self._document_bytes > _MAX_DOCUMENT_BYTES:
            raise Unusable(f"The documents of a request can have at most {_MAX_DOCUMENT_BYTES >> 20} MB.")
        return file


def _is_document(value: Any) -> bool:
    return isinstance(value, dict) and value.get("camunda.document.type") == "camunda"
