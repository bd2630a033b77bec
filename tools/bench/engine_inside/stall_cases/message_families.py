"""Businesses that wait for messages. In a faulty one the messages do not come, or reach nobody."""

from __future__ import annotations

from functools import partial
from random import Random
from typing import Final

import msgspec

from tools.bench.engine_inside.stall_cases import models
from tools.bench.engine_inside.stall_cases.business import Business
from tools.bench.engine_inside.stall_cases.case import Reason
from tools.bench.engine_inside.stall_cases.durations import Durations, log_normal
from tools.bench.engine_inside.stall_cases.partners import Partner
from tools.bench.engine_inside.stall_cases.times import MINUTE

WRONG_KEYS: Final = ("ID-{}", "{} ", '"{}"', "null", "{0[9]}{0[7]}{0[5]}{0[3]}{0[1]}77")


def slow_partner(rng: Random, is_faulty: bool) -> Business:
    """Answers take their time. The fault withholds all or a few."""
    business = Business.draw(rng)
    slow = Durations(rng, int(business.recent_ms * rng.uniform(0.2, 0.5)))
    partner = business.add_partner(business.draw_durations() if is_faulty else slow)
    wait = business.add_message_wait(partner)
    if is_faulty:
        partner.fault = business.inject(Reason.LONG_WAIT, wait.first, is_rare=rng.random() < 0.5)
    business.add_process(wait)
    return business


def repeated_messages(rng: Random, is_faulty: bool) -> Business:
    """A partner sends duplicates. The fault gives all of its messages, or a share, a wrong correlation key."""
    business = Business.draw(rng)
    partner = business.add_partner(business.draw_durations())
    partner.duplicate_share = rng.choice((0, 0, 0.2)) if is_faulty else rng.uniform(0.1, 0.55)
    wait = business.add_message_wait(partner)
    if is_faulty:
        partner.wrong_key = rng.choice(WRONG_KEYS)
        partner.fault = business.inject(Reason.LONG_WAIT, wait.first)
        partner.fault.first, partner.fault.share = 3, rng.choice((1, 1, 0.3))
        business.inject(Reason.UNMATCHED_MESSAGE, partner.name)
    elif rng.random() < 0.4:
        share, partner.duplicate_share = partner.duplicate_share, 0
        business.simulation.at(business.onset, partial(setattr, partner, "duplicate_share", share))
    business.add_process(wait)
    return business


def early_messages(rng: Random, is_faulty: bool) -> Business:
    """Messages come before the instance waits for them. The fault gives them a wrong name."""
    business = Business.draw(rng)
    work = Durations(rng, business.recent_ms // rng.randint(7, 15) * (1 if is_faulty else 3))
    partner = business.add_partner(business.draw_quick_durations())
    partner.ttl_ms = work.longest_ms * rng.randint(2, 30)
    wait = models.message_event(business.draw_name(), partner.name)
    wrong_name = _misspell(rng, partner.name)
    if is_faulty:
        business.inject(Reason.LONG_WAIT, wait.first, blocks_element=True)
        business.inject(Reason.UNMATCHED_MESSAGE, wrong_name)

    def send(key: str) -> None:
        partner.send(wrong_name if is_faulty and business.simulation.time >= business.onset else partner.name, key)

    process_id = business.deploy(models.chain(business.add_served_task(work), wait))
    business.start_instances(process_id, [*business.draw_arrivals(), *business.draw_onset_arrivals()], send)
    return business


def answers_with_deadline(rng: Random, is_faulty: bool) -> Business:
    """Some instances get no answer and leave by a timer. With the fault all do, since the answers have wrong keys."""
    business = Business.draw(rng)
    deadline_ms = business.recent_ms // rng.randint(5, 12) * (1 if is_faulty else 2)
    partner = business.add_partner(Durations(rng, deadline_ms // rng.choice((2, 2, 30))))
    partner.silent_share = rng.uniform(0.15, 0.4)
    wait = business.add_message_wait(partner, is_activity=True)
    if is_faulty:
        partner.wrong_key = rng.choice(WRONG_KEYS)
        partner.fault = business.inject(Reason.UNMATCHED_MESSAGE, partner.name)
    business.add_process(models.with_timer(wait, deadline_ms), business.draw_onset_arrivals())
    return business


def start_messages(rng: Random, is_faulty: bool) -> Business:
    """Messages start instances, and duplicates expire. The fault renames the message, in the sender or in the model."""
    business = Business.draw(rng)
    partner = business.add_partner(business.draw_quick_durations())
    partner.ttl_ms, partner.duplicate_share = rng.choice((0, MINUTE)), rng.choice((0, 0.1, 0.3))
    # An instance outlives the duplicates of its message, which would otherwise start another one.
    body = business.add_served_task(Durations(rng, max(business.recent_ms // 6, 10 * MINUTE), log_normal(0.15)))
    start_id, other_name = business.draw_name(), _misspell(rng, partner.name)
    process_id = business.deploy(body, start=models.message_event(start_id, partner.name, "startEvent"))
    later_name = partner.name
    if is_faulty:
        if rng.random() < 0.5:
            later_name = other_name
        else:
            business.deploy(body, business.onset, process_id, models.message_event(start_id, other_name, "startEvent"))
        business.inject(Reason.UNMATCHED_MESSAGE, later_name)
    for time in (*business.draw_arrivals(), *business.draw_onset_arrivals(), *business.draw_onset_arrivals()):
        name = later_name if time >= business.onset else partner.name
        business.simulation.at(time, partial(_send_start, partner, name, business.draw_key()))
    return business


def _send_start(partner: Partner, name: str, key: str) -> None:
    partner.send(name, key, msgspec.json.encode({"id": key}))


def _misspell(rng: Random, name: str) -> str:
    return rng.choice((name.replace("-", "_"), name.title(), f"{name}-v2", f"{name}s"))
