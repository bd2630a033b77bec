"""The address and credentials of a search server."""

from __future__ import annotations

import base64
import re
from typing import Annotated, Final, TypedDict

import msgspec

from flowplane_engine.protocol.routes.changes import (
    merge,
    require_again,
)
from flowplane_engine.protocol.types import Json, about
from flowplane_engine.support.sigv4 import REGION_PATTERN, Signer
from flowplane_engine.view.destinations.base.export import Origin
from flowplane_engine.view.outbound.certificates import Certificate, clean_certificate
from flowplane_shared.access import split_credentials
from flowplane_shared.addresses import Target, parse_url

_Text = Annotated[str, msgspec.Meta(max_length=2000)]
# Without a dot, which ends it. So no prefix's pattern matches the indices of another.
_PREFIX: Final = re.compile("[a-z0-9][a-z0-9_-]{0,99}")
_AMAZON_HOST: Final = re.compile(rf"\.({REGION_PATTERN})\.(es\.amazonaws\.com|on\.aws)\b")
# The members of each way to sign in, by its secret.
_WAYS: Final = {
    "api_key": ("api_key",),
    "password": ("username", "password"),
    "aws_secret_access_key": ("aws_access_key_id", "aws_secret_access_key", "aws_session_token", "aws_region"),
}


def _added(description: str) -> msgspec.Meta:
    return about(description, blank=True, since="1.7.0")


class _ShownIfSet(TypedDict, total=False):
    aws_region: Annotated[str, about("Only for search, if it was given.")]


class ShownDestination(_ShownIfSet):
    """What responses have of the destination."""

    origin: Origin
    authentication: Annotated[str, about("Only for search: `basic`, `api_key` or `aws`.")]
    index_prefix: Annotated[str, about("Only for search.")]


# Defaults are not stored, so that release 1.6.0 can read a destination without an AWS key.
class SearchDestination(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, omit_defaults=True):
    """OpenSearch or Elasticsearch. Give `username` and `password`, or `api_key`, or an AWS key."""

    url: Annotated[_Text, about("An HTTPS URL with a public address.")]
    username: Annotated[_Text, about("For basic authentication.", blank=True)] = ""
    password: Annotated[_Text, about("For basic authentication.", exact=True, blank=True)] = ""
    api_key: Annotated[_Text, about("Encoded, or as `ID:KEY`.", blank=True)] = ""
    aws_access_key_id: Annotated[_Text, _added("For a domain of Amazon OpenSearch Service. It needs `es:ESHttp*`.")] = (
        ""
    )
    aws_secret_access_key: Annotated[_Text, _added("Of that key.")] = ""
    aws_session_token: Annotated[
        str, msgspec.Meta(max_length=10_000), _added("Of a temporary key, which you must replace in time.")
    ] = ""
    aws_region: Annotated[_Text, _added("By default the one in the URL.")] = ""
    ca_certificate: Certificate = ""
    index_prefix: Annotated[_Text, about("`flowplane` by default. Each cluster needs its own.", maxLength=100)] = (
        "flowplane"
    )

    def __repr__(self) -> str:
        return "SearchDestination()"

    def find_region(self) -> str:
        """Return the AWS region, or an empty text."""
        found = _AMAZON_HOST.search(parse_url(self.url).host)
        return self.aws_region or (found[1] if found else "")

    def authorize(self, method: str, target: Target, body: bytes) -> dict[str, str]:
        """Return the headers that sign a request in."""
        if self.aws_access_key_id:
            key = self.aws_access_key_id, self.aws_secret_access_key, self.aws_session_token
            return Signer("es", self.find_region(), *key).sign(method, target.authority, target.path, body)
        pair = f"{self.username}:{self.password}"
        return {"authorization": f"ApiKey {self.api_key}" if self.api_key else f"Basic {_encode(pair)}"}

    def describe(self) -> ShownDestination:
        """Return what may be shown."""
        shown: ShownDestination = {
            "origin": parse_url(self.url).origin,
            "authentication": "aws" if self.aws_access_key_id else "api_key" if self.api_key else "basic",
            "index_prefix": self.index_prefix,
        }
        if self.aws_region:
            shown["aws_region"] = self.aws_region
        return shown

    def change(self, given: Json) -> SearchDestination:
        """Return the settings with these members. One way to sign in replaces the others. Raises `ValueError`."""
        given = _move_credentials(given)
        if chosen := next(filter(given.get, _WAYS), None):
            given = {name: "" for way, names in _WAYS.items() if way != chosen for name in names} | given
        if given.get("aws_access_key_id", self.aws_access_key_id).strip() != self.aws_access_key_id:
            given = {"aws_secret_access_key": "", "aws_session_token": ""} | given
        changed = merge(self, given)
        if parse_url(changed.url.strip()).origin != parse_url(self.url).origin:
            require_again(given, **{name: getattr(self, name) for name in (*_WAYS, "aws_session_token")})
        return changed

    def clean(self) -> SearchDestination:
        """Return the settings without what people add in typing and pasting. Raises `ValueError`."""
        api_key = re.sub(r"(?i)^apikey\s+", "", self.api_key.strip())
        basic = _move_credentials({"url": self.url, "username": self.username.strip(), "password": self.password})
        cleaned = SearchDestination(
            url=basic["url"].strip().rstrip("/"),
            username=basic["username"],
            password=basic["password"],
            api_key=_encode(api_key) if ":" in api_key else api_key,
            aws_access_key_id=self.aws_access_key_id.strip(),
            aws_secret_access_key=self.aws_secret_access_key.strip(),
            aws_session_token="".join(self.aws_session_token.split()),
            aws_region=self.aws_region.strip().lower(),
            ca_certificate=clean_certificate(self.ca_certificate),
            index_prefix=self.index_prefix.strip().lower(),
        )
        _check_names(cleaned)
        _check_credentials(cleaned)
        return cleaned


def _move_credentials(members: Json) -> Json:
    """Hosting services show a server as https://USER:PASSWORD@HOST."""
    url, headers = split_credentials(members.get("url", ""))
    if not headers:
        return members
    pair = base64.b64decode(headers["authorization"].split()[1]).decode(errors="replace")
    found = {name: it for name, it in zip(_WAYS["password"], pair.split(":", 1), strict=True) if it}
    if any(members.get(name) not in (None, "", it) for name, it in found.items()):
        raise ValueError("Give the user name and password either in the URL or in their own fields.")
    return members | found | {"url": url}


def _encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def _check_names(settings: SearchDestination) -> None:
    if "?" in parse_url(settings.url).path:
        raise ValueError("The URL must be the server's address, without a query.")
    if not _PREFIX.fullmatch(settings.index_prefix):
        raise ValueError("The index prefix must have 1 to 100 letters, digits, - or _, and not begin with - or _.")


def _check_credentials(settings: SearchDestination) -> None:
    if any(getattr(settings, name) for name in _WAYS["aws_secret_access_key"]):
        _check_aws_key(settings)
    elif {bool(settings.username), bool(settings.password)} != {not settings.api_key}:
        raise ValueError("Give either a user name with its password, or an API key.")
    if ":" in settings.username:
        raise ValueError("A user name cannot have a colon.")
    if not re.fullmatch("[!-~]*", settings.api_key):
        raise ValueError("The API key must be ASCII without spaces. Use its encoded form, or ID:KEY.")


def _check_aws_key(settings: SearchDestination) -> None:
    if settings.username or settings.password or settings.api_key:
        raise ValueError("An AWS key takes the place of a user name, a password and an API key. Give only one kind.")
    if not re.fullmatch("[A-Za-z0-9_]+", settings.aws_access_key_id) or not settings.aws_secret_access_key:
        raise ValueError("Give an AWS access key ID, of letters and digits, with its secret access key.")
    if not re.fullmatch("[!-~]*", settings.aws_secret_access_key + settings.aws_session_token):
        raise ValueError("The AWS secret access key and session token must be ASCII without spaces.")
    if ".aoss." in parse_url(settings.url).host:
        raise ValueError("Amazon OpenSearch Serverless lacks APIs that the export needs. Use a domain instead.")
    if not re.fullmatch(REGION_PATTERN, settings.find_region()):
        raise ValueError("Give the domain's AWS region, such as eu-central-1.")
