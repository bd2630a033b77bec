"""ETags for every REST view.

An ETag is `"revision.content"`, or one of the two. `If-Match` compares the revision, which only a change of settings
alters. `If-None-Match` compares the whole, so it also notices health and progress.
"""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Collection
from typing import Any

from rest_framework.utils.encoders import JSONEncoder

from common.errors import InvalidRequest

# A proxy that compresses a response marks its ETag: nginx as weak, Apache and Caddy with a suffix.
_ETAG = re.compile(r'(?:W/)?"([ !#-~]{0,200}?)(?:-{1,2}(?:gzip|br|zstd|deflate))?"')


def digest(content: bytes) -> str:
    """Return a part of an ETag."""
    return hashlib.blake2b(content, digest_size=10).hexdigest()


def revision_of(body: Any, volatile: Collection[str]) -> str:
    """Return the revision of a response's body, without the members that change by themselves, at any level."""
    return digest(json.dumps(_without(body, volatile), cls=JSONEncoder, sort_keys=True).encode())


def _without(value: Any, names: Collection[str]) -> Any:
    if isinstance(value, dict):
        return {name: _without(member, names) for name, member in value.items() if name not in names}
    return [_without(item, names) for item in value] if isinstance(value, list) else value


def read_revisions(if_match: str | None) -> list[str]:
    """Return the revisions that `If-Match` names: none without the header, or for `*`. Raises `InvalidRequest`."""
    if if_match is None or if_match.strip() == "*":
        return []
    found = [_ETAG.fullmatch(it.strip()) for it in if_match.split(",") if it.strip()]
    if not found or None in found:
        raise InvalidRequest("If-Match must be *, or ETags with their quotes. Nothing was changed.", field="If-Match")
    return [it[1].partition(".")[0] for it in found if it]


def is_known(if_none_match: str, tag: str) -> bool:
    """Return whether `If-None-Match` names this ETag, which is given without quotes."""
    return if_none_match.strip() == "*" or tag in _ETAG.findall(if_none_match)


def is_guarded(view: Any, method: str) -> bool:
    """Return whether `StrictView.run_change` checks `If-Match` for this method of a view or its class."""
    handler = getattr(view, method.lower(), None)
    return (
        method in ("PUT", "PATCH", "DELETE")
        and hasattr(view, "get")
        and getattr(handler, "calls_run_change", False)
        and "If-Match" not in getattr(handler, "headers", ())
    )
