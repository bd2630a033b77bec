"""The address and credentials of a search server."""

from __future__ import annotations

import base64
import re
from typing import Annotated, Final, TypedDict

import msgspec

from flowplane_engine.connectors.base.export import Origin
from flowplane_engine.contract.changes import (
    merge,
    require_again,
)
from flowplane_engine.contract.types import Json, about
from flowplane_engine.outbound.addresses import parse_url
from flowplane_engine.outbound.certificates import Certificate, clean_certificate

_Text = Annotated[str, msgspec.Meta(max_length=2000)]
# Without a dot, which ends it. So no prefix's pattern matches the indices of another.
_PREFIX: Final = re.compile("[a-z0-9][a-z0-9_-]{0,99}")


class ShownDestination(TypedDict):
    """What responses have of the destination."""

    origin: Origin
    authentication: Annotated[str, about("Only for search.")]
    index_prefix: Annotated[str, about("Only for search.")]


class SearchDestination(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """OpenSearch or Elasticsearch. Give either `username` and `password`, or `api_key`."""

    url: Annotated[_Text, about("An HTTPS URL with a public address.")]
    username: Annotated[_Text, about("For basic authentication.", blank=True)] = ""
    password: Annotated[_Text, about("For basic authentication.", exact=True, blank=True)] = ""
    api_key: Annotated[_Text, about("Encoded, or as `ID:KEY`.", blank=True)] = ""
    ca_certificate: Certificate = ""
    index_prefix: Annotated[_Text, about("`flowplane` by default. Each cluster needs its own.", maxLength=100)] = (
        "flowplane"
    )

    def __repr__(self) -> str:
        return "SearchDestination()"

    @property
    def authorization(self) -> str:
        """The value of the header Authorization."""
        return f"ApiKey {self.api_key}" if self.api_key else f"Basic {_encode(f'{self.username}:{self.password}')}"

    def describe(self) -> ShownDestination:
        """Return what may be shown."""
        return {
            "origin": parse_url(self.url).origin,
            "authentication": "api_key" if self.api_key else "basic",
            "index_prefix": self.index_prefix,
        }

    def change(self, given: Json) -> SearchDestination:
        """Return the settings with these members. One way to sign in replaces the other. Raises `ValueError`."""
        if given.get("api_key"):
            given = {"username": "", "password": ""} | given
        elif given.get("password"):
            given = {"api_key": ""} | given
        changed = merge(self, given)
        if parse_url(changed.url.strip()).origin != parse_url(self.url).origin:
            require_again(given, password=self.password, api_key=self.api_key)
        return changed

    def clean(self) -> SearchDestination:
        """Return the settings without what people add in typing and pasting. Raises `ValueError`."""
        api_key = re.sub(r"(?i)^apikey\s+", "", self.api_key.strip())
        cleaned = SearchDestination(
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


def _check_names(settings: SearchDestination) -> None:
    if "?" in parse_url(settings.url).path:
        raise ValueError("The URL must be the server's address, without a query.")
    if not _PREFIX.fullmatch(settings.index_prefix):
        raise ValueError("The index prefix must have 1 to 100 letters, digits, - or _, and not begin with - or _.")


def _check_credentials(settings: SearchDestination) -> None:
    if {bool(settings.username), bool(settings.password)} != {not settings.api_key}:
        raise ValueError("Give either a user name with its password, or an API key.")
    if ":" in settings.username:
        raise ValueError("A user name cannot have a colon.")
    if not re.fullmatch("[!-~]*", settings.api_key):
        raise ValueError("The API key must be ASCII without spaces. Use its encoded form, or ID:KEY.")
