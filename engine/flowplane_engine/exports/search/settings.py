"""The address and credentials of a search server."""

from __future__ import annotations

import base64
import re
from typing import Annotated, Final

import msgspec

from flowplane_engine.outbound.addresses import parse_url
from flowplane_engine.outbound.certificates import clean_certificate

_Text = Annotated[str, msgspec.Meta(max_length=2000)]
# Without a dot, which ends it. So no prefix's pattern matches the indices of another.
_PREFIX: Final = re.compile("[a-z0-9][a-z0-9_-]{0,99}")


class SearchSettings(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Either a user name with its password, or an API key."""

    url: _Text
    username: _Text = ""
    password: _Text = ""
    api_key: _Text = ""
    ca_certificate: Annotated[str, msgspec.Meta(max_length=20_000)] = ""
    index_prefix: _Text = "flowplane"

    def __repr__(self) -> str:
        return "SearchSettings()"

    @property
    def authorization(self) -> str:
        """The value of the header Authorization."""
        return f"ApiKey {self.api_key}" if self.api_key else f"Basic {_encode(f'{self.username}:{self.password}')}"

    def describe(self) -> dict[str, str]:
        """Return what may be shown."""
        return {
            "origin": parse_url(self.url).origin,
            "authentication": "api_key" if self.api_key else "basic",
            "index_prefix": self.index_prefix,
        }

    def clean(self) -> SearchSettings:
        """Return the settings without what people add in typing and pasting. Raises `ValueError`."""
        api_key = re.sub(r"(?i)^apikey\s+", "", self.api_key.strip())
        cleaned = SearchSettings(
            url=self.url.strip().rstrip("/"),
            username=self.username.strip(),
            password=self.password,
            api_key=_encode(api_key) if ":" in api_key else api_key,
            ca_certificate=clean_certificate(self.ca_certificate),
            index_prefix=self.index_prefix.strip().lower(),
        )
        _check_names(cleaned)
        _check_credentials(cleaned)
        return cleaned


def _encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def _check_names(settings: SearchSettings) -> None:
    if "?" in parse_url(settings.url).path:
        raise ValueError("The URL must be the server's address, without a query.")
    if not _PREFIX.fullmatch(settings.index_prefix):
        raise ValueError("The index prefix must have 1 to 100 letters, digits, - or _, and not begin with - or _.")


def _check_credentials(settings: SearchSettings) -> None:
    if {bool(settings.username), bool(settings.password)} != {not settings.api_key}:
        raise ValueError("Give either a user name with its password, or an API key.")
    if ":" in settings.username:
        raise ValueError("A user name cannot have a colon.")
    if not re.fullmatch("[!-~]*", settings.api_key):
        raise ValueError("The API key must be ASCII without spaces. Use its encoded form, or ID:KEY.")
