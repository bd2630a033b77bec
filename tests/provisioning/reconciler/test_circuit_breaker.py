"""An unreachable region gets one probe at a time. A reachable region allows parallel calls."""

from __future__ import annotations

import pytest

from provisioning.errors import NoCapacity, RegionUnreachable
from provisioning.reconciler.circuit_breaker import RegionBreaker


def trip(breaker: RegionBreaker, region: str) -> None:
    with pytest.raises(RegionUnreachable, match="timed out"), breaker.call(region):
        raise RegionUnreachable("timed out")


def test_a_reachable_region_allows_parallel_calls() -> None:
    breaker = RegionBreaker()
    with breaker.call("a"), breaker.call("a"), breaker.call("b"):
        pass


def test_an_unreachable_region_allows_one_probe_and_does_not_affect_others() -> None:
    breaker = RegionBreaker()
    trip(breaker, "a")
    with breaker.call("a"):
        with pytest.raises(RegionUnreachable) as refused, breaker.call("a"):
            pytest.fail("two probes ran at once")
        assert refused.value.retry_after_seconds > 1
        with breaker.call("b"), breaker.call("b"):
            pass
    with breaker.call("a"), breaker.call("a"):
        pass  # the probe succeeded


def test_probing_continues_while_the_region_is_unreachable() -> None:
    breaker = RegionBreaker()
    for _ in range(3):
        trip(breaker, "a")
    with breaker.call("a"), pytest.raises(RegionUnreachable), breaker.call("a"):
        pass


def test_an_error_response_counts_as_reachable() -> None:
    breaker = RegionBreaker()
    trip(breaker, "a")
    with pytest.raises(NoCapacity), breaker.call("a"):
        raise NoCapacity("full")
    with breaker.call("a"), breaker.call("a"):
        pass
