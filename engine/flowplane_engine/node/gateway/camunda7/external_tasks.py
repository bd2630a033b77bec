"""Locks external tasks through the partition's dispatcher, so that all of its limits apply, and reports on them."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.core.commands.external_tasks import ExternalAction, ExternalWork, find_external_task
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.tables.camunda7_ids import name_definition, name_execution, name_task
from flowplane_engine.core.variables.types import visible_types
from flowplane_engine.core.variables.values import select
from flowplane_engine.languages.juel.own_classes import are_declared, describe_classes, find_classes
from flowplane_engine.node.gateway.calls.camunda7 import NO_CONTENT, run_camunda7
from flowplane_engine.node.gateway.camunda7.commands import (
    Fetch,
    Lock,
    LockedTask,
    QueueHead,
    ReadErrorDetails,
    ReadQueues,
    Report,
)
from flowplane_engine.node.gateway.camunda7.instances import read_business_key
from flowplane_engine.node.gateway.carried import carried
from flowplane_engine.node.gateway.limited_callers import names_listed_job
from flowplane_engine.node.gateway.own_protocol import Found, FoundValue
from flowplane_engine.node.partitions.waiters import JobRequest
from flowplane_engine.protocol.camunda7.names import write_moment
from flowplane_engine.protocol.camunda7.variables import write_variables

if TYPE_CHECKING:
    from collections.abc import Collection

    from flowplane_engine.core.engine import Engine
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.instances import Job
    from flowplane_engine.node.gateway.calls.camunda7 import Camunda7Call
    from flowplane_engine.node.partitions.partition import Partition
    from flowplane_engine.protocol.types import Json


def make_request(fetch: Fetch, wait_ms: int = 0) -> JobRequest[LockedTask]:
    """Return what a dispatcher needs to serve a worker."""
    describe = partial(_describe, fetch)
    request = JobRequest(fetch.topic, fetch.limit, fetch.lock_ms, fetch.worker, wait_ms, describe, _measure)
    request.keys = fetch.keys
    return request


def _names_listed_topic(_state: State, call: Camunda7Call, job_types: Collection[str]) -> bool:
    return call.command.topic in job_types


def _names_listed_topics(_state: State, call: Camunda7Call, job_types: Collection[str]) -> bool:
    return all(topic in job_types for topic in call.command.topics)


@carried(Fetch, by=run_camunda7, admits_limited=_names_listed_topic)
async def fetch_tasks(partition: Partition, _call: Camunda7Call, command: Fetch) -> Found:
    """Lock the tasks that are ready now."""
    return FoundValue.of(await partition.jobs.poll(make_request(command)))


@carried(ReadQueues, by=run_camunda7, admits_limited=_names_listed_topics)
def read_queues(partition: Partition, _call: Camunda7Call, command: ReadQueues) -> Found:
    """Describe the ready tasks to a node of another cell, which has no replica of this partition."""
    state = partition.engine.state
    return FoundValue.of(list_heads(state, command, partition.read_ms()))


def list_heads(state: State, wanted: ReadQueues, now: int) -> dict[str, QueueHead]:
    """Return the first ready tasks of each topic. Of the tasks on disk, only the highest priority is known."""
    heads = {}
    for topic in wanted.topics:
        if topic in state.ready_jobs:
            available = min(state.count_available(topic, now), wanted.limit)
            queue = state.ready_jobs[topic]
            if queue.paged:
                priorities = [state.find_top_priority(topic)] * (available or 1)
            else:
                priorities = [job.priority for job in queue.list_first(available or 1)]
            heads[topic] = QueueHead(priorities, is_at_limit=not available)
    return heads


@carried(Lock, by=run_camunda7, admits_limited=names_listed_job)
async def lock_task(partition: Partition, call: Camunda7Call, command: Lock) -> Found:
    """Lock a task, or renew the lock that its worker has."""
    async with partition.reading() as state:
        job = find_external_task(state, call.key)
    if job.is_active:
        work = ExternalWork(ExternalAction.EXTEND, command.worker, duration_ms=command.lock_ms)
        await partition.submit(partition.engine.work_on_external_task, call.key, work, is_finishing=True)
        return NO_CONTENT
    fetch = Fetch(job.type, command.worker, command.lock_ms, 1, frozenset(), keys=(call.key,))
    if not await partition.jobs.poll(make_request(fetch)):
        causes = "an incident, the wait after a failure, a suspension, a paused process or a limit of its topic"
        raise CommandRejected(RejectionCode.INVALID_STATE, f"The external task {call.key} is blocked by {causes}.")
    return NO_CONTENT


@carried(Report, by=run_camunda7, admits_limited=names_listed_job)
def report(partition: Partition, call: Camunda7Call, command: Report) -> Found:
    """Complete, fail or otherwise change a task."""
    partition.begin(partition.engine.work_on_external_task, call.key, command.work, is_finishing=True)
    return NO_CONTENT


@carried(ReadErrorDetails, by=run_camunda7, admits_limited=names_listed_job)
def read_error_details(partition: Partition, call: Camunda7Call, _command: ReadErrorDetails) -> Found:
    """Return the details as plain text."""
    state = partition.engine.state
    _, details = find_external_task(state, call.key).failure or ("", "")
    return Found(details.encode())


def _measure(task: LockedTask) -> int:
    return len(task.content)


def _describe(fetch: Fetch, engine: Engine, job: Job) -> LockedTask:
    owner = job.owner
    process = job.process
    instance = job.process_instance
    task: Json = {
        "id": name_task(owner, job.key),
        "topicName": job.type,
        "workerId": fetch.worker,
        "lockExpirationTime": write_moment(job.deadline),
        "createTime": None,
        "activityId": owner.element.id,
        "activityInstanceId": f"{owner.element.id}:{owner.key}",
        "executionId": str(owner.key),
        "processInstanceId": name_execution(instance),
        "processDefinitionId": name_definition(process),
        "processDefinitionKey": process.id,
        "processDefinitionVersionTag": process.version_tag or None,
        "businessKey": read_business_key(instance),
        "priority": job.priority,
        "retries": None,
        "errorMessage": None,
        "errorDetails": None,
        "suspended": False,
        "tenantId": engine.state.controls.tenant_id or None,
        "variables": _describe_variables(fetch, engine, job),
        "extensionProperties": {},
    }
    if job.failure is not None:
        message, details = job.failure
        task |= {"retries": job.retries, "errorMessage": message or None, "errorDetails": details or None}
    if job.type.startswith("script:") and are_declared(
        classes := find_classes(engine.state.cluster_variables.platform)
    ):
        task["javaClasses"] = describe_classes(classes)
    if fetch.has_properties:
        task["extensionProperties"] = msgspec.Raw(engine.job_headers(job))
    return LockedTask(job.key, job.deadline, msgspec.json.encode(task))


def _describe_variables(fetch: Fetch, engine: Engine, job: Job) -> Json:
    if fetch.names is not None and not fetch.names:
        return {}
    if fetch.is_local:
        variables = select(job.owner.variables, fetch.names or ())
    else:
        variables = engine.job_variables(job, fetch.names or ())
    return write_variables(variables, visible_types(job.owner), deserializes=fetch.deserializes)
