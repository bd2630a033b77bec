"""The address and credentials of a Kafka."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Annotated, Final, Self, TypedDict

import msgspec

from flowplane_engine.contract.changes import (
    merge,
    require_again,
)
from flowplane_engine.contract.types import Json, about
from flowplane_engine.outbound.addresses import UNENCRYPTED, is_allowed, parse_url
from flowplane_engine.outbound.certificates import Certificate, clean_certificate

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.outbound.addresses import Target

_Text = Annotated[str, msgspec.Meta(max_length=2000)]
_MECHANISMS: Final = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512")
_DEFAULT_PORT: Final = 9092
_MAX_SERVERS: Final = 10


class Kafka(TypedDict):
    """A Kafka, without its credentials."""

    bootstrap_servers: str
    tls: bool
    sasl_mechanism: str | None


class KafkaConnection(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """How a Kafka is reached. No response has the user name, the password or the certificate."""

    bootstrap_servers: Annotated[_Text, about("`HOST:PORT`, separated by commas.")]
    tls: Annotated[bool, about("True by default. False works only in the networks that an operator has allowed.")] = (
        True
    )
    ca_certificate: Certificate = ""
    sasl_mechanism: Annotated[
        _Text,
        about(
            "`PLAIN`, the default with a user, `SCRAM-SHA-256` or `SCRAM-SHA-512`.", examples=_MECHANISMS, blank=True
        ),
    ] = ""
    username: Annotated[_Text, about("For SASL.", blank=True)] = ""
    password: Annotated[_Text, about("For SASL.", exact=True, blank=True)] = ""

    def __repr__(self) -> str:
        return "KafkaConnection()"

    @property
    def servers(self) -> list[Target]:
        """The bootstrap servers. Raises `ValueError`."""
        return [_parse_server(text) for text in re.findall(r"""[^\s,;"']+""", self.bootstrap_servers)]

    def describe(self) -> Kafka:
        """Return what may be shown."""
        return {
            "bootstrap_servers": self.bootstrap_servers,
            "tls": self.tls,
            "sasl_mechanism": self.sasl_mechanism or None,
        }

    def change(self, given: Json) -> Self:
        """Return the settings with these members, not yet cleaned. Raises `ValueError`."""
        if given.get("username") == "":
            given = {"password": "", "sasl_mechanism": ""} | given
        changed = merge(self, given)
        if not {*changed.servers} <= {*self.servers} or (self.tls and not changed.tls):
            require_again(given, password=self.password)
        return changed

    def clean(self, networks: Sequence[str]) -> Self:
        """Return the settings without what people add in typing and pasting. Raises `ValueError`.

        A name's addresses may change, so those are checked at each connection.
        """
        servers, username = self.servers, self.username.strip()
        _check_servers(servers, networks, tls=self.tls)
        mechanism = re.sub("[ _]", "-", self.sasl_mechanism.strip().upper()) or ("PLAIN" if username else "")
        if mechanism not in ("", *_MECHANISMS):
            raise ValueError(f"The SASL mechanism must be one of {', '.join(_MECHANISMS)}.")
        if len({bool(mechanism), bool(username), bool(self.password)}) > 1:
            raise ValueError("SASL needs both a user name and a password.")
        if self.ca_certificate.strip() and not self.tls:
            raise ValueError("A CA certificate needs TLS. Turn TLS on, or leave the certificate out.")
        return msgspec.structs.replace(
            self,
            bootstrap_servers=",".join(dict.fromkeys(join_address(it.host, it.port) for it in servers)),
            ca_certificate=clean_certificate(self.ca_certificate),
            sasl_mechanism=mechanism,
            username=username,
        )


def clean_topic(text: str) -> str:
    """Return a topic's name without spaces around it. Raises `ValueError`."""
    if not re.fullmatch(r"(?!\.\.?$)[A-Za-z0-9._-]{1,249}", text := text.strip()):
        raise ValueError("A topic's name must have 1 to 249 letters, digits, dots, - or _.")
    return text


def join_address(host: str, port: int) -> str:
    """Return HOST:PORT."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def _parse_server(text: str) -> Target:
    # Providers show their servers with the protocol in front, as in SASL_SSL://HOST:PORT.
    address = re.sub(r"^[\w+]+://", "", text).rstrip("/")
    try:
        server = parse_url(
            f"https://{address}" if re.search(r":\d+$", address) else f"https://{address}:{_DEFAULT_PORT}"
        )
    except ValueError:
        server = None
    if server is None or server.path != "/":
        raise ValueError("Each bootstrap server must be HOST:PORT, such as kafka.example.com:9092.")
    return server


def _check_servers(servers: list[Target], networks: Sequence[str], *, tls: bool) -> None:
    if not 0 < len(servers) <= _MAX_SERVERS:
        raise ValueError(f"Give 1 to {_MAX_SERVERS} bootstrap servers, separated by commas.")
    addresses = [server.host for server in servers if server.is_address]
    if not all(is_allowed(address, networks) for address in addresses):
        raise ValueError("A server's address is not public. Use a public one, or ask an operator to allow its network.")
    if not tls and not (networks and all(is_allowed(it, networks, is_encrypted=False) for it in addresses)):
        raise ValueError(f"{UNENCRYPTED} Turn TLS on.")
