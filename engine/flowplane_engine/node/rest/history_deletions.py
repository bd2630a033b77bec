"""Deletes a resource together with its history, which the view has."""

from __future__ import annotations

from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.node.gateway.calls.deletions import delete_resource
from flowplane_engine.node.gateway.grpc_messages.deployments import DeletedResource, ResourceDeletion
from flowplane_engine.node.rest.request import read_view_response
from flowplane_engine.protocol.messages import REST_TARGET, ClientRequest
from flowplane_engine.protocol.refusals import Refused, RpcStatus

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from flowplane_engine.node.gateway.commands import Commands
    from flowplane_engine.node.rest.request import AskView

_ROUTE: Final = "POST /resources/{key}/deletion"
_HALF_DONE: Final = "The resource is deleted. Repeat this request to delete its history: "


def serve_history_deletions(commands: Commands, view: AskView) -> Commands:
    """Return commands that follow `deleteHistory`."""
    return commands.wrap({delete_resource: partial(_delete, view)})


def _delete(view: AskView, delete: Callable[[Any], Any], request: ResourceDeletion) -> Awaitable[DeletedResource]:
    if request.deletes_history:
        return _delete_with_history(view, delete, max(request.key, 0))
    reply: Awaitable[DeletedResource] = delete(request)
    return reply


async def _delete_with_history(view: AskView, delete: Callable[[Any], Any], key: int) -> DeletedResource:
    """Ask the view first, so that its refusal changes nothing, and a repeat finishes what a crash has interrupted."""
    if (batch := await _start_batch(view, key)) is None:
        await delete(ResourceDeletion(key))
        batch = await _start_batch(view, key, is_deleted=True)
    return DeletedResource(key, batch)


async def _start_batch(view: AskView, key: int, *, is_deleted: bool = False) -> dict[str, str] | None:
    call = ClientRequest("POST", f"{REST_TARGET}{key}?", b"", None, rest_route=_ROUTE)
    try:
        response = await read_view_response(await view(call))
    except Refused as error:
        status = RpcStatus.FAILED_PRECONDITION
        if error.status == HTTPStatus.SERVICE_UNAVAILABLE:
            status = RpcStatus.UNAVAILABLE
        if is_deleted:
            raise Refused(_HALF_DONE + error.detail, status, is_partly_done=True) from None
        raise Refused(error.detail, status) from None
    if response.status != HTTPStatus.OK:
        return None
    return msgspec.json.decode(response.body, type=dict[str, str])
