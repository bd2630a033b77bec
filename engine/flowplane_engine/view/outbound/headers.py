"""The secret headers that a tenant gives for each request to a server."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated, TypeAlias

import msgspec

from flowplane_engine.protocol.routes.changes import require_again
from flowplane_engine.protocol.types import Json, about
from flowplane_shared.access import MAX_HEADERS, MAX_LENGTH, split_credentials
from flowplane_shared.addresses import parse_url

if TYPE_CHECKING:
    from collections.abc import Mapping

SecretHeaders: TypeAlias = Annotated[
    dict[Annotated[str, msgspec.Meta(max_length=2000)], Annotated[str, msgspec.Meta(max_length=MAX_LENGTH)]],
    msgspec.Meta(max_length=MAX_HEADERS),
    about("For each request. Their values are secret. `user:password@` in the URL becomes `Authorization`."),
]
HeaderNames: TypeAlias = Annotated[list[str], about("Of the secret headers, if it has any.")]


def change_headers(given: Json, url: str, headers: Mapping[str, str]) -> dict[str, str]:
    """Return the headers after a change of a setting with this URL and these headers. Raises `ValueError`."""
    new_url, basic = split_credentials(given.get("url", url))
    kept = {name: value for name, value in headers.items() if name not in basic}
    if parse_url(new_url, allows_http=True).origin != parse_url(url, allows_http=True).origin:
        require_again(given, headers=kept)
    return dict(given.get("headers", kept))
