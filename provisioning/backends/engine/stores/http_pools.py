"""Makes urllib3's timeout for connecting apply to a host, and not to each of its addresses."""

from __future__ import annotations

import socket
from typing import Any

import urllib3
from urllib3 import connection, exceptions

from common.connecting import connect_to_host


class HTTPConnection(connection.HTTPConnection):
    """Has the name of urllib3's class, which its errors quote."""

    def _new_conn(self) -> socket.socket:
        try:
            stream = connect_to_host(self._dns_host, self.port, self.timeout)
        except socket.gaierror as error:
            raise exceptions.NameResolutionError(self.host, self, error) from error
        except TimeoutError as error:
            raise exceptions.ConnectTimeoutError(self, f"Connection to {self.host} timed out.") from error
        except (OSError, UnicodeError) as error:
            raise exceptions.NewConnectionError(self, f"Failed to establish a new connection: {error}") from error
        for option in self.socket_options or ():
            stream.setsockopt(*option)
        return stream


class HTTPSConnection(HTTPConnection, connection.HTTPSConnection):
    """The same with TLS."""


class HTTPConnectionPool(urllib3.HTTPConnectionPool):
    """Opens such connections."""

    ConnectionCls = HTTPConnection


class HTTPSConnectionPool(urllib3.HTTPSConnectionPool):
    """Opens such connections with TLS."""

    ConnectionCls = HTTPSConnection


class PoolManager(urllib3.PoolManager):
    """Uses such pools."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self.pool_classes_by_scheme = {"http": HTTPConnectionPool, "https": HTTPSConnectionPool}
