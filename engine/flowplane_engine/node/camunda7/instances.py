"""Starts, suspends and cancels instances, retries their failed steps, and moves their timers."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial
from http import HTTPStatus
from typing import Annotated, Any, Final, TypeAlias

import msgspec

from flowplane_engine.core.commands.timer_moves import TimerMove
from flowplane_engine.languages.feel import due_time
from flowplane_engine.node.camunda7.external_tasks import RetriesBody
from flowplane_engine.node.camunda7.former_ids import find_keys
from flowplane_engine.node.camunda7.instructions import SkippingBody, start_by_instructions
from flowplane_engine.node.camunda7.request import Body, Camunda7Request, Variables, make_router
from flowplane_engine.node.camunda7.tenants import selects_tenant
from flowplane_engine.node.gateway.calls.events import fire_timer, move_timers
from flowplane_engine.node.gateway.calls.instances import cancel_instance, change_suspension, resolve_incident
from flowplane_engine.node.gateway.camunda7.commands import CancelWithoutListeners, Start
from flowplane_engine.node.gateway.grpc_messages.instances import IncidentResolution, InstanceCancellation
from flowplane_engine.node.gateway.own_protocol import SuspensionChange, TimerChange, TimerFiring
from flowplane_engine.protocol.camunda7.names import UNKNOWN_KEY, read_date
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope, require_any
from flowplane_engine.protocol.routes.declaration import FIRST_APPLICATIONS, FIRST_SUSPENSIONS
from flowplane_engine.protocol.searches.pages import MAX_ROWS
from flowplane_engine.support.replies import Reply

BusinessKey: TypeAlias = Annotated[str, msgspec.Meta(max_length=1000)]

_SKIPS: Final = ("skipCustomListeners", "skipIoMappings", "skipSubprocesses")
_COMMANDS_AT_ONCE: Final = 100

route = make_router(Scope.WRITE_INSTANCES)


class _StartBody(SkippingBody):
    unfollowed = ("caseInstanceId",)

    variables: Variables = {}
    business_key: BusinessKey = ""
    start_instructions: list[msgspec.Raw] = []
    with_variables_in_return: bool = False


class _SuspensionBody(Body):
    suspended: bool = False


class _SelectionBody(_SuspensionBody):
    process_definition_id: str = ""
    process_definition_key: str = ""
    process_definition_tenant_id: str | None = None
    process_definition_without_tenant_id: bool = False
    process_instance_ids: Annotated[list[str], msgspec.Meta(max_length=MAX_ROWS)] = []
    process_instance_query: dict[str, Any] | None = None
    historic_process_instance_query: dict[str, Any] | None = None


class _DueDateBody(Body):
    # Camunda 7 runs a job without a due date at once.
    duedate: str = "1970-01-01T00:00:00Z"


@route("POST", "/process-definition/key/{name}/start")
def _start_latest(request: Camunda7Request) -> Awaitable[bytes]:
    return _start(request, request.names[0], 0)


@route("POST", "/process-definition/{id}/start")
def _start_version(request: Camunda7Request) -> Awaitable[bytes]:
    return _start(request, "", request.key)


def _start(request: Camunda7Request, process_id: str, process_key: int) -> Awaitable[bytes]:
    body = request.read(_StartBody)
    start = Start(process_id, process_key, body.business_key, body.with_variables_in_return)
    if body.start_instructions or body.skip_custom_listeners or body.skip_io_mappings:
        return start_by_instructions(request, start, body.start_instructions, body, body.variables)
    return request.run_with_stored(partial(request.cluster.run, 0, start), body.variables)


@route("POST", "/process-definition/key/{name}/submit-form", since=FIRST_APPLICATIONS)
def _submit_latest(request: Camunda7Request) -> Awaitable[bytes]:
    return _submit_form(request, request.names[0], 0)


@route("POST", "/process-definition/{id}/submit-form", since=FIRST_APPLICATIONS)
def _submit_version(request: Camunda7Request) -> Awaitable[bytes]:
    return _submit_form(request, "", request.key)


def _submit_form(request: Camunda7Request, process_id: str, process_key: int) -> Awaitable[bytes]:
    """As in Camunda 7, a submission follows no start instructions and returns no variables."""
    request.cluster.check_release()
    body = request.read(_StartBody)
    start = Start(process_id, process_key, body.business_key, returns_variables=False, is_from_form=True)
    return request.run_with_stored(partial(request.cluster.run, 0, start), body.variables)


# A cancellation never runs output mappings, which is what `skipIoMappings` asks for.
@route("DELETE", "/process-instance/{id}", parameters=(*_SKIPS, "failIfNotExists"))
def _cancel(request: Camunda7Request) -> Reply[None]:
    request.refuse_flags("skipSubprocesses")
    must_exist = request.read_flag("failIfNotExists", default=True)
    skips_listeners = request.read_flag("skipCustomListeners")
    reply: Reply[object]
    try:
        if skips_listeners:
            request.cluster.check_release()
            reply = request.cluster.run(request.key, CancelWithoutListeners())
        else:
            reply = request.call_for_no_content(cancel_instance, InstanceCancellation(request.key))
    except Refused as error:
        reply = Reply(None, error=error)
    return reply.then(partial(_finish_cancellation, must_exist=must_exist))


def _finish_cancellation(read: Callable[[], object], *, must_exist: bool) -> None:
    try:
        read()
    except Refused as error:
        if must_exist or error.status is not HTTPStatus.NOT_FOUND:
            raise


@route("PUT", "/process-instance/{id}/suspended", since=FIRST_SUSPENSIONS)
def _suspend_one(request: Camunda7Request) -> Reply[None]:
    change = SuspensionChange(request.key, request.read(_SuspensionBody).suspended)
    return request.call_for_no_content(change_suspension, change)


@route("PUT", "/process-instance/suspended", since=FIRST_SUSPENSIONS, audit_name="start_repair")
async def _suspend_many(request: Camunda7Request) -> None:
    """Each instance gets a command of its own. After an error, the same request does the rest."""
    body = request.read(_SelectionBody)
    keys = await _select_instances(request, body)
    change = partial(request.call, change_suspension)
    for start in range(0, len(keys), _COMMANDS_AT_ONCE):
        calls = (change(SuspensionChange(key, body.suspended)) for key in keys[start : start + _COMMANDS_AT_ONCE])
        for result in await asyncio.gather(*calls, return_exceptions=True):
            if isinstance(result, Refused):
                if result.status is not HTTPStatus.NOT_FOUND:
                    detail = f"{result.detail} Other instances may have been changed."
                    raise Refused(detail, result.rpc_status or result.status, is_partly_done=True)
            elif isinstance(result, BaseException):
                raise result


async def _select_instances(request: Camunda7Request, body: _SelectionBody) -> list[int]:
    running = body.process_instance_query
    historic = body.historic_process_instance_query
    has_query = running is not None or historic is not None
    selections = body.process_definition_id, body.process_definition_key, has_query or body.process_instance_ids
    if sum(map(bool, selections)) != 1:
        raise Refused("Give either processDefinitionId, or processDefinitionKey, or processInstanceIds and queries.")
    if has_query or len(body.process_instance_ids) != 1:
        require_any(request.scopes, (Scope.WRITE,))
    if has_query:
        # A query can test variables.
        require_any(request.scopes, (Scope.READ_INSTANCES,))
    elif body.process_definition_id:
        running = {"processDefinitionId": body.process_definition_id}
    elif body.process_definition_key:
        without_tenant = body.process_definition_without_tenant_id
        if not await selects_tenant(request.cluster, body.process_definition_tenant_id, without_tenant=without_tenant):
            return []
        running = {"processDefinitionKey": body.process_definition_key}
    keys = await find_keys(request.cluster, body.process_instance_ids)
    if UNKNOWN_KEY in keys:
        raise Refused("processInstanceIds has an id that is not one of this engine. Nothing was changed.")
    unchanged = {"active" if body.suspended else "suspended": True}
    for path, query in (("/process-instance", running), ("/history/process-instance", historic)):
        if query is None:
            continue
        if (await request.cluster.read_view(f"POST {path}/count", body=query | unchanged))["count"] > MAX_ROWS:
            raise Refused(f"More than {MAX_ROWS:,} instances match. Nothing was changed. Use a batch operation.")
        found = await request.cluster.read_view(f"POST {path}", body=query | unchanged)
        keys += await find_keys(request.cluster, [it["id"] for it in found])
    return list(dict.fromkeys(keys))


@route("PUT", "/job/{id}/duedate", since=FIRST_SUSPENSIONS)
def _move_timer(request: Camunda7Request) -> Reply[None]:
    try:
        due = due_time(read_date(request.read(_DueDateBody).duedate), 0)
    except ValueError as error:
        raise Refused(f"duedate needs {error}.") from None
    return request.call_for_no_content(move_timers, TimerChange(request.key, TimerMove([request.key], due)))


@route("PUT", "/job/{id}/retries")
async def _retry_job(request: Camunda7Request) -> None:
    """A job without retries is an incident, and any other job is a timer."""
    retries = request.read(RetriesBody).retries
    job = await request.cluster.read_view("GET /job/{id}", request.names[0])
    if job["retries"]:
        raise Refused(f"The job {request.key} is a timer that has not failed, so it has no retries to set.")
    if retries:
        await request.call(resolve_incident, IncidentResolution(request.key))


@route("POST", "/job/{id}/execute")
async def _execute_job(request: Camunda7Request) -> None:
    job = await request.cluster.read_view("GET /job/{id}", request.names[0])
    if not job["retries"]:
        raise Refused(f"The job {request.key} has failed. Set its retries to run it again.")
    await request.call(fire_timer, TimerFiring(request.key, is_job=True))
