"""Temporary keys for the store, from AWS's own variables. A metadata service is asked only if one of them names it."""

from __future__ import annotations

import configparser
import os
from typing import TYPE_CHECKING
from xml.etree.ElementTree import ParseError

import urllib3
from minio.credentials import providers

from flowplane_engine.node.backup.contents import Reason, TransferFailed
from flowplane_engine.node.backup.pool import RetryingPool
from flowplane_engine.node.backup.retries import LOOKUP_RETRIES, RetryRule
from flowplane_engine.support.trust import make_client_context
from flowplane_shared.aws_identity import default_token_service, find_identity_kind, read_web_identity_token

if TYPE_CHECKING:
    from minio.credentials.credentials import Credentials

    from flowplane_engine.storage.backup_location import StoreSettings

_TIMEOUT_SECONDS = 5.0


class StoreIdentity(providers.Provider):
    """Hides the library's errors, which quote the identity token or the file with the key."""

    def __init__(self, store: StoreSettings, retries: RetryRule = LOOKUP_RETRIES) -> None:
        self._provider = _choose_provider(store, retries)

    def retrieve(self) -> Credentials:
        """Return a current key. A credentials file is read each time. Raises `TransferFailed`."""
        try:
            return self._provider.retrieve()
        except urllib3.exceptions.HTTPError:
            raise TransferFailed(Reason.STORE_UNREACHABLE) from None
        except ValueError, KeyError, OSError, ParseError, configparser.Error:
            raise TransferFailed(Reason.STORE_REFUSED) from None


def _choose_provider(store: StoreSettings, retries: RetryRule) -> providers.Provider:
    kind = find_identity_kind(os.environ)
    if kind == "credentials_file":
        return providers.AWSConfigProvider()
    if kind is None or kind == "access_key":
        return providers.EnvAWSProvider()
    # A retry by urllib3 would log the URL.
    pool = RetryingPool(retries, timeout=_TIMEOUT_SECONDS, retries=False, ssl_context=make_client_context())
    if kind == "container":
        return providers.IamAwsProvider(http_client=pool)
    return providers.WebIdentityProvider(
        jwt_provider_func=lambda: {"access_token": read_web_identity_token(os.environ)},
        sts_endpoint=os.environ.get("AWS_ENDPOINT_URL_STS") or default_token_service(store.endpoint, store.region),
        role_arn=os.environ.get("AWS_ROLE_ARN"),
        http_client=pool,
    )
