"""Lets aiokafka, which takes no socket, reach a broker through the operator's proxy."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

from flowplane_engine.view.outbound.tunnel import open_tunnel

if TYPE_CHECKING:
    from flowplane_shared.proxy import Proxy


class TunnelingLoop:
    """Stands in for the event loop of one connection."""

    def __init__(self, proxy: Proxy) -> None:
        self._proxy = proxy
        self._loop = asyncio.get_running_loop()

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loop, name)

    async def create_connection(self, factory: Any, address: str, port: int, *, ssl: Any) -> Any:
        """Raises `ProxyFailed`, and what the event loop raises."""
        tunnel = await open_tunnel(self._proxy, address, port)
        return await self._loop.create_connection(factory, sock=tunnel, ssl=ssl, server_hostname=address)
