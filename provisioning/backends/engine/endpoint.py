"""Connect to a cluster's endpoint as its clients do."""

from __future__ import annotations

import ssl
from contextlib import ExitStack
from functools import lru_cache
from pathlib import Path

from urllib3.connection import HTTPSConnection
from urllib3.exceptions import HTTPError

from provisioning import trust

_CHECK_SECONDS = 2.0
UNREACHABLE = (
    "The engine runs, but its address accepts no connections. An operator must check the network path to the engine."
)
CLOSED_AT_ONCE = (
    "The engine runs, but its address closes new connections at once. An engine before release 1.10.0 does that at its "
    "limit of 1,000 connections, and an edge at the cluster’s share of connections. Close some connections. If your "
    "clients have only a few, an operator must check the network path to the engine."
)


def connect(address: str, *, authority: str, seconds: float, edge: tuple[str, int] | None = None) -> HTTPSConnection:
    """Return a verified connection to host:port. Raises `OSError` or urllib3's `HTTPError`.

    With an `edge`, the connection goes there, and the host is only named in the TLS handshake.
    """
    host, _, port = address.rpartition(":")
    # These names mean this machine (RFC 6761). gRPC and curl know that, but many system resolvers do not.
    is_local = f".{host}".endswith(".localhost")
    target = edge or ("127.0.0.1" if is_local else host, int(port))
    connection = HTTPSConnection(*target, timeout=seconds, server_hostname=host)
    with ExitStack() as on_error:
        on_error.callback(connection.close)
        connection.ssl_context = _tls_context(authority)
        connection.connect()
        on_error.pop_all()
    return connection


def find_client_failure(address: str, authority_file: Path, edge: tuple[str, int] | None = None) -> str:
    """Return why clients cannot connect to an engine that reports itself healthy, or ""."""
    if not (authority := trust.read_certificates(authority_file)):
        return ""
    # One connection may reach a node that is just stopping.
    return _try_to_connect(address, authority, edge) and _try_to_connect(address, authority, edge)


def was_closed_at_once(error: BaseException) -> bool:
    """Return whether `connect` has failed because the other side accepted the connection, and then closed it."""
    return isinstance(error, ssl.SSLEOFError | ssl.SSLZeroReturnError | ConnectionResetError | BrokenPipeError)


def describe_rejection(reason: str) -> str:
    """Return the message for a certificate that clients reject."""
    return f"Clients reject the engine's certificate: {reason}. If this lasts, an operator must act."


def _try_to_connect(address: str, authority: str, edge: tuple[str, int] | None) -> str:
    try:
        connect(address, authority=authority, seconds=_CHECK_SECONDS, edge=edge).close()
    except ssl.SSLCertVerificationError as error:
        return describe_rejection(error.verify_message.rstrip("."))
    except (OSError, HTTPError) as failure:
        return CLOSED_AT_ONCE if was_closed_at_once(failure) else UNREACHABLE
    return ""


@lru_cache(maxsize=2)
def _tls_context(authority: str) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    # The installation's authority may be an intermediate one of the company's.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    context.load_verify_locations(cadata=authority)
    return context
