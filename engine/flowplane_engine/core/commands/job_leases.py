"""Leases, which keep a worker from reporting on a job that has been activated again since."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.records.events import JobLeased
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.state.formats import OUTAGES_FORMAT, require_format
from flowplane_engine.core.tables.instances import Job

if TYPE_CHECKING:
    from collections.abc import Iterable

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.state.state import State

# For a person who acts in a worker's place. A lease prevents races, and is no permission.
ANY_LEASE: Final = "*"


def check_lease_support(max_format: int) -> None:
    """Refuse a poll for leases while a node would ignore them. Raises `CommandRejected`."""
    if max_format < OUTAGES_FORMAT:
        reason = "Job leases need release 1.9.0 on all nodes. Try again after the upgrade."
        raise CommandRejected(RejectionCode.INVALID_STATE, reason)


def lease_jobs(tokens: Tokens, jobs: Iterable[Job], seed: str) -> None:
    """Give each job a token of its own. The seed is random, and the poll has passed `check_lease_support`."""
    for job in jobs:
        require_format(tokens, OUTAGES_FORMAT, OUTAGES_FORMAT)
        tokens.emit(JobLeased(job.key, f"{seed}-{job.key:x}"))


def check_lease(state: State, key: int, token: str) -> None:
    """Raise `CommandRejected` unless the token is that of the job's last activation, which may have had none."""
    job = state.find_wait(key)
    if not isinstance(job, Job) or token in (job.lease, ANY_LEASE):
        return
    if token:
        reason = f"This lease of job {key} has ended: the job has been activated again."
    else:
        reason = f"Job {key} is leased. Send its jobLeaseToken, by REST."
    raise CommandRejected(RejectionCode.INVALID_STATE, reason)
