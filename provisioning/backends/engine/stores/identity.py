"""Temporary keys for a store: this process's own from the standard AWS variables, and narrower ones from STS.

A machine's metadata service is never asked, unless a variable names it. Import this module lazily, like minio.
"""

from __future__ import annotations

import os
import re
from functools import cache
from http import HTTPStatus
from typing import Any
from urllib.parse import urlsplit
from xml.etree.ElementTree import ParseError

import urllib3
from minio.credentials import providers
from minio.credentials.credentials import Credentials
from minio.helpers import sha256_hash
from minio.signer import sign_v4_sts
from minio.time import to_amz_date, utcnow

from common.errors import Temporary
from flowplane_shared.aws_identity import TOKEN_FILE_VARIABLE, find_identity_kind, read_web_identity_token
from provisioning.backends.engine.stores.store_connections import StoreConnections

_TIMEOUT = urllib3.Timeout(connect=1.0, read=4.0)
_ERROR_CODE = re.compile(rb"<Code>(\w{1,64})</Code>")


class KeyRefused(Temporary):
    """The token service has answered, and does not issue this key."""


class _TokenPool(StoreConnections):
    """Raises errors without the URL. The library's own would quote it, with the identity token."""

    def __init__(self, signer: tuple[Credentials, str] | None = None) -> None:
        super().__init__(timeout=_TIMEOUT, retries=False)
        self._signer = signer

    def urlopen(self, method: str, url: str, redirect: bool = True, **options: Any) -> urllib3.BaseHTTPResponse:  # type: ignore[override]
        if self._signer and (token := self._signer[0].session_token):
            # The library can assume a role only with a long-lived key.
            now = utcnow()
            headers = {name: options["headers"][name] for name in ("Content-Type", "Host")}
            options["headers"] = sign_v4_sts(
                method=method,
                url=urlsplit(url),
                region=self._signer[1],
                headers={**headers, "X-Amz-Date": to_amz_date(now), "X-Amz-Security-Token": token},
                credentials=self._signer[0],
                content_sha256=sha256_hash(options["body"]),
                date=now,
            )
        try:
            response = super().urlopen(method, url, redirect=False, **options)
        except urllib3.exceptions.HTTPError as error:
            raise Temporary("The store’s token service is not responding.", internal=type(error).__name__) from None
        if response.status == HTTPStatus.OK:
            return response
        is_busy = response.status in (408, 429, 500, 502, 503, 504) or b"Throttling" in response.data
        # Only the code is shown, because the rest of the answer may quote the identity token.
        code = ""
        if found := _ERROR_CODE.search(response.data):
            code = f" ({found[1].decode()})"
        raise (Temporary if is_busy else KeyRefused)(f"The store’s token service answers HTTP {response.status}{code}.")


def find_provider(sts_endpoint: str) -> providers.Provider:
    """Return a new provider for this process's identity. Raises `Temporary` if it has none."""
    kind = find_identity_kind(os.environ)
    if kind == "credentials_file":
        return providers.AWSConfigProvider()
    if kind == "access_key":
        return providers.EnvAWSProvider()
    if kind == "web_identity":
        return _with_web_identity(sts_endpoint, "")
    if kind == "container":
        return providers.IamAwsProvider(http_client=_TokenPool())
    raise Temporary(f"The backup store has no access key, and this process no identity such as {TOKEN_FILE_VARIABLE}.")


# A provider keeps its key until that expires.
shared_provider = cache(find_provider)


def has_web_identity(sts_endpoint: str) -> bool:
    """Return whether this process's identity is a token, with which it can ask for narrower keys of its own role."""
    return isinstance(shared_provider(sts_endpoint), providers.WebIdentityProvider)


def request_key(
    own: Credentials | None, *, sts_endpoint: str, region: str, role_arn: str, name: str, policy: str, seconds: int
) -> Credentials:
    """Return a key with no more rights than a policy gives. Without `own`, this process's identity asks for it."""
    session: dict[str, Any] = {"policy": policy, "duration_seconds": seconds, "role_session_name": name}
    if not own and has_web_identity(sts_endpoint):
        # A key from another role's key would last only an hour.
        provider = _with_web_identity(sts_endpoint, role_arn, **session)
    else:
        own = own or shared_provider(sts_endpoint).retrieve()
        provider = providers.AssumeRoleProvider(
            sts_endpoint=sts_endpoint,
            access_key=own.access_key,
            secret_key=own.secret_key,
            region=region,
            role_arn=role_arn,
            http_client=_TokenPool((own, region)),
            **session,
        )
    try:
        return provider.retrieve()
    except ParseError, ValueError:
        raise KeyRefused("The store’s token service answers with no key.") from None


def _with_web_identity(sts_endpoint: str, role_arn: str, **session: Any) -> providers.Provider:
    def read_token() -> dict[str, str]:
        try:
            return {"access_token": read_web_identity_token(os.environ)}
        except OSError, UnicodeError:
            raise Temporary(f"The file in {TOKEN_FILE_VARIABLE} cannot be read.") from None

    return providers.WebIdentityProvider(
        jwt_provider_func=read_token,
        sts_endpoint=sts_endpoint,
        role_arn=role_arn or os.environ.get("AWS_ROLE_ARN"),
        http_client=_TokenPool(),
        **session,
    )
