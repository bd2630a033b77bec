"""No two instances of a process run with one locked business id, and no idempotency key starts two."""

import pytest
from flowplane_engine.node.gateway.routing import OfBusinessId, OfStart
from tests.simulation.business_ids import Race

LONG_SEEDS = [pytest.param(seed, marks=pytest.mark.faults) for seed in range(2, 40)]


@pytest.mark.parametrize("seed", [0, 1, *LONG_SEEDS])
def test_racing_starts_keep_business_ids_unique(seed):
    race = Race(seed)

    assert not race.violations
    assert race.counts["starts"] > 10
    assert race.counts["growths"]


@pytest.mark.faults
@pytest.mark.interpreted
def test_the_race_fails_without_the_lock(monkeypatch):
    monkeypatch.setattr("flowplane_engine.core.flow.tokens.find_refusal", lambda *_: None)
    # A second holder would otherwise break the table of locks, before the logs are judged.
    monkeypatch.setattr("tests.simulation.business_ids.Race._migrate", Race._end)

    assert any("both run" in it for it in Race(0).violations)


@pytest.mark.faults
@pytest.mark.interpreted
def test_the_race_fails_if_a_key_goes_straight_to_the_home_of_its_business_id(monkeypatch):
    monkeypatch.setattr(OfStart, "choose", OfBusinessId.choose)

    assert any("has started 2" in it for seed in range(5) for it in Race(seed).violations)
