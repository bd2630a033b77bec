"""The routes of workers."""

from __future__ import annotations

from contextlib import aclosing
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.node.gateway.arguments import DEFAULT_TENANT, invalid_argument
from flowplane_engine.node.gateway.calls.jobs import (
    complete_job,
    fail_job,
    throw_error,
    update_job_retries,
    update_job_timeout,
)
from flowplane_engine.node.gateway.grpc_messages import (
    JobCompletion,
    JobError,
    JobFailure,
    JobRetriesUpdate,
    JobTimeoutUpdate,
    ReportedResult,
)
from flowplane_engine.node.gateway.job_fields import describe_kind
from flowplane_engine.node.gateway.labels import read_labels
from flowplane_engine.node.gateway.protocol import gateway
from flowplane_engine.node.rest.bodies import EMPTY, Body, BodyWithVariables, Int32, Int64, Part
from flowplane_engine.node.rest.request import make_router
from flowplane_engine.protocol.business_ids import write_business_id
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_REST, Spread

if TYPE_CHECKING:
    from flowplane_engine.node.rest.request import RestRequest
    from flowplane_engine.support.replies import Reply

# Clients require these members, which describe what this engine does not have.
_CONSTANT_MEMBERS: Final = {
    "tenantId": DEFAULT_TENANT,
    "physicalTenantId": "default",
}

route = make_router(FIRST_REST, scopes=(Scope.WORK_JOBS,), spread=Spread.OWN_CELL)


class _PollBody(Body):
    type: str
    timeout: Int64
    max_jobs_to_activate: Int32
    worker: str = ""
    fetch_variable: list[str] = []
    request_timeout: Int64 = 0
    tenant_ids: list[str] = []
    tenant_filter: str = ""
    with_lease: bool = False


# Unknown members of a result are ignored, as they always were.
class _Corrections(Part, forbid_unknown_fields=False):
    assignee: str | None = None
    due_date: str | None = None
    follow_up_date: str | None = None
    candidate_users: list[str] | None = None
    candidate_groups: list[str] | None = None
    priority: Int32 | None = None


class _ChosenElement(Part, forbid_unknown_fields=False):
    element_id: str = ""
    variables: msgspec.Raw = EMPTY


class _Result(Part, forbid_unknown_fields=False):
    denied: bool | None = None
    denied_reason: str | None = None
    corrections: _Corrections | None = None
    activate_elements: list[_ChosenElement] | None = None
    is_completion_condition_fulfilled: bool | None = None
    is_cancel_remaining_instances: bool | None = None

    def to_reported(self) -> ReportedResult:
        elements = self.activate_elements or ()
        return ReportedResult(
            is_denied=bool(self.denied),
            denied_reason=self.denied_reason or "",
            corrections=msgspec.to_builtins(self.corrections) or {},
            elements=[(element.element_id, bytes(element.variables).decode()) for element in elements],
            is_fulfilled=bool(self.is_completion_condition_fulfilled),
            cancels_remaining=bool(self.is_cancel_remaining_instances),
        )


class _ReportBody(BodyWithVariables, kw_only=True):
    job_lease_token: str = ""


class _JobResultBody(_ReportBody):
    result: msgspec.Raw = EMPTY


class _FailureBody(_ReportBody):
    retries: Int32 = 0
    error_message: str = ""
    retry_back_off: Int64 = 0


class _ErrorBody(_ReportBody):
    error_code: str
    error_message: str = ""


class _JobChanges(Part):
    retries: Int32 | None = None
    timeout: Int64 | None = None
    priority: None = None


class _JobChangeBody(Body):
    changeset: _JobChanges
    job_lease_token: str = ""


@route("POST", "/jobs/activation")
async def _activate(request: RestRequest) -> dict[str, Any]:
    body = request.read(_PollBody)
    poll = gateway.ActivateJobsRequest(
        type=body.type,
        worker=body.worker or "unnamed",
        timeout=body.timeout,
        maxJobsToActivate=body.max_jobs_to_activate,
        fetchVariable=body.fetch_variable,
        requestTimeout=body.request_timeout,
        tenantIds=body.tenant_ids,
        withLease=body.with_lease,
    )
    async with aclosing(request.commands.activate_jobs(poll)) as responses:
        return {"jobs": [_describe(job) async for response in responses for job in response.jobs]}


def _describe(job: gateway.ActivatedJob) -> dict[str, Any]:
    tags, business_id = read_labels(job)
    return {
        "jobKey": str(job.key),
        "type": job.type,
        "processInstanceKey": str(job.processInstanceKey),
        "rootProcessInstanceKey": job.rootProcessInstanceKey or str(job.processInstanceKey),
        "tags": tags,
        "businessId": write_business_id(business_id),
        "processDefinitionId": job.bpmnProcessId,
        "processDefinitionVersion": job.processDefinitionVersion,
        "processDefinitionKey": str(job.processDefinitionKey),
        "elementId": job.elementId,
        "elementInstanceKey": str(job.elementInstanceKey),
        "customHeaders": msgspec.Raw(job.customHeaders),
        "worker": job.worker,
        "retries": job.retries,
        "priority": job.jobPriority,
        "jobLeaseToken": job.jobLeaseToken or None,
        "deadline": job.deadline,
        "variables": msgspec.Raw(job.variables),
        **describe_kind(job),
        **_CONSTANT_MEMBERS,
    }


@route("POST", "/jobs/{key}/completion")
def _complete(request: RestRequest) -> Reply[None]:
    body = request.read(_JobResultBody)
    completion = JobCompletion(request.key, body.text, body.job_lease_token)
    if body.result != EMPTY:
        try:
            completion.result = msgspec.json.decode(body.result, type=_Result, strict=False).to_reported()
        except msgspec.DecodeError as error:
            completion.result = ReportedResult(problem=f"The job's result is not valid: {error}.")
    return request.call_for_no_content(complete_job, completion)


@route("POST", "/jobs/{key}/failure")
def _fail(request: RestRequest) -> Reply[None]:
    body = request.read(_FailureBody)
    failure = JobFailure(
        request.key, body.retries, body.error_message, body.retry_back_off, body.text, body.job_lease_token
    )
    return request.call_for_no_content(fail_job, failure)


@route("POST", "/jobs/{key}/error")
def _throw_error(request: RestRequest) -> Reply[None]:
    body = request.read(_ErrorBody)
    error = JobError(request.key, body.error_code, body.error_message, body.text, body.job_lease_token)
    return request.call_for_no_content(throw_error, error)


@route("PATCH", "/jobs/{key}")
async def _change(request: RestRequest) -> None:
    body = request.read(_JobChangeBody)
    changes = body.changeset
    if changes.retries is None and changes.timeout is None:
        raise invalid_argument("The changeset needs retries or a timeout.")
    # These are two commands, so nothing must be left that refuses only the second.
    if changes.retries is not None and changes.retries < 1:
        raise invalid_argument(f"Retries must be above 0, not {changes.retries}.")
    if changes.timeout is not None:
        await request.call(update_job_timeout, JobTimeoutUpdate(request.key, changes.timeout, body.job_lease_token))
    if changes.retries is not None:
        await request.call(update_job_retries, JobRetriesUpdate(request.key, changes.retries, body.job_lease_token))
