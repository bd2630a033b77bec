"""Decides where a request may go: to public addresses, and to the networks that an operator has named.

The ranges are listed here because the answer of `is_global` differs between releases of Python.
"""

from __future__ import annotations

import re
import socket
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network
from itertools import zip_longest
from typing import TYPE_CHECKING, Final, NamedTuple
from urllib.parse import urlsplit

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

_PORTS: Final = {"https": 443, "http": 80}
UNENCRYPTED: Final = "Without TLS, only the networks that an operator has allowed can be reached."
_NOT_PUBLIC: Final = tuple(
    ip_network(network)
    for network in (
        *("0.0.0.0/8", "127.0.0.0/8", "169.254.0.0/16"),  # this machine and its link
        *("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10"),  # private, and carrier-grade NAT
        "168.63.129.16/32",  # on Azure, the machine's host
        *("192.0.0.0/24", "192.88.99.0/24", "198.18.0.0/15", "224.0.0.0/3"),  # special use, multicast and reserved
        *("192.0.2.0/24", "198.51.100.0/24", "203.0.113.0/24", "2001:db8::/32", "3fff::/20"),  # documentation
        *("2001::/23", "2002::/16"),  # special use with Teredo, and 6to4: these tunnel to any IPv4 address
    )
)
_GLOBAL_UNICAST: Final = ip_network("2000::/3")
# How long a connection to one address is awaited before the next one is tried too (RFC 8305).
HEAD_START_SECONDS: Final = 0.25
_NAT64: Final = ip_network("64:ff9b::/96")
_HOST_NAME: Final = re.compile(r"(?=.{1,253}$)([a-z0-9_-]{1,63}\.)*[a-z][a-z0-9-]{0,62}\.?")


class Target(NamedTuple):
    """The parts of a URL. The `path` includes the query, and is often a secret."""

    host: str
    port: int
    path: str
    scheme: str = "https"

    @property
    def is_encrypted(self) -> bool:
        """Whether it is reached with TLS."""
        return self.scheme == "https"

    @property
    def origin(self) -> str:
        """The part of the URL that may be shown."""
        return f"{self.scheme}://{self.authority}"

    @property
    def authority(self) -> str:
        """The value of the header Host."""
        host = f"[{self.host}]" if ":" in self.host else self.host
        if self.port == _PORTS[self.scheme]:
            return host
        return f"{host}:{self.port}"

    @property
    def is_address(self) -> bool:
        """Whether the host needs no lookup."""
        with suppress(ValueError):
            ip_address(self.host)
            return True
        return False


def parse_url(url: str, *, allows_http: bool = False) -> Target:
    """Return the parts of a URL. Raises `ValueError`, whose message does not repeat it."""
    if not re.fullmatch(r"[!-\[\]-~]+", url):
        raise ValueError("The URL must be ASCII without spaces. Use percent-encoding, and Punycode for its host.")
    try:
        parts = urlsplit(url)
        port = _PORTS.get(parts.scheme, 0) if parts.port is None else parts.port
    except ValueError:
        raise ValueError("The URL's host or port is not valid.") from None
    if parts.scheme not in (_PORTS if allows_http else ("https",)):
        raise ValueError(f"The URL must begin with https://{' or http://' if allows_http else ''}.")
    if "@" in parts.netloc or "#" in url:
        raise ValueError("The URL must have no user, password or fragment.")
    path = (parts.path or "/") + (f"?{parts.query}" if parts.query else "")
    target = Target(parts.hostname or "", port, path, parts.scheme)
    if not port or "%" in target.host or not (target.is_address or _HOST_NAME.fullmatch(target.host)):
        raise ValueError("The URL's host or port is not valid.")
    return target


def check_url(url: str, networks: Sequence[str], *, allows_http: bool = False) -> Target:
    """Parse a new URL. A name's addresses may change, so those are checked at each request. Raises `ValueError`."""
    target = parse_url(url, allows_http=allows_http)
    if target.is_address and not is_allowed(target.host, networks):
        raise ValueError("The URL's address is not public. Use a public one, or ask an operator to allow its network.")
    if not target.is_encrypted and not (
        is_allowed(target.host, networks, is_encrypted=False) if target.is_address else networks
    ):
        raise ValueError(f"{UNENCRYPTED} Use https://.")
    return target


def warn_of_host(origin: str, networks: Sequence[str]) -> list[str]:
    """Return a warning if the name alone shows that no request will be sent. A lookup would reveal private names."""
    host = (urlsplit(origin).hostname or "").rstrip(".")
    if host.rpartition(".")[2] == "localhost":
        is_refused = not is_allowed("127.0.0.1", networks)
    else:
        is_refused = not networks and bool(re.fullmatch(r"[^.:]+|.+\.(local|internal|svc|home\.arpa)", host))
    warning = (
        "The URL's host is not public, so nothing will arrive. Change it, or ask an operator to allow its network."
    )
    if is_refused:
        return [warning]
    return []


def resolve_allowed(host: str, port: int, networks: Sequence[str], *, is_encrypted: bool) -> list[str]:
    """Return a host's addresses, or none if it is unknown or any of them is not allowed. This blocks.

    Both cases look the same, so that nobody learns which names a private network has.
    """
    try:
        found = socket.getaddrinfo(host, port, socket.AF_UNSPEC, socket.SOCK_STREAM)
    except OSError, ValueError, OverflowError:
        return []
    addresses = alternate_families(str(entry[4][0]) for entry in found)
    if all(is_allowed(address, networks, is_encrypted=is_encrypted) for address in addresses):
        return addresses
    return []


def alternate_families(addresses: Iterable[str]) -> list[str]:
    """Return each address once, IPv6 and IPv4 in turn, because a network often drops all traffic of one family."""
    families: dict[bool, list[str]] = {}
    for address in dict.fromkeys(addresses):
        families.setdefault(":" in address, []).append(address)
    return [address for turn in zip_longest(*families.values()) for address in turn if address]


def is_allowed(text: str, networks: Iterable[str] = (), *, is_encrypted: bool = True) -> bool:
    """Return whether an IP address is in one of these networks, or public and reached with TLS."""
    address = ip_address(text)
    if isinstance(address, IPv6Address):
        address = address.ipv4_mapped or address
    if any(address in ip_network(network) for network in networks):
        return True
    if address in _NAT64:
        address = IPv4Address(address.packed[-4:])
    is_unicast = isinstance(address, IPv4Address) or address in _GLOBAL_UNICAST
    return is_encrypted and is_unicast and not any(address in network for network in _NOT_PUBLIC)
