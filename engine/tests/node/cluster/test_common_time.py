"""One wrong clock is outvoted."""

import pytest
from flowplane_engine.node.cluster.common_time import CommonTime
from flowplane_engine.support import clock

NOW, HOUR = 1_800_000_000_000, 3_600_000


@pytest.fixture
def clocks(monkeypatch):
    clocks = {"wall": NOW, "steady": 5}
    monkeypatch.setattr(clock, "read_wall_ms", lambda: clocks["wall"])
    monkeypatch.setattr(clock, "read_steady_ms", lambda: clocks["steady"])
    return clocks


@pytest.mark.parametrize(
    ("own", "others", "expected"),
    [
        (HOUR, [0, 0], 0),
        (-HOUR, [0, 0], 0),
        (0, [HOUR, -HOUR], 0),
        (HOUR, [0], 0),
        (0, [-30, -20], 0),
        (0, [HOUR, HOUR], HOUR),
        pytest.param(HOUR, [-NOW, -NOW], HOUR, id="an earlier release"),
    ],
)
def test_the_median_counts(clocks, own, others, expected):
    clocks["wall"] += own
    time = CommonTime()
    for node_id, offset in enumerate(others):
        time.hear(node_id, NOW + offset)

    assert time.read_ms() == NOW + expected


def test_a_node_that_hears_nothing_any_more_is_still_outvoted(clocks):
    time = CommonTime()
    time.hear(1, NOW)

    clocks["steady"] += 60_000
    clocks["wall"] += 60_000 + HOUR

    assert time.read_ms() == NOW + 60_000


def test_the_engine_does_not_keep_a_time_that_nobody_has_confirmed(clocks):
    answers = [None, None, NOW]
    engine_clock = clock.EngineClock(lambda: answers.pop(0))
    clocks["wall"] += HOUR

    engine_clock.continue_from(NOW - 1)
    engine_clock.read_ms()

    assert engine_clock.read_ms() == NOW
