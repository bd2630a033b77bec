"""Finds the addresses to which a connection may go, and the certificates that it trusts."""

from __future__ import annotations

import asyncio
import os
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from typing import TYPE_CHECKING

from flowplane_engine.support.trust import make_client_context
from flowplane_engine.view.outbound.errors import RemoteFailed
from flowplane_shared.addresses import UNENCRYPTED, resolve_allowed
from flowplane_shared.proxy import Proxy

if TYPE_CHECKING:
    import ssl
    from collections.abc import Sequence


class Resolver:
    """Callers connect by address, because a second lookup of the name may give another one."""

    def __init__(self, networks: Sequence[str], authority: str, lookups: int = 1) -> None:
        """Prepare a resolver.

        Args:
            networks: are allowed although they are not public.
            authority: certificates in PEM that are trusted instead of the system's.
            lookups: how many names may be looked up at once.
        """
        self.proxy = Proxy.from_variables(os.environ)
        self._networks = networks
        self._authority = authority
        # A lookup cannot be cancelled. In the loop's own threads, slow ones would keep the view from its log server.
        self._threads = ThreadPoolExecutor(lookups, "outbound")
        self._tls: Future[ssl.SSLContext] | None = None

    async def resolve(self, host: str, port: int, *, is_encrypted: bool, subject: str = "The host") -> list[str]:
        """Return a host's addresses if all are allowed. Raises `RemoteFailed`, whose message begins with `subject`."""
        if self.proxy.resolves(host, is_encrypted=is_encrypted):
            return [host]
        look_up = partial(resolve_allowed, host, port, self._networks, is_encrypted=is_encrypted)
        if addresses := await asyncio.get_running_loop().run_in_executor(self._threads, look_up):
            return addresses
        reason = "has an address that is not public." if is_encrypted else f"not allowed. {UNENCRYPTED}"
        raise RemoteFailed(f"{subject} is unknown, or {reason}")

    async def load_tls(self) -> ssl.SSLContext:
        """Return the context, which all connections share."""
        if self._tls is None or (self._tls.done() and self._tls.exception()):
            self._tls = self._threads.submit(make_client_context, self._authority)
        return await asyncio.shield(asyncio.wrap_future(self._tls))
