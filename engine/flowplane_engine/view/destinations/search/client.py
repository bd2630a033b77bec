"""Requests to a search server, and a sentence for each way in which they fail."""

from __future__ import annotations

import re
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.view.outbound.errors import RemoteFailed
from flowplane_engine.view.outbound.http_client import HttpClient
from flowplane_engine.view.outbound.rules import HttpRules, Outcome
from flowplane_shared.addresses import parse_url

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.view.destinations.search.settings import SearchDestination

_RULES: Final = HttpRules("search server", timeout_seconds=60, max_response_bytes=4 * 1024 * 1024)
NOT_UNDERSTOOD: Final = "The response is not that of OpenSearch or Elasticsearch. Check the URL."
_ADVICE: Final[dict[int, str]] = {
    HTTPStatus.UNAUTHORIZED: " It does not accept the credentials.",
    HTTPStatus.FORBIDDEN: " The user lacks a permission, or an index is read-only.",
    HTTPStatus.TOO_MANY_REQUESTS: " It is overloaded, or its disk is full.",
}
# Amazon responds with 403 to a wrong key too.
_WRONG_AWS_KEY: Final = re.compile("(?i)signature|security token|should be scoped")
_AWS_ADVICE: Final = " The AWS key is wrong or has expired, or the region is wrong."
# The server's own sentences may quote a record, so only the name of an error is passed on.
_ERROR_TYPE: Final = re.compile("[a-z_]{1,60}_exception")


class Hit(msgspec.Struct, rename=lambda name: f"_{name}"):
    """A record that a search has found."""

    index: str
    id: str
    source: dict[str, str] = {}


class _Hits(msgspec.Struct):
    hits: list[Hit]


class _Sum(msgspec.Struct):
    value: float


class _Bucket(msgspec.Struct):
    key: str
    bytes: _Sum


class _Buckets(msgspec.Struct):
    buckets: list[_Bucket]


class _Found(msgspec.Struct):
    hits: _Hits
    aggregations: dict[str, _Buckets] = {}


class _Changed(msgspec.Struct):
    failures: list[msgspec.Raw]


class BadRequest(RemoteFailed):
    """The server has responded with 400."""


def refuse(status: int, text: str, retry_after_seconds: float = 0) -> RemoteFailed:
    """Return the error for a status, with the first error type in this text."""
    if found := _ERROR_TYPE.search(text):
        kind = f" ({found[0]})"
    else:
        kind = ""
    if status == HTTPStatus.FORBIDDEN and _WRONG_AWS_KEY.search(text):
        advice = _AWS_ADVICE
    else:
        advice = _ADVICE.get(status, "")
    error = BadRequest if status == HTTPStatus.BAD_REQUEST else RemoteFailed
    return error(f"The search server responded with {status}{kind}.{advice}", retry_after_seconds=retry_after_seconds)


class SearchClient:
    """All methods raise `RemoteFailed`.

    Attributes:
        indices: the pattern that matches the export's indices.
    """

    def __init__(self, settings: SearchDestination, networks: Sequence[str]) -> None:
        self.indices = f"{settings.index_prefix}.*"
        self._target = parse_url(settings.url)
        self._settings = settings
        self._http_client = HttpClient(_RULES, networks, settings.ca_certificate)

    async def request[Answer](
        self, route: str, answer: type[Answer], body: object = None, *, if_missing: Answer | None = None
    ) -> Answer:
        """Return the answer to a route such as "POST _bulk". A body of bytes has a JSON value in each line."""
        method, path = route.split()
        target = self._target._replace(path=f"{self._target.path.rstrip('/')}/{path}")
        if isinstance(body, bytes):
            kind = "application/x-ndjson"
        else:
            kind = "application/json"
        if isinstance(body, bytes):
            content = body
        elif body is None:
            content = b""
        else:
            content = msgspec.json.encode(body)
        headers = self._settings.authorize(method, target, content) | {
            "content-type": kind,
            "accept": "application/json",
        }
        response = await self._http_client.send(target, headers, content, method)
        if response.status == HTTPStatus.NOT_FOUND and if_missing is not None:
            return if_missing
        if _RULES.classify(response.status) is not Outcome.ACCEPTED:
            raise refuse(response.status, response.body[:200].decode(errors="replace"), response.retry_after_seconds)
        try:
            return msgspec.json.decode(response.body, type=answer)
        except msgspec.MsgspecError, UnicodeError, RecursionError:
            raise RemoteFailed(NOT_UNDERSTOOD) from None

    async def search(self, query: object, fields: Sequence[str], limit: int, **options: Any) -> list[Hit]:
        """Return the records that match, with these text fields."""
        return (await self._search({"query": query, "_source": fields, "size": limit, **options})).hits.hits

    async def sum_bytes(self, query: object, field: str, limit: int) -> dict[str, float]:
        """Return the size of the records that match, for each value of a field."""
        groups = {"terms": {"field": field, "size": limit}, "aggs": {"bytes": {"sum": {"field": "bytes"}}}}
        found = await self._search({"query": query, "size": 0, "aggs": {"groups": groups}})
        return {bucket.key: bucket.bytes.value for group in found.aggregations.values() for bucket in group.buckets}

    async def change(self, verb: str, query: object, **options: Any) -> None:
        """Update or delete the records that match."""
        route = f"POST {self.indices}/_{verb}_by_query?refresh=true&conflicts=proceed"
        if (await self.request(route, _Changed, {"query": query, **options})).failures:
            raise RemoteFailed(f"The search server could not {verb} some documents.")

    async def _search(self, body: object) -> _Found:
        return await self.request(f"POST {self.indices}/_search?allow_partial_search_results=false", _Found, body)
