"""Reads the values of the node's options. Each function raises `argparse.ArgumentTypeError` for an invalid value."""

from __future__ import annotations

import argparse
import re
from dataclasses import dataclass, replace
from ipaddress import ip_address, ip_network
from pathlib import Path
from typing import Final

from flowplane_engine.core.partitioning import MAX_PARTITIONS
from flowplane_engine.storage.backup_location import BACKUP_PREFIX, Source

MEGABYTE: Final = 1024 * 1024
MAX_NODES: Final = 100
MAX_ALERT_DELAY_SECONDS: Final = 86_400


@dataclass(frozen=True, slots=True)
class Address:
    """A host and port, or the path of a Unix socket."""

    host: str = ""
    port: int = 0
    socket: Path | None = None

    def __str__(self) -> str:
        if self.socket is not None:
            return str(self.socket)
        if ":" in self.host:
            return f"[{self.host}]:{self.port}"
        return f"{self.host}:{self.port}"

    @property
    def for_listening(self) -> Address:
        """Where a server with this address listens: everywhere if the host is a name, which may not resolve yet."""
        if is_ip_address(self.host):
            return self
        return replace(self, host="0.0.0.0")  # noqa: S104


def is_ip_address(host: str) -> bool:
    """Return whether a host is given by its address, not by a name."""
    try:
        ip_address(host)
    except ValueError:
        return False
    return True


def parse_endpoint(text: str) -> str:
    """Read the URL of an S3 store."""
    # The text is not repeated: it may hold a password.
    if not re.fullmatch(r"https?://[^/@?#\s]+/?", text):
        raise argparse.ArgumentTypeError("give http://HOST:PORT or https://HOST, without a path or a user")
    return text


def parse_prefix(text: str) -> str:
    """Read a folder in the bucket, without its outer slashes."""
    if not BACKUP_PREFIX.fullmatch(text.strip("/")):
        raise argparse.ArgumentTypeError(f"{text!r} is not a folder's name of letters, digits and _ - . /")
    return text.strip("/")


def parse_backup(text: str) -> str:
    """Read a backup or a point in time, in its normal spelling."""
    try:
        return str(Source.parse(text.strip("/")))
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def parse_yes(text: str) -> bool:
    """Read "yes" or "no"."""
    if text not in {"yes", "no"}:
        raise argparse.ArgumentTypeError(f"{text!r} is neither yes nor no")
    return text == "yes"


def parse_number(text: str) -> int:
    """Read a whole number without a sign."""
    if not text.isascii() or not text.isdigit():
        raise argparse.ArgumentTypeError(f"{text!r} is not a number")
    return int(text)


def parse_count(text: str) -> int:
    """Read a whole number that fits into 64 bits."""
    if parse_number(text) >= 10**18:
        raise argparse.ArgumentTypeError(f"{text!r} has more than 18 digits")
    return int(text)


def parse_texts(text: str) -> tuple[str, ...]:
    """Read a list that is separated by commas."""
    return tuple(filter(None, map(str.strip, text.split(","))))


def parse_url(text: str) -> str:
    """Read an HTTP or HTTPS URL without a user."""
    if not text.isascii() or not re.fullmatch(r"https?://[^/@?#\s]+(/[^#\s]*)?", text):
        raise argparse.ArgumentTypeError("give http://HOST/PATH or https://HOST/PATH, without a user")
    return text


def parse_delay(text: str) -> int:
    """Read the seconds of an alert's delay."""
    if not 1 <= parse_number(text) <= MAX_ALERT_DELAY_SECONDS:
        raise argparse.ArgumentTypeError(f"{text!r} is not a number from 1 to {MAX_ALERT_DELAY_SECONDS}")
    return int(text)


def parse_networks(text: str) -> tuple[str, ...]:
    """Read a list of networks in CIDR notation."""
    try:
        return tuple(str(ip_network(network)) for network in text.replace(",", " ").split())
    except ValueError as error:
        raise argparse.ArgumentTypeError(f"{error}; give networks such as 10.1.0.0/16") from None


def parse_host(text: str) -> Address:
    """Read HOST:PORT."""
    host, _, port = text.rpartition(":")
    if not host or not port.isascii() or not port.isdigit() or int(port) > 65535:
        raise argparse.ArgumentTypeError(f"{text!r} is not HOST:PORT")
    return Address(host.removeprefix("[").removesuffix("]"), int(port))


def parse_hosts(text: str) -> tuple[Address, ...]:
    """Read a list of addresses that other nodes can connect to."""
    addresses = tuple(map(parse_host, text.replace(",", " ").split()))
    for address in addresses:
        is_host = re.fullmatch(r"[\w.:-]+", address.host, re.ASCII) and address.host.strip("0.:")
        if not is_host or not address.port:
            raise argparse.ArgumentTypeError(f"other nodes cannot connect to {str(address)!r}")
    return addresses


def parse_partitions(text: str) -> int:
    """Read a number of partitions."""
    if not text.isascii() or not text.isdigit() or not 1 <= int(text) <= MAX_PARTITIONS:
        raise argparse.ArgumentTypeError(f"{text!r} is not a number from 1 to {MAX_PARTITIONS}")
    return int(text)


def parse_node_id(text: str) -> int:
    """Read a node's number, also from the end of a name such as a pod's."""
    found = re.fullmatch(r"(?:.+-)?(\d+)", text, re.ASCII)
    if found is None or int(found[1]) >= MAX_NODES:
        raise argparse.ArgumentTypeError(f"{text!r} is not a number below {MAX_NODES}, or a name that ends in -NUMBER")
    return int(found[1])


def parse_address(text: str) -> Address:
    """Read unix:PATH or HOST:PORT."""
    if text.startswith("unix:") and len(text) > len("unix:"):
        return Address(socket=Path(text.removeprefix("unix:")))
    return parse_host(text)


def parse_megabytes(text: str) -> int:
    """Read a number of megabytes, and return it in bytes."""
    if not text.isascii() or not text.isdigit():
        raise argparse.ArgumentTypeError(f"{text!r} is not a number of megabytes")
    return int(text) * MEGABYTE
