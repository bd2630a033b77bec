"""What the engine tells an AI agent in its job, and which of these jobs it must not replace.

Design: docs/design/view-features.md#agents
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.core.tables.instances import Job
from flowplane_engine.core.tasks.task_listeners import decode_headers
from flowplane_engine.languages.bpmn.agent_settings import BUILT_IN_WORKER, RESULT_COUNT_HEADER, RUNNING_HEADER
from flowplane_engine.languages.bpmn.job_kinds import JobKind

if TYPE_CHECKING:
    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.languages.bpmn.graph import AdHoc


def has_flow(instance: ElementInstance) -> bool:
    """Return whether an ad hoc subprocess has a flow that may still give a result."""
    child = instance.first_child
    while child is not None and (child.element is not instance.element.body or child.is_cancelled):
        child = child.next_sibling
    return child is not None


def encode_headers(instance: ElementInstance, settings: AdHoc) -> bytes:
    """Return the headers for the next job of an ad hoc subprocess."""
    assert settings.worker is not None
    if not settings.agent_names:
        return settings.worker.headers
    return msgspec.json.encode(decode_headers(settings.worker.headers) | _describe_progress(instance))


def _describe_progress(instance: ElementInstance) -> dict[str, str]:
    count = 0 if instance.loop is None else len(instance.loop.results)
    return {RESULT_COUNT_HEADER: str(count), RUNNING_HEADER: "true" if has_flow(instance) else "false"}


def find_job(instance: ElementInstance) -> Job | None:
    """Return the job of an ad hoc subprocess."""
    jobs = (wait for wait in instance.waits if isinstance(wait, Job) and wait.kind is JobKind.AD_HOC_SUB_PROCESS)
    return next(jobs, None)


def is_begun_by_agent(job: Job) -> bool:
    """Return whether the built-in agent has taken a job, even if its attempt has failed since."""
    settings = job.owner.element.ad_hoc
    if job.worker != BUILT_IN_WORKER or settings is None or not settings.agent_names:
        return False
    return decode_headers(job.headers).get(RESULT_COUNT_HEADER, "").isdecimal()


def is_outdated(job: Job) -> bool:
    """Return whether results have come, or the last tool has gone, since an agent's job was created."""
    return not _describe_progress(job.owner).items() <= decode_headers(job.headers).items()


def list_unread_results(job: Job) -> list[bytes]:
    """Return the results that have come since the job of a built-in agent was created."""
    progress = job.owner.loop
    return [] if progress is None else progress.results[int(decode_headers(job.headers)[RESULT_COUNT_HEADER]) :]
