"""Keeps one connection, with mutual TLS, between this node and each node of another cell.

The node of the later cell connects, so a cell that is added later finds the others listening.
"""

from __future__ import annotations

import asyncio
import logging
import ssl
from typing import TYPE_CHECKING, Final

from flowplane_engine.node.cells.other_cells import read_report
from flowplane_engine.storage.log.client import TLS_NAME, make_tls_context
from flowplane_engine.support.exit_codes import CannotRun, Problem
from flowplane_engine.support.tasks import cancel_all

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.node.cells.other_cells import OtherCells
    from flowplane_engine.node.cells.reports import NodeReport
    from flowplane_engine.node.option_values import Address

logger = logging.getLogger(__name__)

# What others must act on is announced at once, so this only bounds how long a silent link goes unnoticed.
_TICK_SECONDS: Final = 2.0
_CONNECT_SECONDS: Final = 5.0
_RETRY_SECONDS: Final = 0.5
_LAST_RESPONSES_SECONDS: Final = 3.0
_OTHER_IDENTITY: Final = "that node has another secret, shape of cluster or timeline"


async def keep_links(cells: OtherCells, own: Address, earlier: Sequence[Address], identity_file: str) -> None:
    """Listen on this node's address and connect to the nodes of the earlier cells, until this is cancelled.

    Raises:
        CannotRun: this node cannot listen.
    """
    server = await _listen(cells, own, _make_server_context(identity_file))
    tls = make_tls_context(identity_file)
    connecting = [asyncio.create_task(_stay_connected(cells, address, tls)) for address in earlier]
    try:
        while True:
            await asyncio.sleep(_TICK_SECONDS)
            cells.tick()
    finally:
        server.close()
        await cancel_all(connecting)
        await cells.close(_LAST_RESPONSES_SECONDS)


async def ask_for_reports(addresses: Sequence[Address], identity_file: str) -> list[NodeReport]:
    """Return the reports of the nodes that answer now. A node of a later cell may take seconds to connect by itself."""
    tls = make_tls_context(identity_file)
    return list(filter(None, await asyncio.gather(*(_ask_for_report(address, tls) for address in addresses))))


async def _ask_for_report(address: Address, tls: ssl.SSLContext) -> NodeReport | None:
    try:
        async with asyncio.timeout(_CONNECT_SECONDS):
            reader, writer = await asyncio.open_connection(
                address.host, address.port, ssl=tls, server_hostname=TLS_NAME
            )
            try:
                return await read_report(reader)
            finally:
                writer.transport.abort()
    except OSError, EOFError:
        return None


def _make_server_context(identity_file: str) -> ssl.SSLContext:
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.minimum_version = ssl.TLSVersion.TLSv1_3
    tls.verify_mode = ssl.CERT_REQUIRED
    tls.load_verify_locations(identity_file)
    tls.load_cert_chain(identity_file)
    return tls


async def _listen(cells: OtherCells, address: Address, tls: ssl.SSLContext) -> asyncio.Server:
    def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        cells.attach(reader, writer)

    try:
        return await asyncio.start_server(
            accept, address.host, address.port, ssl=tls, ssl_handshake_timeout=_CONNECT_SECONDS
        )
    except OSError as error:
        message = f"The node cannot listen for other cells on {address}: {error.strerror}."
        raise CannotRun(Problem.ADDRESS_NOT_AVAILABLE, message) from error


async def _stay_connected(cells: OtherCells, address: Address, tls: ssl.SSLContext) -> None:
    reported = ""
    while True:
        try:
            async with asyncio.timeout(_CONNECT_SECONDS):
                streams = await asyncio.open_connection(address.host, address.port, ssl=tls, server_hostname=TLS_NAME)
        except OSError as error:
            reason = type(error).__name__
            if isinstance(error, ssl.SSLCertVerificationError):
                reason = _OTHER_IDENTITY
            if reason != reported:
                logger.warning("cell_link_failed address=%s reason=%s", address, reason)
            reported = reason
        else:
            reported = ""
            await asyncio.wait([cells.attach(*streams)])
        await asyncio.sleep(_RETRY_SECONDS)
