"""Businesses whose jobs are slow although they have workers. In a faulty one some jobs never end."""

from __future__ import annotations

from functools import partial
from random import Random

from tools.bench.engine_inside.stall_cases import models
from tools.bench.engine_inside.stall_cases.business import Business
from tools.bench.engine_inside.stall_cases.case import Reason
from tools.bench.engine_inside.stall_cases.durations import Durations, draw_between, log_normal
from tools.bench.engine_inside.stall_cases.faults import Fault
from tools.bench.engine_inside.stall_cases.times import DAY, HOUR, MINUTE, SECOND
from tools.bench.engine_inside.stall_cases.worker_families import schedule_batch
from tools.bench.engine_inside.stall_cases.workers import Failure, Pool


def slow_jobs(rng: Random, is_faulty: bool) -> Business:
    """Jobs take from milliseconds to days. The fault is a worker that hangs."""
    business = Business.draw(rng)
    longest_ms = int(business.recent_ms * rng.uniform(0.2, 0.5))
    pool = business.add_pool(business.draw_durations() if is_faulty else Durations(rng, longest_ms))
    pool.stay(business.start)
    task = business.add_task(pool)
    if is_faulty:
        _inject(business, pool, task.first, Failure.HANG)
    business.add_process(task, _draw_last_arrivals(business, pool.durations.longest_ms))
    return business


def lost_jobs(rng: Random, is_faulty: bool) -> Business:
    """Workers crash on some jobs, which then time out. The fault does so every time, or with an endless timeout."""
    business = Business.draw(rng)
    pool = business.add_pool(Durations(rng, draw_between(rng, 100, business.recent_ms / 50)))
    pool.stay(business.start)
    task = business.add_task(pool, is_multi_instance=rng.random() < 0.3)
    pool.timeout_ms = business.recent_ms // rng.randint(8, 20)
    pool.loss_share = rng.uniform(0.1, 0.2)
    if is_faulty:
        _inject(business, pool, task.first, Failure.DROP)
        pool.loss_share = rng.choice((0, pool.loss_share))
        if not pool.loss_share and rng.random() < 0.6:
            pool.timeout_ms = 60 * DAY
    business.add_process(task, _draw_last_arrivals(business, business.recent_ms // 10), rng.randint(60, 100))
    return business


def retried_jobs(rng: Random, is_faulty: bool) -> Business:
    """Jobs fail and succeed after a back-off. The fault retries without counting down."""
    business = Business.draw(rng)
    pool = business.add_pool()
    pool.stay(business.start)
    pool.retry_share = rng.uniform(0.35, 0.5)
    pool.back_off_ms = business.recent_ms // draw_between(rng, 55, 400)
    task = business.add_task(pool)
    if is_faulty:
        _inject(business, pool, task.first, Failure.RETRY_FOREVER)
        pool.timeout_ms = business.recent_ms // rng.randint(15, 35)
    business.add_process(task, _draw_last_arrivals(business, 7 * pool.back_off_ms), rng.randint(60, 120))
    return business


def backlog(rng: Random, is_faulty: bool) -> Business:
    """A burst has filled the queue, and the worker drains it. The fault makes the worker hang meanwhile."""
    business = Business.draw(rng)
    size, slots = rng.randint(60, 140), rng.randint(1, 3)
    drain_ms = business.recent_ms // (3 if is_faulty else 1)
    shape = log_normal(0.3)
    pool = business.add_pool(Durations(rng, int(drain_ms * slots / size * shape(0.99)), shape))
    pool.slots = slots
    pool.stay(business.start)
    task = business.add_task(pool)
    burst_at = (business.onset if is_faulty else business.now) - int(drain_ms * rng.uniform(0.3, 0.85))
    if is_faulty:
        _inject(business, pool, task.first, Failure.HANG)
    business.add_process(task, [burst_at + rng.randint(0, 20 * SECOND) for _ in range(size)], rng.randint(35, 50))
    return business


def batch_with_dropped_jobs(rng: Random, is_faulty: bool) -> Business:
    """A batch runs as usual. The fault makes it crash on the same few jobs in every run."""
    period_ms = rng.choice((HOUR, DAY))
    business = Business(rng, rng.randint(10, 20) * period_ms, int(period_ms * rng.uniform(6, 10)))
    pool = business.add_pool()
    pool.timeout_ms = period_ms // 4
    schedule_batch(business, pool, period_ms)
    task = business.add_task(pool)
    if is_faulty:
        # The victims are the oldest jobs of the first run after the onset.
        _inject(business, pool, task.first, Failure.DROP)
    business.add_process(task)
    return business


def open_incidents(rng: Random, is_faulty: bool) -> Business:
    """Many instances have had incidents for long. The fault drops a few other jobs of the same task."""
    business = Business.draw(rng)
    pool = business.add_pool(business.draw_durations())
    pool.stay(business.start)
    pool.incident_share = rng.uniform(0.05, 0.4)
    task = business.add_task(pool)
    if is_faulty:
        _inject(business, pool, task.first, Failure.DROP)
        pool.timeout_ms = max(pool.timeout_ms, business.recent_ms // 20)
    elif rng.random() < 0.5:
        business.simulation.at(business.onset, partial(setattr, pool, "incident_share", 1.0))
    business.add_process(task)
    return business


def parallel_branches(rng: Random, is_faulty: bool) -> Business:
    """A join waits for a slow branch. The fault is a rare path that ends before the join."""
    business = Business.draw(rng)
    slow = models.chain(business.add_served_task(business.draw_durations()), models.skippable(business.draw_name()))
    body = models.parallel(business.draw_name(), business.add_served_task(), slow)
    process_id = business.deploy(body)
    business.start_instances(process_id, business.draw_arrivals(rng.randint(50, 100)))
    business.start_instances(process_id, _draw_last_arrivals(business, business.recent_ms // 10))
    if is_faulty:
        fault = business.inject(Reason.LONG_WAIT, body.last)
        later = [rng.randint(business.onset, business.now - business.recent_ms // 4) for _ in range(rng.randint(0, 4))]
        for time in (business.onset + MINUTE, *later):
            business.simulation.at(time, partial(_start_on_rare_path, business, process_id, fault))
    return business


def _start_on_rare_path(business: Business, process_id: str, fault: Fault) -> None:
    instance = business.simulation.engine.create_instance(process_id, b'{"skip":true}')
    fault.hits(instance, business.simulation.time, business.rng)


def _inject(business: Business, pool: Pool, element_id: str, failure: Failure) -> None:
    is_total = failure is Failure.HANG
    pool.fault = business.inject(Reason.LONG_WAIT, element_id, is_rare=not is_total, blocks_element=is_total)
    pool.failure = failure


def _draw_last_arrivals(business: Business, within_ms: int) -> list[int]:
    """Return arrivals that leave healthy tokens waiting at the end."""
    return [business.now - business.rng.randint(1, within_ms) for _ in range(4)]
