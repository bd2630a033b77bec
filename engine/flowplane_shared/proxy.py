"""The operator's proxy for requests to the servers that tenants name."""

from __future__ import annotations

import base64
import re
from contextlib import suppress
from dataclasses import dataclass, field
from http import HTTPStatus
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network
from typing import TYPE_CHECKING, Final, Self
from urllib.parse import unquote_to_bytes, urlsplit

if TYPE_CHECKING:
    from collections.abc import Mapping

_ENGINE_VARIABLES: Final = tuple(f"FLOWPLANE_ENGINE_OUTBOUND_PROXY{suffix}" for suffix in ("", "_EXCEPTIONS", "_HOSTS"))
_NAME: Final = re.compile(r"([a-z0-9_-]+\.)*[a-z][a-z0-9_-]*")
UNREACHABLE: Final = "The outbound proxy cannot be reached, or is no HTTP proxy. An operator must check it."


@dataclass(frozen=True, slots=True)
class Proxy:
    """An HTTP proxy that opens tunnels, or none if `host` is empty.

    It is asked for an address that was checked, because it could find a private one for the same name.

    Attributes:
        credentials: `USER:PASSWORD`, as in a URL.
        exceptions: the domains and networks that are reached directly.
        hosts: the exact names that the operator trusts. The proxy is asked for them by name, and looks them up.
    """

    host: str = ""
    port: int = 0
    credentials: str = field(default="", repr=False)
    exceptions: tuple[str, ...] = ()
    hosts: tuple[str, ...] = ()

    @classmethod
    def parse(cls, url: str, exceptions: str = "", hosts: str = "") -> Self:
        """Read the settings. Raises `ValueError`, whose message repeats none of them."""
        if not url.strip():
            return cls()
        direct = tuple(re.sub(r"^\*?\.", "", entry) for entry in _split(exceptions))
        names = _split(hosts)
        if not all(entry == "*" or _NAME.fullmatch(entry) or _is_network(entry) for entry in direct):
            raise ValueError("The proxy's exceptions must be domains, addresses or networks, without ports.")
        if not all(map(_NAME.fullmatch, names)):
            raise ValueError("The proxy's hosts must be whole names, without wildcards or ports.")
        # Split here, so that a password needs no encoding for characters such as / and #.
        credentials, _, address = re.sub("(?i)^http://", "", url.strip()).rpartition("@")
        with suppress(ValueError):
            parts = urlsplit(f"//{address}")
            host = (parts.hostname or "").rstrip(".")
            is_bare = parts.netloc == address.rstrip("/") and not re.match(r"\w+://", credentials)
            if is_bare and parts.port != 0 and (_NAME.fullmatch(host) or _is_network(host)):
                return cls(host, parts.port or 80, credentials, direct, names)
        raise ValueError("The proxy must be http://HOST:PORT or http://USER:PASSWORD@HOST:PORT.")

    @classmethod
    def from_variables(cls, environment: Mapping[str, str]) -> Self:
        """Read an engine's environment. Raises `ValueError`."""
        return cls.parse(*(environment.get(name, "") for name in _ENGINE_VARIABLES))

    def as_variables(self) -> dict[str, str]:
        """Return the settings for an engine's environment."""
        user = ""
        if self.credentials:
            user = f"{self.credentials}@"
        url = ""
        if self.host:
            url = f"http://{user}{_join(self.host, self.port)}"
        return dict(zip(_ENGINE_VARIABLES, (url, ",".join(self.exceptions), ",".join(self.hosts)), strict=True))

    def resolves(self, host: str, *, is_encrypted: bool) -> bool:
        """Return whether a host's name takes the place of its addresses."""
        return host.lower().rstrip(".") in self.hosts and self.carries(host, host, is_encrypted=is_encrypted)

    def carries(self, host: str, address: str, *, is_encrypted: bool) -> bool:
        """Return whether a connection goes through the proxy. One without TLS never leaves the private networks."""
        # On another machine, a local address would mean that machine, which the operator has not allowed.
        if not self.host or not is_encrypted or (_is_local(address) and not _is_local(self.host)):
            return False
        name = f".{host.lower().rstrip('.')}"
        parsed = _parse_address(address)
        networks = [ip_network(entry, strict=False) for entry in self.exceptions if _is_network(entry)]
        if parsed is not None and any(parsed in network for network in networks):
            return False
        return not any(entry == "*" or name.endswith(f".{entry}") for entry in self.exceptions)

    def make_request(self, address: str, port: int) -> bytes:
        """Return the request for a tunnel."""
        lines = [f"CONNECT {_join(address, port)} HTTP/1.1", f"Host: {_join(address, port)}"]
        if self.credentials:
            pair = unquote_to_bytes(self.credentials if ":" in self.credentials else f"{self.credentials}:")
            lines.append(f"Proxy-Authorization: Basic {base64.b64encode(pair).decode()}")
        return "\r\n".join([*lines, "", ""]).encode()


class ProxyFailed(OSError):
    """There is no tunnel. The message is for a tenant, so it has neither the proxy's address nor its words."""


def check_tunnel(status: int) -> None:
    """Raise `ProxyFailed` unless the proxy's status confirms a tunnel."""
    if status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.PROXY_AUTHENTICATION_REQUIRED):
        raise ProxyFailed("The outbound proxy needs other credentials. An operator must set them.")
    if status >= HTTPStatus.INTERNAL_SERVER_ERROR:
        raise ProxyFailed(f"The outbound proxy cannot reach the server ({status}). Check its host and port.")
    if not HTTPStatus.OK <= status < HTTPStatus.MULTIPLE_CHOICES:
        raise ProxyFailed(f"The outbound proxy refuses this host or port ({status}). Ask an operator to allow it.")


def _split(text: str) -> tuple[str, ...]:
    return tuple(entry.rstrip(".").strip("[]") for entry in re.findall(r"[^\s,;]+", text.lower()))


def _join(host: str, port: int) -> str:
    if ":" in host:
        return f"[{host}]:{port}"
    return f"{host}:{port}"


def _is_network(text: str) -> bool:
    with suppress(ValueError):
        ip_network(text, strict=False)
        return True
    return False


def _parse_address(text: str) -> IPv4Address | IPv6Address | None:
    with suppress(ValueError):
        address = ip_address(text)
        return getattr(address, "ipv4_mapped", None) or address
    return None


def _is_local(host: str) -> bool:
    if (address := _parse_address(host)) is None:
        return host == "localhost"
    return address.is_loopback or address.is_link_local or address.is_unspecified
