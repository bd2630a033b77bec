"""Deletes deployments and process definitions, if asked to with their instances and history."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.languages.bpmn.graph import ResourceKind
from flowplane_engine.node.camunda7.deployed_files import read_deployment
from flowplane_engine.node.camunda7.request import Camunda7Request, make_router
from flowplane_engine.node.gateway.calls.definitions import get_process_xml
from flowplane_engine.node.gateway.calls.deletions import delete_deployment, delete_resource
from flowplane_engine.node.gateway.calls.instances import cancel_instance
from flowplane_engine.node.gateway.grpc_messages.deployments import ResourceDeletion
from flowplane_engine.node.gateway.grpc_messages.instances import InstanceCancellation
from flowplane_engine.node.gateway.own_protocol import DeploymentRemoval, Lookup
from flowplane_engine.node.gateway.statuses import NODE_ERRORS
from flowplane_engine.node.rest.problems import describe_error
from flowplane_engine.protocol.camunda7.names import ROOTS_PATH
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.protocol.requests import Scope, require_any
from flowplane_engine.protocol.routes.declaration import FIRST_APPLICATIONS
from flowplane_engine.protocol.searches.pages import MAX_ROWS

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from flowplane_engine.node.gateway.declaration import Command

# A cancellation runs no listeners or mappings of Camunda 7, so there are none to skip.
_PARAMETERS: Final = ("cascade", "skipCustomListeners", "skipIoMappings")

route = make_router(Scope.DELETE_MODELS)


@route("DELETE", "/deployment/{id}", parameters=_PARAMETERS, audit_name="delete_resource", since=FIRST_APPLICATIONS)
async def _delete_deployment(request: Camunda7Request) -> None:
    versions = (await read_deployment(request.cluster, request.key)).exclusive

    async def delete() -> list[int]:
        removal = DeploymentRemoval(request.key, list(versions))
        deleted: DeploymentRemoval = await request.call(delete_deployment, removal)
        return [key for key in deleted.versions if versions[key] is not ResourceKind.FORM]

    await _delete(request, list(versions), delete)


@route("DELETE", "/process-definition/{id}", parameters=_PARAMETERS, audit_name="delete_resource")
async def _delete_definition(request: Camunda7Request) -> None:
    # The deletion would also take the key of a form or of a DMN file.
    await request.call(get_process_xml, Lookup(request.key))

    async def delete() -> list[int]:
        await request.call(delete_resource, ResourceDeletion(request.key))
        return [request.key]

    await _delete(request, [request.key], delete)


async def _delete(request: Camunda7Request, versions: list[int], delete: Callable[[], Awaitable[list[int]]]) -> None:
    """`delete` returns those of the deleted versions that can have a history."""
    if not request.read_flag("cascade"):
        await delete()
        return
    for scope in (Scope.WRITE_INSTANCES, Scope.ERASE):
        require_any(request.scopes, (scope,))
    roots = await _list_roots(request, versions)
    progress = "Some instances may have been cancelled. Repeat the request."
    try:
        for root in roots:
            await _remove(request, cancel_instance, InstanceCancellation(root))
        deleted = await delete()
        while deleted:
            way_out = f"POST /v2/resources/KEY/deletion with deleteHistory, for {', '.join(map(str, deleted))}"
            progress = f"The models are deleted, but not all of their history. Send {way_out}."
            deletion = ResourceDeletion(deleted.pop(), deletes_history=True)
            await _remove(request, delete_resource, deletion)
    except (Refused, *NODE_ERRORS) as error:
        refusal = describe_error(error, "cascade")
        status = refusal.rpc_status or refusal.status
        raise Refused(f"{refusal.detail} {progress}", status, is_partly_done=True) from None


async def _list_roots(request: Camunda7Request, versions: list[int]) -> list[int]:
    request.cluster.check_release()
    roots = dict(await request.cluster.read_view(f"POST {ROOTS_PATH}", body={"versions": versions}))
    if len(roots) > MAX_ROWS:
        reason = f"More than {MAX_ROWS:,} instances are running. Cancel them with a batch operation first."
        raise Refused(f"{reason} Nothing was changed.", RpcStatus.FAILED_PRECONDITION)
    for root, version in roots.items():
        if version not in versions:
            reason = f"The instance {root} of another process has called one of these. Cancel it first."
            raise Refused(f"{reason} Nothing was changed.", RpcStatus.FAILED_PRECONDITION)
    return list(roots)


async def _remove(request: Camunda7Request, command: Command[Any, Any], message: object) -> None:
    """An instance may have ended by itself, and a version may have no history."""
    try:
        await request.call(command, message)
    except Refused as error:
        if error.status is not HTTPStatus.NOT_FOUND:
            raise
