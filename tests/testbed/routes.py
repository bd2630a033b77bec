"""Addresses outside the testbed, and a lookup in the routing table."""

from __future__ import annotations

import subprocess

# Addresses from each private range, which the host may use, and one from outside them. None is in the testbed's own
# ranges (172.31.250.0/24, 10.96.0.0/12, 10.244.0.0/15).
OUTSIDE_ADDRESSES = (
    *("10.0.0.1", "10.88.0.1", "10.255.255.254"),
    *("172.16.0.1", "172.17.0.1", "172.31.251.1", "172.31.255.254"),
    *("192.168.0.1", "192.168.122.1", "192.168.255.254"),
    "198.51.100.1",
)


def route_to(address: str, *origin: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["ip", "route", "get", address, *origin], check=False, capture_output=True, text=True)
