"""The routes of workers."""

from __future__ import annotations

from contextlib import aclosing
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.node.gateway.arguments import DEFAULT_TENANT, check_business_id, invalid_argument
from flowplane_engine.node.gateway.calls.jobs import (
    complete_job,
    fail_job,
    throw_error,
    update_job_retries,
    update_job_timeout,
)
from flowplane_engine.node.gateway.grpc_messages.activations import ActivatedJob, JobPoll, ListenedTask
from flowplane_engine.node.gateway.grpc_messages.jobs import (
    JobCompletion,
    JobError,
    JobFailure,
    JobRetriesUpdate,
    JobTimeoutUpdate,
    ReportedResult,
)
from flowplane_engine.node.rest.bodies import EMPTY, Body, BodyWithVariables, Int32, Int64, Part
from flowplane_engine.node.rest.request import make_router
from flowplane_engine.protocol.business_ids import write_business_id
from flowplane_engine.protocol.requests import WORKER_SCOPES
from flowplane_engine.protocol.routes.declaration import FIRST_REST, Spread
from flowplane_engine.support.replies import Reply
from flowplane_engine.support.reply_chains import follow

if TYPE_CHECKING:
    from flowplane_engine.node.rest.request import RestRequest

_PLAIN_KIND: Final = {"kind": "BPMN_ELEMENT", "listenerEventType": "UNSPECIFIED", "userTask": None}
# Clients require these members, which describe what this engine does not have.
_CONSTANT_MEMBERS: Final = {
    "tenantId": DEFAULT_TENANT,
    "physicalTenantId": "default",
}

route = make_router(FIRST_REST, scopes=WORKER_SCOPES, spread=Spread.OWN_CELL)


class _PollBody(Body):
    type: str
    timeout: Int64
    max_jobs_to_activate: Int32
    worker: str = ""
    fetch_variable: tuple[str, ...] = ()
    request_timeout: Int64 = 0
    tenant_ids: tuple[str, ...] = ()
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
    business_id: str | None = None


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
    poll = JobPoll(
        type=body.type,
        worker=body.worker or "unnamed",
        timeout_ms=body.timeout,
        variable_names=body.fetch_variable,
        tenant_ids=body.tenant_ids,
        limit=body.max_jobs_to_activate,
        wait_ms=body.request_timeout,
        with_lease=body.with_lease,
    )
    async with aclosing(request.commands.activate_jobs(poll)) as responses:
        return {"jobs": [_describe(job) async for response in responses for job in response.jobs]}


def _describe(job: ActivatedJob) -> dict[str, Any]:
    described: dict[str, Any] = {
        "jobKey": str(job.key),
        "type": job.type,
        "processInstanceKey": str(job.instance_key),
        "rootProcessInstanceKey": str(job.root_key or job.instance_key),
        "tags": job.tags,
        "businessId": write_business_id(job.business_id),
        "processDefinitionId": job.process_id,
        "processDefinitionVersion": job.process_version,
        "processDefinitionKey": str(job.process_key),
        "elementId": job.element_id,
        "elementInstanceKey": str(job.element_instance_key),
        "customHeaders": msgspec.Raw(job.headers),
        "worker": job.worker,
        "retries": job.retries,
        "priority": job.priority,
        "jobLeaseToken": job.lease or None,
        "deadline": job.deadline,
        "variables": msgspec.Raw(job.variables),
        **_PLAIN_KIND,
        **_CONSTANT_MEMBERS,
    }
    if job.kind:
        described["kind"] = job.kind.name
        described["listenerEventType"] = job.listener_event.name
    if job.user_task is not None:
        described["userTask"] = _describe_task(job.user_task)
    return described


def _describe_task(task: ListenedTask) -> dict[str, Any]:
    described: dict[str, Any] = msgspec.to_builtins(task)
    described["userTaskKey"] = str(task.user_task_key)
    if task.form_key is not None:
        described["formKey"] = str(task.form_key)
    return described


@route("POST", "/jobs/{key}/completion")
def _complete(request: RestRequest) -> Reply[None]:
    body = request.read(_JobResultBody)
    completion = JobCompletion(request.key, body.text, body.job_lease_token)
    if body.business_id is not None:
        completion.business_id = check_business_id(body.business_id)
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
def _change(request: RestRequest) -> Reply[None]:
    body = request.read(_JobChangeBody)
    changes = body.changeset
    if changes.retries is None and changes.timeout is None:
        raise invalid_argument("The changeset needs retries or a timeout.")
    # These are two commands, so nothing must be left that refuses only the second.
    if changes.retries is not None and changes.retries < 1:
        raise invalid_argument(f"Retries must be above 0, not {changes.retries}.")
    if changes.timeout is None:
        return _update_retries(request, body)
    timeout = JobTimeoutUpdate(request.key, changes.timeout, body.job_lease_token)
    return follow(request.call(update_job_timeout, timeout), lambda _: _update_retries(request, body))


def _update_retries(request: RestRequest, body: _JobChangeBody) -> Reply[None]:
    if body.changeset.retries is None:
        return Reply(None, None)
    retries = JobRetriesUpdate(request.key, body.changeset.retries, body.job_lease_token)
    return request.call_for_no_content(update_job_retries, retries)
