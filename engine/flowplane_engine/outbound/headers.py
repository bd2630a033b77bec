"""The secret headers that a tenant gives for each request to a server."""

from __future__ import annotations

import base64
import re
from typing import TYPE_CHECKING, Annotated, Final, TypeAlias
from urllib.parse import unquote_to_bytes

import msgspec

from flowplane_engine.contract.changes import require_again
from flowplane_engine.contract.types import Json, about
from flowplane_engine.outbound.addresses import parse_url
from flowplane_engine.outbound.rules import HEADER_NAME

if TYPE_CHECKING:
    from collections.abc import Mapping

_MAX_HEADERS: Final = 20
# A token of a company's identity provider often has more than 2,000 characters.
_MAX_LENGTH: Final = 8000
_OWN: Final = re.compile("host|connection|content-.*|transfer-encoding|te|upgrade|expect")
_WITH_USER: Final = re.compile(r"(?P<scheme>[a-zA-Z]+://)(?P<user>[^/?#\\]*)@(?P<rest>.*)")

SecretHeaders: TypeAlias = Annotated[
    dict[Annotated[str, msgspec.Meta(max_length=2000)], Annotated[str, msgspec.Meta(max_length=_MAX_LENGTH)]],
    msgspec.Meta(max_length=_MAX_HEADERS),
    about("For each request. Their values are secret. `user:password@` in the URL becomes `Authorization`."),
]
HeaderNames: TypeAlias = Annotated[list[str], about("Of the secret headers, if it has any.")]


def clean_access(url: str, headers: Mapping[str, str]) -> tuple[str, dict[str, str]]:
    """Return both without what people add in pasting, and the URL's credentials as a header. Raises `ValueError`."""
    url, basic = _split_credentials(url)
    cleaned = dict(_clean_header(name, value) for name, value in headers.items())
    if basic.keys() & cleaned.keys():
        raise ValueError("Give either a user and password in the URL, or the header Authorization.")
    cleaned |= basic
    # A stored setting is read by the same type as a request.
    if len(cleaned) > _MAX_HEADERS or any(len(value) > _MAX_LENGTH for value in cleaned.values()):
        raise ValueError(f"Give at most {_MAX_HEADERS} headers of {_MAX_LENGTH} characters, counting the URL's user.")
    return url, cleaned


def change_headers(given: Json, url: str, headers: Mapping[str, str]) -> dict[str, str]:
    """Return the headers after a change of a setting with this URL and these headers. Raises `ValueError`."""
    new_url, basic = _split_credentials(given.get("url", url))
    kept = {name: value for name, value in headers.items() if name not in basic}
    if parse_url(new_url, allows_http=True).origin != parse_url(url, allows_http=True).origin:
        require_again(given, headers=kept)
    return dict(given.get("headers", kept))


def _split_credentials(url: str) -> tuple[str, dict[str, str]]:
    if not (found := _WITH_USER.fullmatch(url.strip())):
        return url.strip(), {}
    user, _, password = found["user"].partition(":")
    encoded = base64.b64encode(unquote_to_bytes(f"{user}:{password}")).decode()
    return found["scheme"] + found["rest"], {"authorization": f"Basic {encoded}"}


def _clean_header(name: str, value: str) -> tuple[str, str]:
    name, value = name.strip().removesuffix(":").lower(), value.strip()
    if not HEADER_NAME.fullmatch(name) or not re.fullmatch("[ -~]+", value):
        raise ValueError("A header needs a name without spaces, and a value of one line. Both must be ASCII.")
    if _OWN.fullmatch(name):
        raise ValueError("The engine sets the headers about the connection and the content itself. Leave them out.")
    # OpenTelemetry's settings encode this space.
    return name, re.sub(r"^(\w+)%20", r"\1 ", value) if name == "authorization" else value
