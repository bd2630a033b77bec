"""Cleans secret headers, and the credentials in a URL."""

from __future__ import annotations

import base64
import re
from typing import TYPE_CHECKING, Final
from urllib.parse import unquote_to_bytes

if TYPE_CHECKING:
    from collections.abc import Mapping

HEADER_NAME: Final = re.compile(r"[!#$%&'*+.^_`|~0-9a-z-]+")
MAX_HEADERS: Final = 20
# A token of a company's identity provider often has more than 2,000 characters.
MAX_LENGTH: Final = 8000
_OWN: Final = re.compile("host|connection|content-.*|transfer-encoding|te|upgrade|expect")
_WITH_USER: Final = re.compile(r"(?P<scheme>[a-zA-Z]+://)(?P<user>[^/?#\\]*)@(?P<rest>.*)")


def clean_access(url: str, headers: Mapping[str, str]) -> tuple[str, dict[str, str]]:
    """Clean a pasted URL and its headers, and move the URL's credentials to a header. Raises `ValueError`."""
    url, basic = split_credentials(url)
    cleaned = dict(_clean_header(name, value) for name, value in headers.items())
    if basic.keys() & cleaned.keys():
        raise ValueError("Give either a user and password in the URL, or the header Authorization.")
    cleaned |= basic
    # A stored setting is read by the same type as a request.
    if len(cleaned) > MAX_HEADERS or any(len(value) > MAX_LENGTH for value in cleaned.values()):
        raise ValueError(f"Give at most {MAX_HEADERS} headers of {MAX_LENGTH} characters, counting the URL's user.")
    return url, cleaned


def split_credentials(url: str) -> tuple[str, dict[str, str]]:
    """Return a URL without its user and password, and these as a header."""
    if not (found := _WITH_USER.fullmatch(url.strip())):
        return url.strip(), {}
    user, _, password = found["user"].partition(":")
    encoded = base64.b64encode(unquote_to_bytes(f"{user}:{password}")).decode()
    return found["scheme"] + found["rest"], {"authorization": f"Basic {encoded}"}


def _clean_header(name: str, value: str) -> tuple[str, str]:
    name = name.strip().removesuffix(":").lower()
    value = value.strip()
    if not HEADER_NAME.fullmatch(name) or not re.fullmatch("[ -~]+", value):
        raise ValueError("A header needs a name without spaces, and a value of one line. Both must be ASCII.")
    if _OWN.fullmatch(name):
        raise ValueError("Flowplane sets the headers about the connection and the content itself. Leave them out.")
    # OpenTelemetry's settings encode this space.
    return name, re.sub(r"^(\w+)%20", r"\1 ", value) if name == "authorization" else value
