"""Finds a process's identity in AWS's standard variables. A metadata service is asked only if a variable names it."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Final, Literal
from urllib.parse import urlsplit

if TYPE_CHECKING:
    from collections.abc import Mapping

IdentityKind = Literal["credentials_file", "access_key", "web_identity", "container"]

TOKEN_FILE_VARIABLE: Final = "AWS_WEB_IDENTITY_TOKEN_FILE"  # noqa: S105 - not a secret
# The first variable that is set decides.
IDENTITY_VARIABLES: Final[dict[str, IdentityKind]] = {
    "AWS_SHARED_CREDENTIALS_FILE": "credentials_file",
    "AWS_ACCESS_KEY_ID": "access_key",
    TOKEN_FILE_VARIABLE: "web_identity",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI": "container",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "container",
}


def find_identity_kind(environment: Mapping[str, str]) -> IdentityKind | None:
    """Return the kind of identity that these variables give a process, if they give it one."""
    for variable, kind in IDENTITY_VARIABLES.items():
        if environment.get(variable):
            return kind
    return None


def read_web_identity_token(environment: Mapping[str, str]) -> str:
    """Read the token each time, because the platform replaces its file. Raises `OSError` or `UnicodeError`."""
    return Path(environment[TOKEN_FILE_VARIABLE]).read_text(encoding="ascii").strip()


def is_amazon(endpoint: str) -> bool:
    """Return whether the store at this address is Amazon S3."""
    return (urlsplit(endpoint).hostname or "").endswith(".amazonaws.com")


def default_token_service(endpoint: str, region: str) -> str:
    """Return the address of a store's STS. Stores other than Amazon S3 serve it at their own address."""
    if is_amazon(endpoint):
        return f"https://sts.{region}.amazonaws.com"
    return endpoint
