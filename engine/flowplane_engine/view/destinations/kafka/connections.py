"""Connects to a broker, at an address that it has checked.

aiokafka's consumer and producer connect to whatever a broker advertises, and only log why that fails. So this package
uses the layer below them: aiokafka's connections, requests and record batches.
"""

from __future__ import annotations

import asyncio
import logging
import math
import re
import ssl
import time
from contextlib import contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from aiokafka import errors
from aiokafka.abc import AbstractTokenProvider
from aiokafka.conn import AIOKafkaConnection
from aiokafka.protocol.admin import SaslAuthenticateRequest

from flowplane_engine.support.racing import connect_first
from flowplane_engine.view.destinations.kafka.settings import join_address
from flowplane_engine.view.destinations.kafka.tokens import TokenEndpoint, sign_msk_token
from flowplane_engine.view.destinations.kafka.tunnels import TunnelingLoop
from flowplane_engine.view.outbound.errors import RemoteFailed
from flowplane_engine.view.outbound.probes import note_response
from flowplane_engine.view.outbound.resolver import Resolver
from flowplane_shared.proxy import Proxy, ProxyFailed

if TYPE_CHECKING:
    import weakref
    from collections.abc import Iterator, Sequence

    from flowplane_engine.view.destinations.kafka.settings import KafkaConnection

Broker = tuple[str, int]

TIMEOUT_SECONDS: Final = 20
_CONNECT_SECONDS: Final = 10
# Each broker has a name of its own.
_LOOKUPS: Final = 16
_MAX_RESPONSE_BYTES: Final = 32 * 1024 * 1024
# More than of a token's lifetime, so that the next session begins with a new token.
_USED_SHARE_OF_SESSION: Final = 0.85
_Rejected: Final = errors.for_code(58)

# Its lines have topics, users and whole records.
logging.getLogger("aiokafka").setLevel(logging.CRITICAL + 1)


class _Connection(AIOKafkaConnection):  # type: ignore[misc]
    _renew_at = math.inf

    @property
    def is_usable(self) -> bool:
        """With `connections.max.reauth.ms`, a broker drops a connection that is used after its session's end."""
        return bool(self.connected()) and time.monotonic() < self._renew_at

    def use_proxy(self, proxy: Proxy) -> None:
        self._loop = TunnelingLoop(proxy)

    async def send(self, request: object) -> Any:
        sent_at = time.monotonic()
        response = await super().send(request)
        note_response()
        if isinstance(request, SaslAuthenticateRequest):
            if (lifetime_ms := getattr(response, "session_lifetime_ms", 0)) > 0:
                self._renew_at = sent_at + lifetime_ms / 1000 * _USED_SHARE_OF_SESSION
            # RFC 7628 refuses a token with a challenge, which aiokafka takes for a success.
            if self._sasl_mechanism == "OAUTHBEARER" and b'"status"' in (response.sasl_auth_bytes or b""):
                raise _Rejected
        return response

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


class _Bearer(AbstractTokenProvider):  # type: ignore[misc]
    def __init__(self, token: str, extensions: dict[str, str]) -> None:
        self._token = token
        self._extensions = extensions

    async def token(self) -> str:
        return self._token

    def extensions(self) -> dict[str, str]:
        return self._extensions


class _TlsForName:
    """Stands in for an `SSLContext`, so that a connection by address verifies the certificate for a name."""

    def __init__(self, context: ssl.SSLContext, name: str) -> None:
        self._context = context
        self._name = name

    def wrap_bio(self, incoming: ssl.MemoryBIO, outgoing: ssl.MemoryBIO, **_: object) -> ssl.SSLObject:
        return self._context.wrap_bio(incoming, outgoing, server_hostname=self._name.rstrip("."))


class Connections:
    """At most one to each broker, opened when it is needed. A broker is asked one thing at a time."""

    def __init__(self, settings: KafkaConnection, networks: Sequence[str], work_seconds: float = 0) -> None:
        """A broker may work on a request for `work_seconds` longer than usual."""
        self._settings = settings
        self._work_seconds = work_seconds
        self._resolver = Resolver(networks, settings.ca_certificate, _LOOKUPS)
        self._open: dict[Broker, _Connection] = {}
        self._tls: ssl.SSLContext | None = None
        self._endpoint = TokenEndpoint(settings, networks) if settings.oauth_token_url else None

    async def request(self, broker: Broker, request: object) -> Any:
        """Return the response to one of aiokafka's requests. Raises `RemoteFailed`."""
        try:
            with _explaining(broker, self._settings):
                connection = await self._provide(broker)
                # Kafka and load balancers end connections routinely. Repeating is safe, as batches are numbered.
                with suppress(errors.KafkaConnectionError):
                    return await connection.send(request)
                self._close(broker)
                return await (await self._provide(broker)).send(request)
        except BaseException:
            self._close(broker)
            raise

    async def choose(self, brokers: Sequence[Broker]) -> Broker:
        """Return a broker that has a connection, or else the first one that accepts one. Raises `RemoteFailed`."""
        failures: dict[Broker, RemoteFailed] = {}

        async def reach(broker: Broker) -> Broker:
            try:
                with _explaining(broker, self._settings):
                    await self._provide(broker)
            except RemoteFailed as failure:
                failures[broker] = failure
                raise
            return broker

        try:
            return await connect_first(sorted(brokers, key=lambda it: it not in self._open), reach, lambda _: None)
        except RemoteFailed:
            raise failures[brokers[0]] from None

    def close(self) -> None:
        """Close all connections. The next request opens one again."""
        for broker in list(self._open):
            self._close(broker)

    def _close(self, broker: Broker) -> None:
        if connection := self._open.pop(broker, None):
            connection.close()

    async def _provide(self, broker: Broker) -> _Connection:
        if broker not in self._open or not self._open[broker].is_usable:
            self._close(broker)
            try:
                self._open[broker] = await self._connect(broker)
            except _Rejected:
                if not self._endpoint:
                    raise
                self._endpoint.note_rejection()
                self._open[broker] = await self._connect(broker)
        return self._open[broker]

    async def _load_tls(self) -> None:
        context = await self._resolver.load_tls()
        settings = self._settings
        if settings.client_certificate:
            from flowplane_engine.view.outbound.client_certificates import check_dates, load_pair  # noqa: PLC0415

            try:
                check_dates(settings.client_certificate)
                if context is not self._tls:
                    load_pair(context, settings.client_certificate, settings.client_key)
            except ValueError as error:
                raise RemoteFailed(str(error)) from None
        self._tls = context

    async def _make_bearer(self) -> _Bearer | None:
        if self._endpoint:
            return _Bearer(await self._endpoint.provide_token(), self._settings.read_extensions())
        if self._settings.aws_access_key_id:
            return _Bearer(sign_msk_token(self._settings), {})
        return None

    async def _connect(self, broker: Broker) -> _Connection:
        async with asyncio.timeout(TIMEOUT_SECONDS):
            addresses = await self._resolver.resolve(*broker, is_encrypted=self._settings.tls, subject=_name(broker))
        if self._settings.tls:
            await self._load_tls()
        return await connect_first(addresses, partial(self._connect_to, broker=broker), _Connection.close)

    async def _connect_to(self, address: str, broker: Broker) -> _Connection:
        settings = self._settings
        (host, port) = broker
        bearer = await self._make_bearer()
        connection = _Connection(
            address,
            port,
            client_id="flowplane-engine",
            request_timeout_ms=(TIMEOUT_SECONDS + self._work_seconds) * 1000,
            ssl_context=self._tls and _TlsForName(self._tls, host),
            security_protocol=("SASL_" if settings.sasl_mechanism else "") + ("SSL" if settings.tls else "PLAINTEXT"),
            sasl_mechanism="OAUTHBEARER" if bearer else settings.sasl_mechanism,
            sasl_oauth_token_provider=bearer,
            sasl_plain_username=settings.username,
            sasl_plain_password=settings.password,
        )
        if self._resolver.proxy.carries(host, address, is_encrypted=settings.tls):
            connection.use_proxy(self._resolver.proxy)
        async with asyncio.timeout(_CONNECT_SECONDS):
            await connection.connect()
        return connection


def _name(broker: Broker) -> str:
    return f"The broker {join_address(*broker)[:300]}"


@contextmanager
def _explaining(broker: Broker, settings: KafkaConnection) -> Iterator[None]:
    try:
        yield
    except RemoteFailed:
        raise
    except ProxyFailed as error:
        raise RemoteFailed(f"{_name(broker)} was not reached. {error}") from None
    except Exception as error:  # noqa: BLE001 - aiokafka raises anything when it cannot parse a response
        raise RemoteFailed(f"{_name(broker)} {_explain(error, settings)}") from None


def _explain(error: Exception, settings: KafkaConnection) -> str:
    rejection = {
        "OAUTHBEARER": "rejects the token. Check its scope, its audience and the SASL extensions.",
        "AWS_MSK_IAM": "rejects the AWS key. Check it, the region, and that its policy allows kafka-cluster:Connect.",
    }.get(settings.sasl_mechanism, "rejects the user name or the password.")
    if settings.client_certificate:
        certificate = "rejects the client certificate"
    else:
        certificate = "needs a client certificate"
    if re.search("ALERT_.*(CERTIFICATE|UNKNOWN_CA)", str(getattr(error.__cause__ or error, "reason", ""))):
        return f"{certificate}."
    reasons = (
        (TimeoutError, "does not respond, or a firewall is in the way."),
        (ssl.SSLCertVerificationError, "has a certificate that is not trusted, expired, or for another host."),
        (ConnectionRefusedError, "accepts no connection."),
        (_Rejected, rejection),
        (errors.UnsupportedSaslMechanismError, "does not offer this SASL mechanism."),
        (
            errors.IllegalSaslStateError,
            f"expects no {'user name and password' if settings.username else 'SASL'} on this port.",
        ),
        (errors.IncompatibleBrokerVersion, "is too old."),
    )
    # A broker may close the connection before its TLS alert has arrived.
    other = "closed the connection, or is not Kafka. Check whether this port expects TLS or SASL"
    other += f", or {certificate}." if settings.tls else "."
    return next((reason for kind, reason in reasons if isinstance(error, kind)), other)
