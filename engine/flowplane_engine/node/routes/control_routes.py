"""The routes below /view/v1 that each node answers itself, because people need them most while the view lags."""

from __future__ import annotations

import re
import zlib
from http import HTTPStatus
from typing import TYPE_CHECKING, Final
from urllib.parse import parse_qs

import msgspec
from msgspec import UNSET

from flowplane_engine.core.limits.memory_limits import MEGABYTE
from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.node.gateway.calls.controls import MAX_SAMPLES
from flowplane_engine.node.gateway.own_protocol import AttachmentRemoval, NewLimits, ProcessPause, Removal, Removed
from flowplane_engine.node.rest.problems import describe_error
from flowplane_engine.node.routes import cluster_variable_routes, job_limit_routes, model_routes, upload_routes
from flowplane_engine.node.routes import control_schemas as schemas
from flowplane_engine.node.routes.cancellation_reports import CancellationReporter
from flowplane_engine.node.routes.node_requests import GatewayRequest
from flowplane_engine.node.server.http import FileResponder, HttpResponse, describe_refusal
from flowplane_engine.protocol.cancellations import CancellationReport
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_ATTACHMENTS, Process, Route, Router, Since, Spread
from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.protocol.routes.table import RouteTable

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.node.gateway.handlers import Handlers
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.rest.request import AskView
    from flowplane_engine.node.server.http import HttpHead, Responder
    from flowplane_engine.node.view_host.resource_use import ResourceMeter

NO_STORE: Final = (("cache-control", "no-store"),)
_CANCELLATION: Final = "processes/{process_id}/cancellation"
_KEYS: Final = "[0-9]{1,18}(-[0-9]{1,18})*"


route = Router[GatewayRequest](
    Since("1.7.0", "has no adjustable limits, and cannot pause a process or delete messages"),
    process=Process.NODE,
    spread=Spread.REFUSED,
)


def list_routes() -> list[Route[GatewayRequest]]:
    """Return the routes of the contract that a node answers itself."""
    return [
        *route.routes,
        *model_routes.route.routes,
        *upload_routes.route.routes,
        *job_limit_routes.route.routes,
        *cluster_variable_routes.route.routes,
    ]


class ControlRoutes:
    """Serves the routes of `list_routes`."""

    def __init__(
        self,
        node: Node,
        resources: ResourceMeter,
        handlers: Handlers,
        runs_connectors: Callable[[], bool],
        view: AskView | None,
    ) -> None:
        self._table = RouteTable(Dialect.VIEW, list_routes())
        self._reporter = CancellationReporter(view)
        self._parts = handlers, node, resources, runs_connectors

    def find(self, head: HttpHead, scopes: frozenset[str] | None) -> Responder | None:
        """Accept a request if its path is one of these. Raises `Refused`."""
        path = Dialect.VIEW.read_path(head.target)
        match = self._table.find("GET" if head.method == "HEAD" else head.method, path)
        if match is None:
            if allowed := self._table.list_methods(path):
                raise Refused(f"This path takes {', '.join(allowed)}.", HTTPStatus.METHOD_NOT_ALLOWED)
            return None
        found = match.route
        name = match.name
        query = head.target.partition("?")[2]

        async def respond(body: bytes) -> HttpResponse:
            request = GatewayRequest(name, parse_qs(query, keep_blank_values=True), body, scopes, *self._parts)
            since = request.node.clock.read_ms()
            try:
                found.check_cells(request.node.layout.cells)
                result = await found.run(request)
            except Exception as error:  # noqa: BLE001 - the client always gets a response
                return describe_refusal(describe_error(error, found.path), head.target)
            if found.method != "GET":
                request.resources.forget()
            if found.path == _CANCELLATION and not request.read_body(schemas.Removal).dry_run:
                self._reporter.add(CancellationReport(name, request.actor_id, since, request.node.clock.read_ms()))
            return HttpResponse(HTTPStatus.OK, msgspec.json.encode(result), headers=NO_STORE)

        if found.max_body_bytes:
            return FileResponder(respond, found.max_body_bytes)
        return respond


@route("GET", "capacity", since=Since("1.7.0", "does not report its memory and disk"))
async def get_capacity(request: GatewayRequest) -> schemas.NodeCapacity:
    """Read how full a node's memory and disk are.

    Unlike `limits`, it reads no instance, so you can poll it.
    """
    capacity = request.node.capacity
    return {
        "memory_size": capacity.memory_bytes,
        "memory_limit": capacity.full_bytes,
        "disk_size": request.resources.measure_disk(),
        "disk_free_size": capacity.disk.free_bytes,
        "shortages": list(request.resources.list_shortages()),
    }


@route("GET", "limits")
async def get_engine_limits(request: GatewayRequest) -> schemas.LimitsWithUse:
    """Read the engine's limits, and what uses its memory and disk."""
    node = request.node
    resources = request.resources
    if not node.is_ready:
        raise Refused("The node is reading its log. Try again soon.", HTTPStatus.SERVICE_UNAVAILABLE, "UNAVAILABLE")
    limits = _describe_limits(node, msgspec.structs.asdict(node.first_replica.state.controls))
    return {**limits, "shortages": list(resources.list_shortages()), "use": resources.measure()}


@route("PATCH", "limits", credential_needs=Scope.ERASE)
async def set_engine_limits(request: GatewayRequest, body: schemas.EngineLimits) -> schemas.Limits:
    """Change the engine's limits.

    They apply at once.
    """
    given = {name: value or 0 for name, value in msgspec.to_builtins(body).items()}
    memory = request.node.capacity.full_bytes
    for name in ("instance_megabytes", "message_megabytes"):
        if memory and given.get(name, 0) * MEGABYTE > memory:
            raise Refused(
                f"A node's memory is full at {memory // MEGABYTE:,} MB, so a limit of {given[name]:,} MB would "
                "protect nothing. Give the cluster a larger size first."
            )
    return _describe_limits(request.node, (await request.handlers["SetLimits"](NewLimits(given))).limits)


def _describe_limits(node: Node, chosen: dict[str, int]) -> schemas.Limits:
    return {
        "instance_megabytes": chosen["instance_megabytes"] or None,
        "chain_steps": chosen["chain_steps"] or None,
        "message_megabytes": chosen["message_megabytes"] or None,
        "document_megabytes": chosen["document_megabytes"] or None,
        "document_count": chosen["document_count"] or None,
        "defaults": node.first_replica.partition.memory_limits.default_limits._asdict(),
    }


@route("POST", "processes/{process_id}/pause")
async def pause_process(request: GatewayRequest) -> schemas.Pause:
    """Pause a process."""
    return await _pause(request, is_paused=True)


@route("POST", "processes/{process_id}/resume")
async def resume_process(request: GatewayRequest) -> schemas.Pause:
    """Resume a paused process."""
    return await _pause(request, is_paused=False)


async def _pause(request: GatewayRequest, *, is_paused: bool) -> schemas.Pause:
    await request.handlers["PauseProcess"](ProcessPause(request.name, is_paused))
    return {"process_id": request.name, "is_paused": is_paused}


@route("POST", _CANCELLATION, has_dry_run=True)
async def cancel_process_instances(request: GatewayRequest, body: schemas.Removal) -> schemas.Removed:
    """Cancel all instances of a process."""
    return await _remove("CancelInstances", request, body, request.name, None)


@route("POST", "messages/deletion", has_dry_run=True)
async def delete_messages(request: GatewayRequest, body: schemas.MessageDeletion) -> schemas.Removed:
    """Delete buffered messages by their name."""
    if body.correlation_key is UNSET:
        correlation_key = None
    else:
        correlation_key = body.correlation_key
    return await _remove("DeleteMessages", request, body, body.name, correlation_key)


@route("POST", "documents/deletion", since=FIRST_ATTACHMENTS)
async def delete_documents(request: GatewayRequest, body: schemas.DocumentDeletion) -> schemas.DeletedDocuments:
    """Delete documents.

    Logs and backups keep them for a time. An erasure removes them from there too.
    """
    return {"count": (await request.handlers["DeleteAttachments"](AttachmentRemoval([*body.ids]))).count}


async def _remove(
    call: str, request: GatewayRequest, body: schemas.Removal, name: str, correlation_key: str | None
) -> schemas.Removed:
    """A preview's id has each partition's last key, so later items neither block a removal nor are removed."""
    checksum = f"{zlib.crc32(ascii((call, name, correlation_key)).encode()):08x}."
    last_keys: dict[int, int | None] = dict.fromkeys(request.node.replicas)
    if body.preview_id is not UNSET:
        found = re.fullmatch(f"{re.escape(checksum)}({_KEYS})", body.preview_id)
        keys = found[1].split("-") if found else []
        last_keys = {partition_of_key(key): key for key in map(int, keys)}
        if last_keys.keys() != request.node.replicas.keys():
            raise Refused("This preview_id is not from a dry run of the same request. Nothing was changed.")
    parts: list[Removed] = [
        await request.handlers[call](Removal(partition, name, correlation_key, last_key, body.dry_run))
        for partition, last_key in last_keys.items()
    ]
    samples = []
    if request.may(Scope.READ):
        for part in parts:
            samples += part.samples
    return {
        "count": sum(part.count for part in parts),
        "samples": samples[:MAX_SAMPLES],
        "preview_id": checksum + "-".join(str(part.last_key) for part in parts),
    }
