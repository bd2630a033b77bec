"""An unreachable region gets one probe at a time. A reachable region allows parallel calls."""

from __future__ import annotations

import pytest

from provisioning.errors import NoCapacity, RegionUnreachable
from provisioning.silence import Silences


def fall_silent(breaker: Silences, region: str) -> None:
    with pytest.raises(RegionUnreachable, match="timed out"), breaker.visiting(region):
        raise RegionUnreachable("timed out")


def test_a_reachable_region_allows_parallel_calls() -> None:
    breaker = Silences()
    with breaker.visiting("a"), breaker.visiting("a"), breaker.visiting("b"):
        pass


def test_an_unreachable_region_allows_one_probe_and_does_not_affect_others() -> None:
    breaker = Silences()
    fall_silent(breaker, "a")
    with breaker.visiting("a"):
        with pytest.raises(RegionUnreachable) as refused, breaker.visiting("a"):
            pytest.fail("two probes ran at once")
        assert refused.value.retry_after_seconds > 1
        with breaker.visiting("b"), breaker.visiting("b"):
            pass
    with breaker.visiting("a"), breaker.visiting("a"):
        pass  # the probe succeeded


def test_probing_continues_while_the_region_is_unreachable() -> None:
    breaker = Silences()
    for _ in range(3):
        fall_silent(breaker, "a")
    with breaker.visiting("a"), pytest.raises(RegionUnreachable), breaker.visiting("a"):
        pass


def test_an_error_response_counts_as_reachable() -> None:
    breaker = Silences()
    fall_silent(breaker, "a")
    with pytest.raises(NoCapacity), breaker.visiting("a"):
        raise NoCapacity("full")
    with breaker.visiting("a"), breaker.visiting("a"):
        pass
