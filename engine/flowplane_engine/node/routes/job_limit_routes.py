"""The routes of job limits. A job type may contain any character, so it is in the body and not in the path."""

from typing import Annotated, TypeAlias, TypedDict

import msgspec

from flowplane_engine.core.records.requests import NO_JOBS, JobAmount
from flowplane_engine.languages.bpmn.reading.activities import NATIVE_USER_TASK_TYPE
from flowplane_engine.node.gateway.own_protocol import Done, NewJobLimit
from flowplane_engine.node.routes.node_requests import GatewayRequest
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.routes.declaration import Process, Router, Since, Spread
from flowplane_engine.protocol.types import Input, about

_Count: TypeAlias = Annotated[int, msgspec.Meta(ge=1, le=1_000_000), about(nullable=True)] | None

route = Router[GatewayRequest](Since("1.8.0", "has no job limits"), process=Process.NODE, spread=Spread.OWN_CELL)


class LimitedType(Input, kw_only=True):
    """A job type, as the models write it."""

    type: Annotated[str, msgspec.Meta(min_length=1, max_length=255), about(exact=True)]


class JobLimitInput(LimitedType, kw_only=True):
    """The whole limit of a job type. It needs at least one of the two numbers."""

    concurrent_jobs: Annotated[_Count, about("How many jobs all workers together may have at once.")] = None
    jobs_per_second: Annotated[_Count, about("How many jobs all workers together may get within any second.")] = None


class JobLimit(TypedDict):
    """The limit of a job type. Null means that this number is not limited."""

    type: str
    concurrent_jobs: int | None
    jobs_per_second: int | None


class JobLimits(TypedDict):
    """All job limits."""

    items: list[JobLimit]


@route("GET", "job-limits")
async def list_job_limits(request: GatewayRequest) -> JobLimits:
    """List job limits."""
    limits = (await request.handlers["ListJobLimits"](Done())).limits
    return {"items": [_describe(job_type, limits[job_type]) for job_type in sorted(limits)]}


@route("POST", "job-limits")
async def set_job_limit(request: GatewayRequest, body: JobLimitInput) -> JobLimit:
    """Set or replace a job type's limit.

    It holds for all workers of the cluster. They keep the jobs that they have already.
    """
    limit = JobAmount(body.concurrent_jobs or 0, body.jobs_per_second or 0)
    if limit == NO_JOBS:
        raise Refused("A limit needs a number of concurrent jobs, a number of jobs a second, or both.")
    if body.type == NATIVE_USER_TASK_TYPE:
        raise Refused("User tasks cannot have a limit, because no worker activates them.")
    await request.handlers["SetJobLimit"](NewJobLimit(body.type, limit))
    return _describe(body.type, limit)


@route("POST", "job-limits/deletion")
async def delete_job_limit(request: GatewayRequest, body: LimitedType) -> JobLimit:
    """Remove a job type's limit.

    Workers can take all waiting jobs at once.
    """
    await request.handlers["SetJobLimit"](NewJobLimit(body.type, NO_JOBS))
    return _describe(body.type, NO_JOBS)


def _describe(job_type: str, limit: JobAmount) -> JobLimit:
    return {"type": job_type, "concurrent_jobs": limit.concurrent or None, "jobs_per_second": limit.per_period or None}
