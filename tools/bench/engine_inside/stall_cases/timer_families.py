"""Businesses with timers. In a faulty one the engine has stopped firing them."""

from __future__ import annotations

from random import Random

from tools.bench.engine_inside.stall_cases import models
from tools.bench.engine_inside.stall_cases.business import Business
from tools.bench.engine_inside.stall_cases.case import Reason, Stall
from tools.bench.engine_inside.stall_cases.durations import Durations, draw_between
from tools.bench.engine_inside.stall_cases.faults import Fault
from tools.bench.engine_inside.stall_cases.times import DAY, HOUR, MINUTE, SECOND


def long_timers(rng: Random, is_faulty: bool) -> Business:
    """Instances wait for days, maybe for longer than the history. The fault is brief compared with that."""
    duration_ms = draw_between(rng, 6 * HOUR, 20 * DAY)
    past_ms = int(duration_ms * rng.uniform(1.1 if is_faulty else 0.4, 2.5))
    business = Business(rng, past_ms, draw_between(rng, 25 * MINUTE, 12 * HOUR))
    timer = models.timer(business.draw_name(), duration_ms)
    if is_faulty:
        _stop_timers(business, timer.first)
    business.add_process(timer, [business.onset - duration_ms + 2 * SECOND] if past_ms > duration_ms else [])
    return business


def short_timers(rng: Random, is_faulty: bool) -> Business:
    """Timers were late once, and caught up. With the fault they are late still."""
    business = Business.draw(rng)
    timer = models.timer(business.draw_name(), draw_between(rng, 5 * SECOND, business.recent_ms / 5))
    if is_faulty:
        _stop_timers(business, timer.first)
    else:
        since = rng.randint(business.start, business.onset)
        business.simulation.pause_timers(since, since + int(business.recent_ms * rng.uniform(0.1, 0.8)))
    business.add_process(timer)
    return business


def boundary_timers(rng: Random, is_faulty: bool) -> Business:
    """A timer ends the wait for an answer that often does not come."""
    business = Business.draw(rng)
    deadline_ms = int(business.recent_ms * rng.uniform(0.1, 0.4))
    partner = business.add_partner(Durations(rng, deadline_ms // 2))
    partner.silent_share = rng.uniform(0.3, 0.8)
    wait = business.add_message_wait(partner, is_activity=True)
    if is_faulty:
        _stop_timers(business, wait.first)
        # Chance could otherwise answer every instance whose timer is due early in the fault.
        partner.fault = Fault(Stall(Reason.OVERDUE_TIMER, wait.first), business.onset, first=1, share=0)
    business.add_process(models.with_timer(wait, deadline_ms))
    return business


def _stop_timers(business: Business, element_id: str) -> None:
    business.allows_timers = False
    business.simulation.pause_timers(business.onset, business.now + 1)
    business.inject(Reason.OVERDUE_TIMER, element_id, blocks_element=True)
