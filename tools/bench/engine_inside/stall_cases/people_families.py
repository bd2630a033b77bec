"""Businesses that wait for people. In a faulty one nobody completes some tasks."""

from __future__ import annotations

from random import Random

from tools.bench.engine_inside.stall_cases import models
from tools.bench.engine_inside.stall_cases.business import Business
from tools.bench.engine_inside.stall_cases.case import Reason
from tools.bench.engine_inside.stall_cases.durations import Durations, draw_between, log_normal
from tools.bench.engine_inside.stall_cases.people import Team
from tools.bench.engine_inside.stall_cases.times import DAY, HOUR, MINUTE, WEEK, Office


def quick_team(rng: Random, is_faulty: bool) -> Business:
    """People are quick, but only in office hours. The fault stops them for several working days."""
    office = Office.draw(rng)
    if is_faulty:
        onset = office.monday + rng.choice((0, DAY)) + office.opens + rng.randint(0, 3 * HOUR)
        now = onset + rng.randint(3 * DAY, 7 * DAY)
    else:
        now = office.draw_quiet_time(rng)
        onset = now - 4 * DAY
    business = Business(rng, rng.randint(3 * WEEK, 5 * WEEK), now - onset, office, now)
    team = Team(business.simulation, Durations(rng, draw_between(rng, 20 * MINUTE, 3 * HOUR)), office)
    task = business.add_user_task(team)
    if is_faulty:
        team.fault = business.inject(Reason.LONG_WAIT, task.first)
    # Tasks from a Friday evening wait longest. Each week has one, so the past shows that.
    fridays = range(office.monday + 4 * DAY + office.closes - 7 * WEEK, now, WEEK)
    business.add_process(
        task, [time + rng.randint(-HOUR // 4, HOUR) for time in fridays if time > business.start + HOUR]
    )
    return business


def slow_team(rng: Random, is_faulty: bool) -> Business:
    """People take up to days, and may get a reminder. The fault is a few tasks that they overlook for weeks."""
    office = Office.draw(rng)
    longest_ms = draw_between(rng, 2 * HOUR, 14 * HOUR if is_faulty else 45 * HOUR)
    recent_ms = 11 * DAY + int(longest_ms * rng.uniform(12, 30)) if is_faulty else 2 * WEEK
    now = office.draw_quiet_time(rng) if rng.random() < 0.7 else 0
    business = Business(rng, rng.randint(3 * WEEK, 5 * WEEK), recent_ms, office, now)
    team = Team(business.simulation, Durations(rng, longest_ms), office)
    task = business.add_user_task(team)
    if is_faulty:
        team.fault = business.inject(Reason.LONG_WAIT, task.first, is_rare=True)
    business.add_process(models.with_timer(task, 2 * DAY, interrupts=False) if rng.random() < 0.3 else task)
    return business


def office_partner(rng: Random, is_faulty: bool) -> Business:
    """People in another company answer with messages in their office hours. The fault ends the answers."""
    office = Office.draw(rng)
    recent_ms = rng.randint(9 * DAY, 14 * DAY)
    business = Business(rng, rng.randint(3 * WEEK, 4 * WEEK), recent_ms, office, office.draw_quiet_time(rng))
    partner = business.add_partner(Durations(rng, draw_between(rng, HOUR, 8 * HOUR)))
    partner.office = office
    wait = business.add_message_wait(partner)
    if is_faulty:
        partner.fault = business.inject(Reason.LONG_WAIT, wait.first)
    business.add_process(wait, count=rng.randint(100, 180))
    return business


def new_user_task(rng: Random, is_faulty: bool) -> Business:
    """A new version adds a user task. The fault begins after only a dozen or so completions."""
    business = Business.draw(rng, 6 * HOUR)
    first = business.add_served_task()
    longest_ms = min(business.recent_ms // 12, 3 * HOUR)
    team = Team(business.simulation, Durations(rng, longest_ms, log_normal(0.5)), None)
    task = business.add_user_task(team)
    if is_faulty:
        deployed_at = business.onset - business.recent_ms
        team.fault = business.inject(Reason.LONG_WAIT, task.first)
        arrivals = [rng.randint(deployed_at + 1, business.onset) for _ in range(12)] + business.draw_onset_arrivals()
    else:
        deployed_at = business.now - int(longest_ms * rng.uniform(0.3, 2))
        arrivals = business.draw_arrivals(rng.randint(2, 8), deployed_at)
    process_id = business.deploy(first)
    business.deploy(models.chain(first, task), deployed_at, process_id)
    business.start_instances(process_id, [*business.draw_arrivals(), *arrivals])
    return business
