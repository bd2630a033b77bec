"""The commands with which workers report on their jobs."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.commands.job_leases import ANY_LEASE
from flowplane_engine.core.flow.job_results import NO_RESULT
from flowplane_engine.core.rejections import CommandRejected
from flowplane_engine.node.gateway.arguments import (
    check_business_id,
    limit_duration,
    read_variables,
)
from flowplane_engine.node.gateway.calls.pending_changes import wait_for_listeners
from flowplane_engine.node.gateway.declaration import Timing, command
from flowplane_engine.node.gateway.grpc_messages.encoding import NoValues
from flowplane_engine.node.gateway.grpc_messages.jobs import (
    JobCompletion,
    JobError,
    JobFailure,
    JobRetriesUpdate,
    JobTimeoutUpdate,
)
from flowplane_engine.node.gateway.job_fields import read_result
from flowplane_engine.node.gateway.limited_callers import names_listed_job
from flowplane_engine.node.gateway.own_protocol import Done, ManualFailure
from flowplane_engine.node.gateway.routing import (
    ByKey,
    OfJobCompletion,
)
from flowplane_engine.node.gateway.work_kinds import classify_job
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.support.replies import Reply

if TYPE_CHECKING:
    from flowplane_engine.core.engine import Engine
    from flowplane_engine.core.flow.job_results import PendingChange
    from flowplane_engine.node.partitions.partition import Partition


@command(
    "CompleteJob",
    JobCompletion,
    NoValues,
    home=OfJobCompletion(),
    scope=Scope.WORK_JOBS,
    admits_limited=names_listed_job,
    kind=classify_job,
    timing=Timing.DURATION,
)
def complete_job(partition: Partition, request: JobCompletion) -> NoValues | Reply[NoValues]:
    """Complete a job with the worker's result."""
    variables = read_variables(request.variables)
    result = NO_RESULT if request.result is None else read_result(request.result)
    business_id = request.business_id and check_business_id(request.business_id)
    engine = partition.engine
    try:
        change = partition.begin(
            engine.complete_job, request.key, variables, result, "", request.lease, business_id, is_finishing=True
        )
    except CommandRejected as rejection:
        _name_command("COMPLETE", rejection)
        raise
    if change is None:
        return NoValues()
    return Reply(_complete_after_listeners(partition, engine, change))


async def _complete_after_listeners(partition: Partition, engine: Engine, change: PendingChange) -> NoValues:
    try:
        await wait_for_listeners(partition, engine, change)
    except CommandRejected as rejection:
        _name_command("COMPLETE", rejection)
        raise
    return NoValues()


@command(
    "FailJob",
    JobFailure,
    NoValues,
    home=ByKey(),
    scope=Scope.WORK_JOBS,
    admits_limited=names_listed_job,
    timing=Timing.DURATION,
)
def fail_job(partition: Partition, request: JobFailure) -> NoValues:
    """Schedule a retry of a job, or raise an incident."""
    try:
        partition.begin(
            partition.engine.fail_job,
            request.key,
            request.retries,
            limit_duration(request.back_off_ms),
            request.error_message,
            read_variables(request.variables),
            lease=request.lease,
            is_finishing=True,
        )
    except CommandRejected as rejection:
        _name_command("FAIL", rejection)
        raise
    return NoValues()


@command("FailAnyJob", ManualFailure, Done, home=ByKey())
def fail_any_job(partition: Partition, request: ManualFailure) -> Done:
    """Fail a job for a person."""
    partition.begin(
        partition.engine.fail_job,
        request.key,
        request.retries,
        message=request.message,
        is_manual=True,
        is_finishing=True,
    )
    return Done()


@command(
    "ThrowError",
    JobError,
    NoValues,
    home=ByKey(),
    scope=Scope.WORK_JOBS,
    admits_limited=names_listed_job,
    timing=Timing.DURATION,
)
def throw_error(partition: Partition, request: JobError) -> NoValues:
    """Let the process handle a business error."""
    partition.begin(
        partition.engine.throw_error,
        request.key,
        request.error_code,
        request.error_message,
        read_variables(request.variables),
        request.lease,
        is_finishing=True,
    )
    return NoValues()


@command(
    "UpdateJobRetries",
    JobRetriesUpdate,
    NoValues,
    home=ByKey(),
    scope=Scope.WORK_JOBS,
    admits_limited=names_listed_job,
)
def update_job_retries(partition: Partition, request: JobRetriesUpdate) -> NoValues:
    """Set a job's remaining retries."""
    partition.begin(
        partition.engine.update_job_retries,
        request.key,
        request.retries,
        request.lease or ANY_LEASE,
        is_finishing=True,
    )
    return NoValues()


@command(
    "UpdateJobTimeout",
    JobTimeoutUpdate,
    NoValues,
    home=ByKey(),
    scope=Scope.WORK_JOBS,
    admits_limited=names_listed_job,
)
def update_job_timeout(partition: Partition, request: JobTimeoutUpdate) -> NoValues:
    """Set how long a worker has its job from now on."""
    timeout_ms = limit_duration(request.timeout_ms)
    partition.begin(
        partition.engine.update_job_timeout, request.key, timeout_ms, request.lease or ANY_LEASE, is_finishing=True
    )
    return NoValues()


def _name_command(name: str, rejection: CommandRejected) -> None:
    """Add the word that the JavaScript SDK needs, with NOT_FOUND and the key, to recognize an ended job."""
    rejection.message = f"{name} is refused. {rejection.message}"
