"""Starts and cancels instances, and retries their failed steps."""

from __future__ import annotations

from http import HTTPStatus
from typing import Annotated, Final, Literal, TypeAlias

import msgspec

from flowplane_engine.node.camunda7.external_tasks import RetriesBody
from flowplane_engine.node.camunda7.request import Body, Camunda7Request, Variables, make_router, read_object, to_stored
from flowplane_engine.node.gateway.camunda7.commands import Start
from flowplane_engine.node.gateway.own_protocol import Lookup
from flowplane_engine.node.gateway.protocol import gateway
from flowplane_engine.node.gateway.statuses import with_statuses
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope

BusinessKey: TypeAlias = Annotated[str, msgspec.Meta(max_length=1000)] | int

_SKIPS: Final = ("skipCustomListeners", "skipSubprocesses")

route = make_router(Scope.WRITE_INSTANCES)


class _Instruction(Body):
    type: Literal["startBeforeActivity"]
    activity_id: str


class _StartBody(Body):
    variables: Variables = {}
    business_key: BusinessKey = ""
    start_instructions: list[msgspec.Raw] = []
    with_variables_in_return: bool = False


@route("POST", "/process-definition/key/{name}/start")
async def _start_latest(request: Camunda7Request) -> bytes:
    return await _start(request, request.names[0], 0)


@route("POST", "/process-definition/{id}/start")
async def _start_version(request: Camunda7Request) -> bytes:
    return await _start(request, "", request.key)


async def _start(request: Camunda7Request, process_id: str, process_key: int) -> bytes:
    body = request.read(_StartBody)
    start_at = tuple(read_object(bytes(content), _Instruction).activity_id for content in body.start_instructions)
    start = Start(process_id, process_key, str(body.business_key), body.with_variables_in_return, start_at)
    return await request.cluster.run(0, start, to_stored(body.variables))


# A cancellation never runs output mappings, which is what `skipIoMappings` asks for.
@route("DELETE", "/process-instance/{id}", parameters=(*_SKIPS, "skipIoMappings", "failIfNotExists"))
async def _cancel(request: Camunda7Request) -> None:
    request.refuse_flags(*_SKIPS)
    must_exist = request.read_flag("failIfNotExists", default=True)
    cancel = with_statuses(request.cluster.handlers["CancelProcessInstance"])
    try:
        await cancel(gateway.CancelProcessInstanceRequest(processInstanceKey=request.key))
    except Refused as error:
        if must_exist or error.status is not HTTPStatus.NOT_FOUND:
            raise


@route("PUT", "/job/{id}/retries")
async def _retry_job(request: Camunda7Request) -> None:
    """A job without retries is an incident, and any other job is a timer."""
    retries = request.read(RetriesBody).retries
    job = await request.cluster.read_view("GET /job/{id}", request.names[0])
    if job["retries"]:
        raise Refused(f"The job {request.key} is a timer that has not failed, so it has no retries to set.")
    if retries:
        await request.call("ResolveIncident", gateway.ResolveIncidentRequest(incidentKey=request.key))


@route("POST", "/job/{id}/execute")
async def _execute_job(request: Camunda7Request) -> None:
    job = await request.cluster.read_view("GET /job/{id}", request.names[0])
    if not job["retries"]:
        raise Refused(f"The job {request.key} has failed. Set its retries to run it again.")
    await request.call("FireTimer", Lookup(request.key))
