"""With everything of ours switched off, the database included, engines serve; one may even be restarted by hand."""

from __future__ import annotations

import contextlib
import time

import pytest

from embedded.supervision import PRODUCT, STORES
from tests.e2e.stack import Stack, restarted_by_hand
from tests.e2e.traffic import Traffic

pytestmark = [pytest.mark.stack, pytest.mark.engine, pytest.mark.timeout(3600)]


def test_no_call_fails_while_everything_of_ours_is_off(stack: Stack, request: pytest.FixtureRequest) -> None:
    seconds = request.config.getoption("off_seconds")
    customer = stack.customer()
    made = customer.create_cluster()
    assert customer.finished(made["operation"])["state"] == "succeeded"
    cluster_id = made["cluster"]["id"]
    variables = customer.credential(cluster_id)
    token = stack.access_token(variables)
    (engine,) = stack.engines(cluster_id)
    with stack.without(*PRODUCT, *reversed(STORES)), contextlib.ExitStack() as until_we_are_back:
        off_at = time.monotonic()
        with Traffic(variables, token) as traffic:
            time.sleep(seconds / 2)
            by_hand = until_we_are_back.enter_context(restarted_by_hand(stack, engine))
            time.sleep(max(0.0, seconds - (time.monotonic() - off_at)))
            assert stack.engines(cluster_id) == [by_hand]
    counts = traffic.counts
    print(f"{counts.calls} calls in {seconds} s, {counts.retries} asked again, worst {counts.worst_seconds:.1f} s")
    assert counts.failed == []
    assert counts.calls > seconds / 5
    stack.until_running(cluster_id)
    customer.until(cluster_id, "healthy")
    customer.finished(customer.api("DELETE", f"/clusters/{cluster_id}?purge=true"))
