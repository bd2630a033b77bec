"""Businesses whose workers come and go. In a faulty one they stay away."""

from __future__ import annotations

from random import Random

from tools.bench.engine_inside.stall_cases import models
from tools.bench.engine_inside.stall_cases.business import Business
from tools.bench.engine_inside.stall_cases.case import Reason
from tools.bench.engine_inside.stall_cases.durations import Durations, draw_between, log_normal
from tools.bench.engine_inside.stall_cases.models import Fragment
from tools.bench.engine_inside.stall_cases.times import DAY, HOUR, MINUTE, SECOND, WEEK, Office
from tools.bench.engine_inside.stall_cases.workers import Pool


def steady_workers(rng: Random, is_faulty: bool) -> Business:
    """One or two processes share workers that are always there. They may have had an outage in the past."""
    business = Business.draw(rng)
    pool = business.add_pool(business.draw_durations())
    if rng.random() < (0.25 if is_faulty else 0.6):
        outage_at = rng.randint(business.start + 1, business.onset - business.recent_ms // 2)
        pool.attend(business.start, outage_at)
        pool.stay(outage_at + rng.randint(MINUTE, business.recent_ms // (6 if is_faulty else 1)))
    else:
        pool.stay(business.start)
    business.add_process(_add_task(business, pool, is_faulty))
    if rng.random() < 0.3:
        business.add_process(_add_task(business, pool, is_faulty), count=25)
    return business


def restarting_worker(rng: Random, is_faulty: bool) -> Business:
    """The only worker restarts often, and is doing so at the end."""
    gaps = Durations(rng, draw_between(rng, 20 * SECOND, 25 * MINUTE), log_normal(0.4))
    business = Business.draw(rng, 8 * gaps.longest_ms)
    pool = business.add_pool()
    until = last_left_at = business.now - int(gaps.draw() * rng.uniform(0.4, 1))
    worker = rng.choice(("", f"{pool.job_type}-0"))
    uptime_ms = (business.now - business.start) // rng.randint(12, 40)
    while until > business.start:
        since = until - int(uptime_ms * rng.uniform(0.3, 1.7))
        pool.attend(max(since, business.start), until, worker)
        until = since - gaps.draw()
    business.add_process(_add_task(business, pool, is_faulty), [last_left_at + 1])
    return business


def scaled_to_zero(rng: Random, is_faulty: bool) -> Business:
    """A worker starts when there are jobs."""
    cold_starts = Durations(rng, draw_between(rng, 10 * SECOND, 15 * MINUTE), log_normal(0.4))
    business = Business.draw(rng, max(8 * cold_starts.longest_ms, 2 * HOUR))
    pool = business.add_pool()
    pool.cold_starts, pool.idle_ms = cold_starts, draw_between(rng, 30 * SECOND, 5 * MINUTE)
    business.add_process(_add_task(business, pool, is_faulty), [business.now - cold_starts.draw() // 2])
    return business


def hourly_batch(rng: Random, is_faulty: bool) -> Business:
    """A worker runs for a short while, about every hour or every few hours."""
    return _build_batch(rng, rng.choice((HOUR // 2, HOUR, HOUR, HOUR, 4 * HOUR)), is_faulty)


def nightly_batch(rng: Random, is_faulty: bool) -> Business:
    """A worker runs once a day."""
    return _build_batch(rng, DAY, is_faulty)


def weekday_worker(rng: Random, is_faulty: bool) -> Business:
    """A worker runs only on working days: all day, or as a batch in the evening."""
    office = Office.draw(rng)
    past_ms = rng.randint(3 * WEEK, 5 * WEEK)
    if is_faulty:
        onset = office.monday + rng.randint(0, DAY + office.opens)
        now = onset + rng.randint(3 * DAY, 6 * DAY)
    else:
        now = office.draw_quiet_time(rng)
        onset = now - 3 * DAY
    business = Business(rng, past_ms, now - onset, office, now)
    pool, is_batch = business.add_pool(), rng.random() < 0.4
    for opens, closes in office.list_hours(business.start, now):
        since, until = (closes + 2 * HOUR, closes + 3 * HOUR) if is_batch else (opens, closes)
        pool.attend(since + rng.randint(0, 10 * MINUTE), until + rng.randint(0, 10 * MINUTE))
    business.add_process(_add_task(business, pool, is_faulty), [now - rng.randint(HOUR, 2 * DAY)])
    return business


def new_job_type(rng: Random, is_faulty: bool) -> Business:
    """A new process has a new job type. Its worker comes a little after the deployment, or never."""
    business = Business.draw(rng, HOUR)
    business.add_process(business.add_served_task(business.draw_durations()), count=50)
    pool = business.add_pool()
    deployed_at, arrivals = business.onset, business.draw_onset_arrivals()
    if not is_faulty:
        deployed_at = business.now - draw_between(rng, 20 * SECOND, business.recent_ms)
        arrivals = [deployed_at + SECOND]
        pool.attend(deployed_at + rng.randint(5 * SECOND, MINUTE), business.now)
    process_id = business.deploy(business.surround(_add_task(business, pool, is_faulty)), deployed_at)
    business.start_instances(process_id, [*arrivals, *business.draw_arrivals(draw_between(rng, 1, 40), deployed_at)])
    return business


def renamed_job_type(rng: Random, is_faulty: bool) -> Business:
    """A new version gives a task another job type. The workers follow, or stay with the old one."""
    business = Business.draw(rng, HOUR)
    old = business.add_pool(business.draw_durations())
    new = Pool(business.simulation, f"{old.job_type}-v2", old.durations)
    task, first = business.add_task(old), business.add_served_task()
    business.simulation.job_listeners[task.first] = lambda job: (new if job.type == new.job_type else old).notice(job)
    process_id = business.deploy(models.chain(first, task))
    business.deploy(models.chain(first, models.service_task(task.first, new.job_type)), business.onset, process_id)
    business.start_instances(process_id, [*business.draw_arrivals(), *business.draw_onset_arrivals()])
    if is_faulty:
        old.stay(business.start)
        business.inject(Reason.NO_WORKER, task.first, blocks_element=True)
    else:
        old.attend(business.start, business.onset + business.recent_ms // 3)
        new.stay(business.onset + rng.randint(0, 2 * MINUTE))
    return business


def schedule_batch(business: Business, pool: Pool, period_ms: int) -> None:
    """Connect a worker once in each period."""
    rng = business.rng
    length_ms = 2 * MINUTE + draw_between(rng, period_ms / 200, period_ms / 10)
    for since in range(business.start + rng.randrange(period_ms), business.now, period_ms):
        pool.attend(since + rng.randint(0, 30 * SECOND), since + int(length_ms * rng.uniform(0.7, 1.3)))


def _build_batch(rng: Random, period_ms: int, is_faulty: bool) -> Business:
    business = Business(rng, rng.randint(7, 25) * period_ms, int(period_ms * rng.uniform(2.6, 6)))
    pool = business.add_pool()
    schedule_batch(business, pool, period_ms)
    business.add_process(_add_task(business, pool, is_faulty))
    return business


def _add_task(business: Business, pool: Pool, is_faulty: bool) -> Fragment:
    task = business.add_task(pool, is_multi_instance=business.rng.random() < 0.12)
    if is_faulty:
        pool.gone_at = business.onset
        business.inject(Reason.NO_WORKER, task.first, blocks_element=True)
    return task
