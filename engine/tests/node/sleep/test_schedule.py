"""The times are those of docs/run/sleep.md."""

from dataclasses import replace
from math import inf

import pytest
from flowplane_engine.node.sleep.schedule import Facts, find_next_check, find_next_duty, find_wake_time
from flowplane_engine.node.sleep.visits import Visits
from flowplane_engine.protocol.duties import Obstacle

HOUR = 3600
UNUSED = Facts(needed_until=0, check_at=24 * HOUR, timer_at=inf)


@pytest.mark.parametrize(
    ("facts", "expected"),
    [
        ({}, 24 * HOUR),
        ({"timer_at": 1800}, 1800),
        ({"timer_at": 1799}, Obstacle.TIMER),
        ({"check_at": 1799}, Obstacle.CHECK),
        ({"needed_until": 1}, Obstacle.CLIENTS),
        ({"has_connections": True}, Obstacle.CLIENTS),
        ({"has_connections": True, "has_workers": True}, Obstacle.WORKERS),
        ({"is_archived": False}, Obstacle.ARCHIVE),
    ],
)
def test_the_next_duty(facts, expected):
    assert find_next_duty(replace(UNUSED, **facts), 0, 60) == expected


@pytest.mark.parametrize(("has_waits", "hours"), [(True, [1, 2, 4, 8, 16, 40, 64]), (False, [24, 48])])
def test_the_checks_of_a_quiet_cluster(has_waits, hours):
    times = [0]
    for _ in hours:
        times.append(find_next_check(worked_at=0, checked_at=times[-1], deadline=inf, has_waits=has_waits))

    assert times[1:] == [hour * HOUR for hour in hours]


def test_a_deadline_comes_before_the_daily_check():
    assert find_next_check(worked_at=0, checked_at=0, deadline=500, has_waits=True) == 500


def test_clusters_that_are_due_together_wake_two_to_ten_minutes_early():
    due = 24 * HOUR + 59

    leads = [due - find_wake_time(due, f"cluster {number}", 60) for number in range(1000)]

    assert 120 <= min(leads) <= max(leads) <= 600
    assert max(map(leads.count, leads)) <= 10


def test_a_worker_that_returns_after_a_pause_has_two_visits():
    visits = Visits([])
    worker = [("pay", "cashier")]

    changes = [visits.note(found, now, 60) for now, found in ((0, worker), (20, worker), (90, []), (200, worker))]

    assert changes == [True, False, True, True]
    assert visits.list_all() == [("pay", "cashier", 0, 20), ("pay", "cashier", 200, 200)]
