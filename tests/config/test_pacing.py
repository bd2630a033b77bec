"""A busy organization gives way to others. The clocks are simulated."""

import heapq
from itertools import count

import pytest
from django.db import connection

from common.circuit_breaker import CircuitBreaker
from common.pools.pacing import CpuPacer
from common.pools.request import PooledRequest
from common.pools.scheduler import SlotScheduler
from config.web import pacing

SLICE_SECONDS = 0.002


def work(pacer, organization, seconds, now):
    return pacer.charge(organization, cpu_seconds=seconds, since=now - seconds, now=now)


def share_core(**threads):
    """Run each organization's threads on one core for 20 seconds, and return the organizations' parts of it."""
    pacer = CpuPacer()
    ready = sorted((0.0, name) for name, number in threads.items() for _ in range(number))
    used = dict.fromkeys(threads, 0.0)
    now = 0.0
    while now < 20:
        ready_at, name = heapq.heappop(ready)
        now = max(now, ready_at) + SLICE_SECONDS
        used[name] += SLICE_SECONDS
        pause = pacer.charge(name, cpu_seconds=SLICE_SECONDS, since=ready_at, now=now)
        heapq.heappush(ready, (now + pause, name))
    return {name: seconds / now for name, seconds in used.items()}


def test_four_threads_leave_another_organization_half_the_core_and_are_not_starved():
    shares = share_core(busy=4, other=1)

    assert shares["other"] > 0.5
    assert shares["busy"] > 0.125


def test_nobody_pauses_alone_or_beside_an_equal():
    assert share_core(busy=4) == pytest.approx({"busy": 1})
    assert share_core(busy=4, other=4) == pytest.approx({"busy": 0.5, "other": 0.5}, abs=0.01)


@pytest.mark.parametrize(
    ("cpu_seconds", "other_at", "now", "pauses"),
    [(2, 0, 0, True), (0.2, 0, 0, False), (2, 0, 0.3, False), (2, 10, 10, False)],
    ids=["busy", "one page", "the other has left", "busy a while ago"],
)
def test_an_organization_pauses_only_while_it_is_busy_and_another_is_served(cpu_seconds, other_at, now, pauses):
    pacer = CpuPacer()
    work(pacer, "busy", cpu_seconds, 0)
    work(pacer, "other", 0, other_at)

    assert (work(pacer, "busy", 0.01, now) > 0) is pauses


def test_a_client_that_sends_one_request_after_another_never_pauses():
    pacer = CpuPacer()
    for number in range(500):
        now = number * 0.05
        work(pacer, "other", 0, now)
        assert work(pacer, "steady", 0.05, now) == 0


@pytest.mark.django_db
@pytest.mark.parametrize(
    ("organization", "is_read", "expected"),
    [("busy", True, ["pause", "done", "pause"]), ("busy", False, ["done", "pause"]), ("", True, ["done"])],
)
def test_a_change_never_pauses_with_its_locks_and_a_probe_not_at_all(monkeypatch, organization, is_read, expected):
    events = []
    monkeypatch.setattr(pacing, "monotonic", lambda: 0)
    monkeypatch.setattr(pacing, "thread_time", count(step=0.01).__next__)
    monkeypatch.setattr(pacing, "sleep", lambda _seconds: events.append("pause"))
    pacer = CpuPacer()
    work(pacer, organization, 2, 0)
    work(pacer, "other", 0, 0)

    def respond():
        connection.cursor().execute("SELECT 1")
        events.append("done")

    request = PooledRequest(organization, scheduler=SlotScheduler(), breaker=CircuitBreaker())
    pacing.run_paced(respond, request, pacer, is_read=is_read)

    assert events == expected
