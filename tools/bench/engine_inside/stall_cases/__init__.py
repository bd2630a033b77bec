"""Generated cases with known truth, on which a finder of silent stalls is judged.

Each case is a simulated business that drives a real engine. Its truth is the fault that the simulation injected. Each
kind of business makes two families, a healthy and a faulty one. The volume, the durations, the time zone, the structure
around the element (subprocess, call activity, parallel branch, boundary events, multi-instance) and further healthy
processes are random.

| Healthy family     | What happens                            | Faulty family         | The fault                   |
|--------------------|-----------------------------------------|-----------------------|-----------------------------|
| steady_workers     | Workers stay, maybe after an outage     | workers_gone          | All leave                   |
| restarting_worker  | The only worker is restarting again     | restart_failed        | It stays away               |
| scaled_to_zero     | A worker starts on demand               | scaler_broken         | None starts                 |
| hourly_batch       | A worker runs about hourly              | hourly_batch_missed   | It misses runs              |
| nightly_batch      | A worker runs once a day                | nightly_batch_missed  | It misses runs              |
| weekday_worker     | A worker rests at night and on weekends | weekday_worker_gone   | It misses working days      |
| new_process        | A new process gets its worker           | worker_never_came     | It gets none                |
| renamed_job_type   | A version changes a job type            | old_workers_only      | No worker follows           |
| slow_jobs          | Jobs are slow, with long tails          | worker_hangs          | A connected worker hangs    |
| lost_attempts      | Jobs time out once, then succeed        | poison_jobs           | A few never succeed         |
| retries            | Jobs succeed after back-offs            | endless_retries       | A few retry forever         |
| draining_backlog   | A worker drains a burst                 | frozen_backlog        | It hangs meanwhile          |
| complete_batch     | A batch finishes all jobs               | batch_drops_jobs      | It drops the same few       |
| open_incidents     | Old incidents are open                  | stall_among_incidents | A few other jobs never end  |
| slow_branch        | A join waits for a slow branch          | dead_join             | A rare path misses the join |
| office_closed      | Quick people are out of the office      | team_stopped          | They stop for working days  |
| slow_team          | People take days                        | forgotten_tasks       | They overlook a few tasks   |
| office_partner     | Answers come in office hours            | office_partner_silent | None comes                  |
| new_user_task      | A version adds a user task              | new_task_abandoned    | People soon stop            |
| slow_partner       | Answers are slow                        | missing_answers       | All or a few never come     |
| duplicate_messages | Duplicates expire                       | wrong_key             | All or some keys are wrong  |
| early_messages     | Messages wait for their instance        | wrong_name            | Their name is wrong         |
| optional_answers   | A timer ends unanswered waits           | wrong_key_hidden      | It hides wrong keys         |
| start_messages     | Messages start instances                | start_renamed         | The names differ            |
| long_timers        | Timers run for days                     | long_timer_overdue    | They do not fire            |
| timers_caught_up   | Timers were late once                   | short_timer_overdue   | They do not fire            |
| boundary_timers    | Boundary timers fire often              | boundary_overdue      | They do not fire            |
"""

from __future__ import annotations

from random import Random
from typing import Final

from tools.bench.engine_inside.stall_cases import (
    job_families,
    message_families,
    people_families,
    timer_families,
    worker_families,
)
from tools.bench.engine_inside.stall_cases.case import Case, Reason, Stall, WorkerSpan

__all__ = ["FAMILIES", "Case", "Reason", "Stall", "WorkerSpan", "generate"]

_BUSINESSES: Final = (
    (worker_families.steady_workers, "steady_workers", "workers_gone"),
    (worker_families.restarting_worker, "restarting_worker", "restart_failed"),
    (worker_families.scaled_to_zero, "scaled_to_zero", "scaler_broken"),
    (worker_families.hourly_batch, "hourly_batch", "hourly_batch_missed"),
    (worker_families.nightly_batch, "nightly_batch", "nightly_batch_missed"),
    (worker_families.weekday_worker, "weekday_worker", "weekday_worker_gone"),
    (worker_families.new_job_type, "new_process", "worker_never_came"),
    (worker_families.renamed_job_type, "renamed_job_type", "old_workers_only"),
    (job_families.slow_jobs, "slow_jobs", "worker_hangs"),
    (job_families.lost_jobs, "lost_attempts", "poison_jobs"),
    (job_families.retried_jobs, "retries", "endless_retries"),
    (job_families.backlog, "draining_backlog", "frozen_backlog"),
    (job_families.batch_with_dropped_jobs, "complete_batch", "batch_drops_jobs"),
    (job_families.open_incidents, "open_incidents", "stall_among_incidents"),
    (job_families.parallel_branches, "slow_branch", "dead_join"),
    (people_families.quick_team, "office_closed", "team_stopped"),
    (people_families.slow_team, "slow_team", "forgotten_tasks"),
    (people_families.office_partner, "office_partner", "office_partner_silent"),
    (people_families.new_user_task, "new_user_task", "new_task_abandoned"),
    (message_families.slow_partner, "slow_partner", "missing_answers"),
    (message_families.repeated_messages, "duplicate_messages", "wrong_key"),
    (message_families.early_messages, "early_messages", "wrong_name"),
    (message_families.answers_with_deadline, "optional_answers", "wrong_key_hidden"),
    (message_families.start_messages, "start_messages", "start_renamed"),
    (timer_families.long_timers, "long_timers", "long_timer_overdue"),
    (timer_families.short_timers, "timers_caught_up", "short_timer_overdue"),
    (timer_families.boundary_timers, "boundary_timers", "boundary_overdue"),
)
FAMILIES: Final = tuple(name for _, healthy, faulty in _BUSINESSES for name in (healthy, faulty))


def generate(seed: int) -> Case:
    """Return the case of a seed. Consecutive seeds cycle through `FAMILIES`, so even ones are healthy."""
    index = seed % len(FAMILIES)
    build = _BUSINESSES[index // 2][0]
    business = build(Random(seed), index % 2 == 1)
    business.add_background()
    return business.simulation.run(FAMILIES[index])
