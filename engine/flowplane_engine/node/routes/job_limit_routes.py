"""The routes of job limits. A job type may contain any character, so it is in the body and not in the path."""

from typing import Annotated, Final, TypeAlias, TypedDict

import msgspec
from msgspec import UNSET, UnsetType

from flowplane_engine.core.flow.job_limits import check_limit_support
from flowplane_engine.core.records.requests import NO_JOBS, JobAmount
from flowplane_engine.core.tables.job_shares import MINUTE_MS, SECOND_MS
from flowplane_engine.languages.bpmn.reading.activities import NATIVE_USER_TASK_TYPE
from flowplane_engine.node.gateway.calls import controls
from flowplane_engine.node.gateway.own_protocol import Done, NewJobLimit
from flowplane_engine.node.routes.node_requests import GatewayRequest
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.routes.declaration import Process, Router, Since, Spread
from flowplane_engine.protocol.types import Input, about

_Count: TypeAlias = Annotated[int, msgspec.Meta(ge=1, le=1_000_000), about(nullable=True)] | UnsetType | None
_NUMBERS: Final = ("concurrent", "per_period", "period_ms")

route = Router[GatewayRequest](Since("1.8.0", "has no job limits"), process=Process.NODE, spread=Spread.OWN_CELL)


class LimitedType(Input, kw_only=True):
    """A job type, as the models write it."""

    type: Annotated[
        str, msgspec.Meta(min_length=1, max_length=255), about("The job type, as the models write it.", exact=True)
    ]


class JobLimitInput(LimitedType, kw_only=True):
    """The whole limit of a job type. It takes only one of the two rates. `is_paused` alone keeps the numbers."""

    concurrent_jobs: Annotated[_Count, about("How many jobs all workers together may have at once.")] = UNSET
    jobs_per_second: Annotated[_Count, about("How many jobs all workers together may get within any second.")] = UNSET
    jobs_per_minute: Annotated[_Count, about("The same within any minute.", since="1.9.0")] = UNSET
    is_paused: Annotated[
        bool | None, about("If true, workers get no jobs. By default it stays as it is.", since="1.9.0")
    ] = None


class JobLimit(TypedDict):
    """The limit of a job type. Null means that this number is not limited."""

    type: Annotated[str, about("The job type, as the models write it.")]
    concurrent_jobs: Annotated[int | None, about("How many of these jobs all workers together may hold at once.")]
    jobs_per_second: Annotated[int | None, about("How many of these jobs all workers together get in a second.")]
    jobs_per_minute: Annotated[
        int | None, about("How many of these jobs all workers together get in a minute.", since="1.9.0")
    ]
    is_paused: Annotated[bool, about("If true, workers get no jobs of this type.", since="1.9.0")]


class JobLimits(TypedDict):
    """All job limits."""

    items: Annotated[list[JobLimit], about("One entry for each job type that has a limit.")]


@route("GET", "job-limits")
async def list_job_limits(request: GatewayRequest) -> JobLimits:
    """List job limits."""
    limits = (await request.commands.run(controls.list_job_limits, Done())).limits
    return {"items": [_describe(job_type, limits[job_type]) for job_type in sorted(limits)]}


@route("POST", "job-limits")
async def set_job_limit(request: GatewayRequest, body: JobLimitInput) -> JobLimit:
    """Set or replace a job type's limit.

    It holds for all workers of the cluster. They keep the jobs that they have already.
    """
    if body.jobs_per_second and body.jobs_per_minute:
        raise Refused("A limit takes a number of jobs a second or a minute, but not both.")
    rate = body.jobs_per_minute or body.jobs_per_second or 0
    period_ms = MINUTE_MS if body.jobs_per_minute else SECOND_MS
    limit = JobAmount(body.concurrent_jobs or 0, rate, period_ms, bool(body.is_paused))
    # The partition fills these in, so that a simultaneous change of them is not lost.
    unchanged: tuple[str, ...] = ()
    if body.is_paused is None:
        unchanged = ("is_paused",)
    elif body.concurrent_jobs is body.jobs_per_second is body.jobs_per_minute is UNSET:
        unchanged = _NUMBERS
    # The first partition's leader may be the node that runs an earlier release.
    needed = JobAmount(is_paused=True) if unchanged == _NUMBERS else limit
    check_limit_support(request.node.first_replica.state, needed, request.node.find_common_format())
    if needed == NO_JOBS and not (await _read_limit(request, body.type)).is_paused:
        raise Refused("A limit needs a number of concurrent jobs, a number of jobs a second or a minute, or a pause.")
    if body.type == NATIVE_USER_TASK_TYPE:
        raise Refused("User tasks cannot have a limit, because no worker activates them.")
    await request.commands.run(controls.set_job_limit, NewJobLimit(body.type, limit, unchanged))
    return _describe(body.type, await _read_limit(request, body.type))


@route("POST", "job-limits/deletion")
async def delete_job_limit(request: GatewayRequest, body: LimitedType) -> JobLimit:
    """Remove a job type's limit.

    Workers can take all waiting jobs at once.
    """
    await request.commands.run(controls.set_job_limit, NewJobLimit(body.type, NO_JOBS))
    return _describe(body.type, NO_JOBS)


async def _read_limit(request: GatewayRequest, job_type: str) -> JobAmount:
    limits: dict[str, JobAmount] = (await request.commands.run(controls.list_job_limits, Done())).limits
    return limits.get(job_type, NO_JOBS)


def _describe(job_type: str, limit: JobAmount) -> JobLimit:
    rates = {limit.period_ms: limit.per_period or None}
    return {
        "type": job_type,
        "concurrent_jobs": limit.concurrent or None,
        "jobs_per_second": rates.get(SECOND_MS),
        "jobs_per_minute": rates.get(MINUTE_MS),
        "is_paused": limit.is_paused,
    }
