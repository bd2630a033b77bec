"""A testbed has no route to the outside. These tests query the routing table and send no packets."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from tests.testbed.routes import OUTSIDE_ADDRESSES, route_to
from tools.testbed.bed import NODE_ADDRESS, Bed

pytestmark = [pytest.mark.kubernetes]


@pytest.mark.parametrize("address", OUTSIDE_ADDRESSES)
def test_outside_addresses_have_no_route(address: str) -> None:
    assert Bed(Path(os.environ["TESTBED_HOME"])).is_inside(), "this test must run inside a testbed"
    assert route_to(NODE_ADDRESS).returncode == 0
    result = route_to(address)
    assert result.returncode != 0
    assert "Network is unreachable" in result.stderr
