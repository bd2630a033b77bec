"""Connects to a broker, at an address that it has checked.

aiokafka's consumer and producer connect to whatever a broker advertises, and only log why that fails. So this package
uses the layer below them: aiokafka's connections, requests and record batches.
"""

from __future__ import annotations

import asyncio
import logging
import ssl
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any, Final

from aiokafka import errors
from aiokafka.conn import AIOKafkaConnection

from flowplane_engine.connectors.kafka.settings import join_address
from flowplane_engine.outbound.errors import RemoteFailed
from flowplane_engine.outbound.resolver import Resolver

if TYPE_CHECKING:
    import weakref
    from collections.abc import Iterator, Sequence

    from flowplane_engine.connectors.kafka.settings import KafkaConnection

Broker = tuple[str, int]

TIMEOUT_SECONDS: Final = 20
_CONNECT_SECONDS: Final = 10
_MAX_RESPONSE_BYTES: Final = 32 * 1024 * 1024

# Its lines have topics, users and whole records.
logging.getLogger("aiokafka").setLevel(logging.CRITICAL + 1)


class _Connection(AIOKafkaConnection):  # type: ignore[misc]
    def close(self, *arguments: object, **options: object) -> None:
        # An orderly end of TLS waits for the broker, and nothing that is worth waiting for is left.
        if self._writer is not None:
            self._writer.transport.abort()
        super().close(*arguments, **options)

    @staticmethod
    async def _read(reference: weakref.ref[_Connection]) -> None:
        # As in aiokafka, but with a limit: the greeting of another kind of server reads as a size of gigabytes.
        connection = reference()
        assert connection is not None
        reader = connection._reader
        while (size := int.from_bytes(await reader.readexactly(4))) <= _MAX_RESPONSE_BYTES:
            connection._handle_frame(await reader.readexactly(size))
        raise ConnectionError


class _TlsForName:
    """Stands in for an `SSLContext`, so that a connection by address verifies the certificate for a name."""

    def __init__(self, context: ssl.SSLContext, name: str) -> None:
        self._context = context
        self._name = name

    def wrap_bio(self, incoming: ssl.MemoryBIO, outgoing: ssl.MemoryBIO, **_: object) -> ssl.SSLObject:
        return self._context.wrap_bio(incoming, outgoing, server_hostname=self._name.rstrip("."))


class Connections:
    """At most one to each broker, opened when it is needed. A broker is asked one thing at a time."""

    def __init__(self, settings: KafkaConnection, networks: Sequence[str]) -> None:
        self._settings = settings
        self._resolver = Resolver(networks, settings.ca_certificate)
        self._open: dict[Broker, _Connection] = {}
        self._tls: ssl.SSLContext | None = None

    async def request(self, broker: Broker, request: object) -> Any:
        """Return the response to one of aiokafka's requests. Raises `RemoteFailed`."""
        try:
            with _explaining(broker):
                if broker not in self._open or not self._open[broker].connected():
                    self._close(broker)
                    self._open[broker] = await self._connect(broker)
                return await self._open[broker].send(request)
        except BaseException:
            self._close(broker)
            raise

    def close(self) -> None:
        """Close all connections. The next request opens one again."""
        for broker in list(self._open):
            self._close(broker)

    def _close(self, broker: Broker) -> None:
        if connection := self._open.pop(broker, None):
            connection.close()

    async def _connect(self, broker: Broker) -> _Connection:
        async with asyncio.timeout(TIMEOUT_SECONDS):
            *others, last = await self._resolver.resolve(
                *broker, is_encrypted=self._settings.tls, subject=_name(broker)
            )
        if self._settings.tls:
            self._tls = await self._resolver.load_tls()
        for address in others:
            with suppress(OSError):
                return await self._connect_to(address, broker)
        return await self._connect_to(last, broker)

    async def _connect_to(self, address: str, broker: Broker) -> _Connection:
        settings, (host, port) = self._settings, broker
        connection = _Connection(
            address,
            port,
            client_id="flowplane-engine",
            request_timeout_ms=TIMEOUT_SECONDS * 1000,
            ssl_context=self._tls and _TlsForName(self._tls, host),
            security_protocol=("SASL_" if settings.username else "") + ("SSL" if settings.tls else "PLAINTEXT"),
            sasl_mechanism=settings.sasl_mechanism,
            sasl_plain_username=settings.username,
            sasl_plain_password=settings.password,
        )
        async with asyncio.timeout(_CONNECT_SECONDS):
            await connection.connect()
        return connection


def _name(broker: Broker) -> str:
    return f"The broker {join_address(*broker)[:300]}"


@contextmanager
def _explaining(broker: Broker) -> Iterator[None]:
    try:
        yield
    except RemoteFailed:
        raise
    except Exception as error:  # noqa: BLE001 - aiokafka raises anything when it cannot parse a response
        raise RemoteFailed(f"{_name(broker)} {_explain(error)}") from None


def _explain(error: Exception) -> str:
    reasons = (
        (TimeoutError, "does not respond, or a firewall is in the way."),
        (ssl.SSLCertVerificationError, "has a certificate that is not trusted, expired, or for another host."),
        (ConnectionRefusedError, "accepts no connection."),
        (errors.for_code(58), "rejects the user name or the password."),
        (errors.UnsupportedSaslMechanismError, "does not offer this SASL mechanism."),
        (errors.IllegalSaslStateError, "expects no user name and password on this port."),
        (errors.IncompatibleBrokerVersion, "is too old."),
    )
    other = "closed the connection, or is not Kafka. Check whether this port expects TLS or SASL."
    return next((reason for kind, reason in reasons if isinstance(error, kind)), other)
