"""Finds out which placement of the cluster may run.

This module sends its own requests: the lookup is too frequent for a subprocess, and the S3 library would take too much
of the node's memory.
"""

from __future__ import annotations

import asyncio
import configparser
import os
from contextlib import suppress
from functools import partial
from http import HTTPStatus
from http.client import HTTPException
from itertools import count
from typing import TYPE_CHECKING, Annotated, Final
from urllib.parse import SplitResult, urlsplit

import msgspec

from flowplane_engine.node.backup.contents import TransferFailed
from flowplane_engine.node.backup.retries import LOOKUP_RETRIES
from flowplane_engine.storage.backup_location import Keys, StoreSettings, parse_owner
from flowplane_engine.support.short_requests import send_request
from flowplane_engine.support.sigv4 import Signer

if TYPE_CHECKING:
    from flowplane_engine.node.backup.identity import StoreIdentity

_TIMEOUT_SECONDS: Final = 3.0
_ERRORS: Final = (
    OSError,
    HTTPException,
    ValueError,
    OverflowError,
    RecursionError,
    msgspec.MsgspecError,
    configparser.Error,
    TransferFailed,
)


class _Answer(msgspec.Struct):
    placement: Annotated[int, msgspec.Meta(ge=0, lt=10**18)]


class OwnerLookup:
    """Asks the store or a URL. Without a usable answer in time, the result is None."""

    def __init__(self, store: StoreSettings | None, url: str) -> None:
        self._store = store
        self._url = url
        self._identity: StoreIdentity | None = None

    async def ask_store(self) -> int | None:
        """Return the placement number in the store, or 0 if it has none."""
        with suppress(*_ERRORS):
            if self._store is not None:
                return await self._read_object(self._store)
        return None

    async def ask_url(self) -> int | None:
        """Return the placement number that the URL answers with."""
        with suppress(*_ERRORS):
            if self._url:
                url = urlsplit(self._url)
                status, _, body = await send_request("GET", url, {"host": url.netloc}, _TIMEOUT_SECONDS)
                if status == HTTPStatus.OK:
                    return msgspec.json.decode(body, type=_Answer).placement
        return None

    async def _read_object(self, store: StoreSettings) -> int | None:
        url = _locate(store)
        signer = Signer("s3", store.region, *await self._find_key(store))
        for attempt in count(1):
            headers = signer.sign("GET", url.netloc, url.path)
            status, retry_after, body = await send_request("GET", url, headers, _TIMEOUT_SECONDS)
            pause = LOOKUP_RETRIES.find_pause(attempt, status, retry_after, body)
            if pause is None:
                break
            await asyncio.sleep(pause)
        if status == HTTPStatus.NOT_FOUND and b"NoSuchKey" in body:
            return 0
        if status == HTTPStatus.OK:
            return parse_owner(body)
        return None

    async def _find_key(self, store: StoreSettings) -> tuple[str, str, str]:
        """Return the access key, its secret and its session token. Only a cloud identity needs the S3 library."""
        if store.access_key:
            return store.access_key, store.secret_key, ""
        if path := os.environ.get("AWS_SHARED_CREDENTIALS_FILE"):
            file = configparser.ConfigParser()
            file.read(path)
            read = partial(file.get, os.environ.get("AWS_PROFILE") or "default")
            return read("aws_access_key_id"), read("aws_secret_access_key"), read("aws_session_token", fallback="")
        from flowplane_engine.node.backup.identity import StoreIdentity  # noqa: PLC0415

        self._identity = self._identity or StoreIdentity(store)
        key = await asyncio.to_thread(self._identity.retrieve)
        return key.access_key, key.secret_key, key.session_token or ""


def _locate(store: StoreSettings) -> SplitResult:
    url = urlsplit(store.endpoint)
    key = Keys(store.prefix).owner
    # Amazon's global address only redirects to a bucket's region.
    if url.netloc == "s3.amazonaws.com":
        host = f"s3.{store.region}.amazonaws.com"
    else:
        host = url.netloc
    if store.is_path_style:
        return url._replace(netloc=host, path=f"/{store.bucket}/{key}")
    return url._replace(netloc=f"{store.bucket}.{host}", path=f"/{key}")
