"""The HTTP connections to a backup store and to its token service."""

from __future__ import annotations

from typing import Any
from urllib.parse import urlsplit

import urllib3
from urllib3 import exceptions

from common import pools
from common.tls_clients import make_client_context


class StoreConnections(urllib3.PoolManager):
    """In the web process, every request to a store takes a slot of the pool for stores."""

    def urlopen(self, method: str, url: str, redirect: bool = True, **options: Any) -> urllib3.BaseHTTPResponse:  # type: ignore[override]
        """Send a request. Raises `NoSlot`, or what urllib3 raises."""
        # Loading the authorities is slow, so a store without TLS does without them.
        if url.startswith("https:") and "ssl_context" not in self.connection_pool_kw:
            self.connection_pool_kw["ssl_context"] = make_client_context()
        store = urlsplit(url).netloc
        pools.enter(pools.STORES, target=store, is_read=method in ("GET", "HEAD"))
        has_timed_out = False
        try:
            return super().urlopen(method, url, redirect=redirect, **options)
        except exceptions.TimeoutError as error:
            # urllib3 counts a refused connection among the timeouts.
            has_timed_out = not isinstance(error, exceptions.NewConnectionError)
            raise
        finally:
            pools.record_outcome(store, has_timed_out=has_timed_out)
