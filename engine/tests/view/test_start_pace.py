"""Starts follow the speed of a view that works, and ignore one that does not. The clock and the core are simulated."""

from types import SimpleNamespace

import pytest
from flowplane_engine.node.view_host import history_lag, start_pace
from flowplane_engine.protocol.messages import Stored

TICK = 0.01
NODE_SECONDS = 0.002


@pytest.fixture
def saturate(monkeypatch):
    """Start instances for 30 s, on a core of which the view gets what the node leaves, and at least a quarter."""
    clock = SimpleNamespace(now=100.0, monotonic=lambda: clock.now)
    monkeypatch.setattr(history_lag, "time", clock)
    monkeypatch.setattr(start_pace, "time", clock)

    def run(view_seconds, state="current"):
        started, stored, lags = 0, 0.0, []
        lag = history_lag.HistoryLag(lambda: {1: started})
        pace = start_pace.StartPace(lag.measure_curable)
        for tick in range(3000):
            clock.now += TICK
            left = TICK
            while left > TICK / 4 + NODE_SECONDS and pace.take_turn():
                pace.count_start()
                started += 1
                left -= NODE_SECONDS
            stored = min(stored + left / view_seconds, started)
            if tick % 30 == 0:
                lag.follow(Stored(state, {1: int(stored)}))
            lags.append(lag.measure())
        return started / 30, lags

    return run


@pytest.mark.parametrize("view_seconds", [0.002, 0.003, 0.005])
def test_the_lag_stays_short_at_nearly_the_rate_that_the_view_sustains(saturate, view_seconds):
    rate, lags = saturate(view_seconds)

    assert max(lags) < 2
    assert rate > 0.9 / (NODE_SECONDS + view_seconds)


@pytest.mark.parametrize(
    ("view_seconds", "state"), [(0.001, "current"), (1e9, "starting"), (1e9, "no_space"), (1, "rebuilding")]
)
def test_a_quick_dead_paused_or_rebuilding_view_slows_no_start(saturate, view_seconds, state):
    assert saturate(view_seconds, state)[0] == 300


def test_a_view_that_hangs_slows_starts_for_four_seconds(saturate):
    assert saturate(1e9)[0] == pytest.approx(300 * 26 / 30, abs=5)
