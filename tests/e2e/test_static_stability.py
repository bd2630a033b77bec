"""Engines keep serving and can be restarted manually while the control plane and its database are down."""

from __future__ import annotations

import contextlib
import time

import pytest

from embedded.supervision import DATA_SERVERS, PRODUCT
from tests.e2e.engine import is_refused, wait_until_accepted
from tests.e2e.stack import Stack, restarted_manually
from tests.e2e.traffic import Traffic

pytestmark = [pytest.mark.faults, pytest.mark.engine, pytest.mark.timeout(3600)]


def test_no_call_fails_while_the_control_plane_is_down(stack: Stack, request: pytest.FixtureRequest) -> None:
    seconds = request.config.getoption("off_seconds")
    customer = stack.customer()
    created = customer.create_cluster()
    assert customer.wait_for_operation(created["operation"])["state"] == "succeeded"
    cluster_id = created["cluster"]["id"]
    variables = customer.create_credential(cluster_id)
    token = stack.access_token(variables)
    (engine,) = stack.engines(cluster_id)
    with stack.without(*PRODUCT, *reversed(DATA_SERVERS)), contextlib.ExitStack() as outage:
        stopped_at = time.monotonic()
        with Traffic(variables, token) as traffic:
            time.sleep(seconds / 2)
            manual_pid = outage.enter_context(restarted_manually(stack, engine))
            time.sleep(max(0.0, seconds - (time.monotonic() - stopped_at)))
            assert stack.engines(cluster_id) == [manual_pid]
        wait_until_accepted(variables, token)
        assert is_refused(variables, token[:-4] + "AAAA")
        outage.close()
        assert stack.engines(cluster_id) == []
    counts = traffic.counts
    print(f"{counts.calls} calls in {seconds} s, {counts.retries} retries, worst {counts.worst_seconds:.1f} s")
    assert counts.failed == []
    assert counts.calls > seconds / 5
    assert len(stack.wait_for_engine(cluster_id)) == 1
    customer.wait_for_phase(cluster_id, "healthy")
    wait_until_accepted(variables, token)
    customer.wait_for_operation(customer.api("DELETE", f"/clusters/{cluster_id}?purge=true"))
