"""Temporary keys for the store, from AWS's own variables. A metadata service is asked only if one of them names it."""

from __future__ import annotations

import configparser
import os
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import urlsplit
from xml.etree.ElementTree import ParseError

import urllib3
from minio.credentials import providers

from flowplane_engine.node.backup.contents import Reason, TransferFailed
from flowplane_engine.node.backup.pool import RetryingPool
from flowplane_engine.node.backup.retries import LOOKUP_RETRIES, RetryRule
from flowplane_engine.storage.backup_location import IDENTITY_VARIABLES
from flowplane_engine.support.trust import make_client_context

if TYPE_CHECKING:
    from minio.credentials.credentials import Credentials

    from flowplane_engine.storage.backup_location import StoreSettings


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
        except (ValueError, KeyError, OSError, ParseError, configparser.Error):
            raise TransferFailed(Reason.STORE_REFUSED) from None


def _choose_provider(store: StoreSettings, retries: RetryRule) -> providers.Provider:
    variable = next(filter(os.environ.get, IDENTITY_VARIABLES), None)
    if variable == "AWS_SHARED_CREDENTIALS_FILE":
        return providers.AWSConfigProvider()
    if variable is None or variable == "AWS_ACCESS_KEY_ID":
        return providers.EnvAWSProvider()
    # A retry by urllib3 would log the URL.
    pool = RetryingPool(retries, timeout=5.0, retries=False, ssl_context=make_client_context())
    if variable != "AWS_WEB_IDENTITY_TOKEN_FILE":
        return providers.IamAwsProvider(http_client=pool)
    is_amazon = (urlsplit(store.endpoint).hostname or "").endswith(".amazonaws.com")
    if is_amazon:
        default = f"https://sts.{store.region}.amazonaws.com"
    else:
        default = store.endpoint
    file = Path(os.environ[variable])
    return providers.WebIdentityProvider(
        jwt_provider_func=lambda: {"access_token": file.read_text(encoding="ascii").strip()},
        sts_endpoint=os.environ.get("AWS_ENDPOINT_URL_STS") or default,
        role_arn=os.environ.get("AWS_ROLE_ARN"),
        http_client=pool,
    )
