"""A testbed has no route to the outside. These tests query the routing table and send no packets."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest

from testbed.bed import NODE_ADDRESS, Bed

pytestmark = [pytest.mark.kubernetes]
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


@pytest.mark.parametrize("address", OUTSIDE_ADDRESSES)
def test_outside_addresses_have_no_route(address: str) -> None:
    assert Bed(Path(os.environ["TESTBED_HOME"])).is_inside(), "this test must run inside a testbed"
    assert route_to(NODE_ADDRESS).returncode == 0
    result = route_to(address)
    assert result.returncode != 0
    assert "Network is unreachable" in result.stderr
