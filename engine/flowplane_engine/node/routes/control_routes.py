"""The routes below /view/v1 that each node answers itself, because people need them most while the view lags."""

from __future__ import annotations

import asyncio
import re
import zlib
from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Final
from urllib.parse import parse_qs

import msgspec
from msgspec import UNSET
from msgspec.structs import replace

from flowplane_engine.core.limits.memory_limits import MEGABYTE
from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.core.state.formats import OUTAGES_FORMAT
from flowplane_engine.node.errors import NotLeader
from flowplane_engine.node.gateway.calls import controls
from flowplane_engine.node.gateway.calls.attachments import delete_attachments
from flowplane_engine.node.gateway.calls.controls import MAX_SAMPLES
from flowplane_engine.node.gateway.own_protocol import AttachmentRemoval, NewLimits, ProcessPause, Removal, Removed
from flowplane_engine.node.gateway.statuses import NODE_ERRORS
from flowplane_engine.node.rest.problems import describe_error
from flowplane_engine.node.rest.request import read_view_response
from flowplane_engine.node.routes import (
    cluster_variable_routes,
    import_routes,
    job_limit_routes,
    job_type_routes,
    model_routes,
    setting_routes,
    time_zone_routes,
    upload_routes,
)
from flowplane_engine.node.routes import control_schemas as schemas
from flowplane_engine.node.routes.cancellation_reports import CancellationReporter
from flowplane_engine.node.routes.capacity_reports import CAPACITY_TOPIC, report_fullest, serve_capacity
from flowplane_engine.node.routes.migration_checks import CHECK_TOPIC, serve_check
from flowplane_engine.node.routes.node_requests import GatewayRequest
from flowplane_engine.node.routes.other_cells import ask_cell, list_other_cells, refuse_unreached
from flowplane_engine.node.server.http import FileResponder, HttpResponse, describe_refusal
from flowplane_engine.node.server.trace_context import AUTHOR_ID
from flowplane_engine.node.view_host.resource_use import USE_TOPIC
from flowplane_engine.protocol.cancellations import CancellationReport
from flowplane_engine.protocol.messages import ClientRequest, ResourceUse, Response
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_ATTACHMENTS, Process, Route, Router, Since, Spread
from flowplane_engine.protocol.routes.dialects import VIEW_PREFIX, Dialect
from flowplane_engine.protocol.routes.table import Match, RouteTable
from flowplane_engine.storage.layout import FIRST_CELL

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.node.gateway.commands import Commands
    from flowplane_engine.node.gateway.declaration import Command
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.rest.request import AskView
    from flowplane_engine.node.routes.load_reports import LoadReports
    from flowplane_engine.node.server.http import Responder
    from flowplane_engine.node.server.http_head import HttpHead
    from flowplane_engine.node.view_host.resource_use import ResourceMeter

NO_STORE: Final = (("cache-control", "no-store"),)
_ROUTE_TOPIC: Final = "node route"
_KEYS: Final = "[0-9]{1,18}(-[0-9]{1,18})*"


route = Router[GatewayRequest](
    Since("1.7.0", "has no adjustable limits, and cannot pause a process or delete messages"),
    process=Process.NODE,
    spread=Spread.OWN_CELL,
)


def list_routes() -> list[Route[GatewayRequest]]:
    """Return the routes of the contract that a node answers itself."""
    return [
        *route.routes,
        *model_routes.route.routes,
        *upload_routes.route.routes,
        *job_limit_routes.route.routes,
        *cluster_variable_routes.route.routes,
        *time_zone_routes.route.routes,
        *setting_routes.route.routes,
        *import_routes.read.routes,
        *import_routes.change.routes,
    ]


class ControlRoutes:
    """Serves the routes of `list_routes`, and those of the credentials' job types."""

    def __init__(
        self,
        node: Node,
        resources: ResourceMeter,
        commands: Commands,
        runs_connector: Callable[[str], bool],
        view: AskView | None,
        load: LoadReports,
    ) -> None:
        self._table = RouteTable(Dialect.VIEW, [*list_routes(), *job_type_routes.route.routes])
        self._node = node
        self._parts = commands, node, resources, runs_connector, CancellationReporter(view), load, view
        node.cells.serve(_ROUTE_TOPIC, self._serve_cell)
        node.cells.serve(CAPACITY_TOPIC, partial(serve_capacity, node, resources))
        node.cells.serve(CHECK_TOPIC, partial(serve_check, node))

    def find(self, head: HttpHead, scopes: frozenset[str] | None) -> Responder | None:
        """Accept a request if its path is one of these. Raises `Refused`."""
        path = Dialect.VIEW.read_path(head.target)
        match = self._table.find("GET" if head.method == "HEAD" else head.method, path)
        if match is None:
            if allowed := self._table.list_methods(path):
                raise Refused(f"This path takes {', '.join(allowed)}.", HTTPStatus.METHOD_NOT_ALLOWED)
            return None
        found = match.route

        async def respond(body: bytes) -> HttpResponse:
            call = ClientRequest(found.method, head.target.removeprefix(VIEW_PREFIX), body, scopes)
            try:
                return HttpResponse(HTTPStatus.OK, await self._run(match, call), headers=NO_STORE)
            except Exception as error:  # noqa: BLE001 - the client always gets a response
                return describe_refusal(describe_error(error, found.path), head.target)

        if found.max_body_bytes:
            return FileResponder(respond, found.max_body_bytes)
        return respond

    async def _run(self, match: Match[Route[GatewayRequest]], call: ClientRequest) -> bytes:
        layout = self._node.layout
        match.route.check_cells(layout.cells)
        if match.route.spread is Spread.FIRST_CELL and layout.cell != FIRST_CELL:
            response = await ask_cell(self._node, FIRST_CELL, _ROUTE_TOPIC, call, Response)
            return (await read_view_response(response)).body
        parameters = parse_qs(call.target.partition("?")[2], keep_blank_values=True)
        request = GatewayRequest(match.name, parameters, call.body, call.scopes, *self._parts)
        # The request may have come from another cell.
        AUTHOR_ID.set(request.actor_id or "")
        result = await match.route.run(request)
        if call.method != "GET":
            request.resources.forget()
        return msgspec.json.encode(result)

    async def _serve_cell(self, content: bytes) -> bytes:
        """Answer a request whose token a node of another cell has checked."""
        call = msgspec.msgpack.decode(content, type=ClientRequest)
        match = self._table.find(call.method, call.path)
        if match is None:
            # That node runs a later release.
            raise NotLeader
        try:
            response = Response(HTTPStatus.OK, await self._run(match, call))
        except Exception as error:  # noqa: BLE001 - the client always gets a response
            response = Response.of_refusal(describe_error(error, match.route.path))
        return msgspec.msgpack.encode(response)


@route("GET", "capacity", since=Since("1.7.0", "does not report its memory and disk"))
async def get_capacity(request: GatewayRequest) -> schemas.NodeCapacity:
    """Read how full a node's memory and disk are.

    Unlike `limits`, it reads no instance, so you can poll it.
    """
    return await report_fullest(request.node, request.resources)


@route("GET", "load", since=Since("1.9.0", "does not measure its load"))
async def get_load(request: GatewayRequest) -> schemas.ClusterLoad:
    """Read a cluster's bottleneck, and its load over the last day."""
    return await request.load.report()


@route("GET", "limits", spread=Spread.FIRST_CELL)
async def get_engine_limits(request: GatewayRequest) -> schemas.LimitsWithUse:
    """Read the engine's limits, and what uses its memory and disk."""
    node = request.node
    resources = request.resources
    if not node.is_ready:
        raise Refused("The node is reading its log. Try again soon.", HTTPStatus.SERVICE_UNAVAILABLE, "UNAVAILABLE")
    others = await asyncio.gather(*(ask_cell(node, it, USE_TOPIC, None, ResourceUse) for it in list_other_cells(node)))
    limits = _describe_limits(node, msgspec.structs.asdict(node.first_replica.state.controls))
    return {**limits, "shortages": resources.name_all_shortages(), "use": resources.measure(others=others)}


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
    return _describe_limits(request.node, (await request.commands.run(controls.set_limits, NewLimits(given))).limits)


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
    await request.commands.run(controls.pause_process, ProcessPause(request.name, is_paused))
    return {"process_id": request.name, "is_paused": is_paused}


@route("POST", "processes/{process_id}/cancellation", has_dry_run=True)
async def cancel_process_instances(request: GatewayRequest, body: schemas.Removal) -> schemas.Removed:
    """Cancel all instances of a process."""
    return await _remove(controls.cancel_instances, request, body, request.name, None)


@route("POST", "messages/deletion", has_dry_run=True)
async def delete_messages(request: GatewayRequest, body: schemas.MessageDeletion) -> schemas.Removed:
    """Delete buffered messages by their name."""
    if body.correlation_key is UNSET:
        correlation_key = None
    else:
        correlation_key = body.correlation_key
    return await _remove(controls.delete_messages, request, body, body.name, correlation_key)


@route("POST", "documents/deletion", since=FIRST_ATTACHMENTS)
async def delete_documents(request: GatewayRequest, body: schemas.DocumentDeletion) -> schemas.DeletedDocuments:
    """Delete documents.

    Logs and backups keep them for a time. An erasure removes them from there too.
    """
    return {"count": (await request.commands.run(delete_attachments, AttachmentRemoval([*body.ids]))).count}


async def _remove(
    call: Command[Removal, Removed],
    request: GatewayRequest,
    body: schemas.Removal,
    name: str,
    correlation_key: str | None,
) -> schemas.Removed:
    """A preview's id has each partition's last key, so later items neither block a removal nor are removed."""
    checksum = f"{zlib.crc32(ascii((call, name, correlation_key)).encode()):08x}."
    partitions = request.node.list_used_partitions()
    last_keys: dict[int, int | None] = dict.fromkeys(partitions)
    if body.preview_id is not UNSET:
        found = re.fullmatch(f"{re.escape(checksum)}({_KEYS})", body.preview_id)
        keys = found[1].split("-") if found else []
        last_keys = {partition_of_key(key): key for key in map(int, keys)}
        if last_keys.keys() != set(partitions):
            raise Refused("This preview_id is not from a dry run of the same request. Nothing was changed.")
    removals = [Removal(partition, name, correlation_key, key, body.dry_run) for partition, key in last_keys.items()]
    parts = await _ask_partitions(call, request, removals)
    samples = []
    if request.may(Scope.READ):
        for part in parts:
            samples += part.samples
    return {
        "count": sum(part.count for part in parts),
        "samples": samples[:MAX_SAMPLES],
        "preview_id": checksum + "-".join(str(part.last_key) for part in parts[: len(removals)]),
    }


async def _ask_partitions(
    call: Command[Removal, Removed], request: GatewayRequest, removals: list[Removal]
) -> list[Removed]:
    """If one partition fails, the error says what the earlier ones have removed."""
    node = request.node
    for cell in list_other_cells(node):
        if not node.cells.reaches(cell):
            raise refuse_unreached(cell)
    is_dry_run = removals[0].is_dry_run
    since = node.clock.read_ms()
    parts: list[Removed] = []
    try:
        for removal in removals:
            part = await request.commands.run(call, removal)
            parts.append(part)
        if call is controls.delete_messages and _may_have_suspensions(request):
            # The copies go last, since an instance that loses one takes the next message from the buffer.
            await _delete_copies(request, removals, parts)
    except (Refused, *NODE_ERRORS) as error:
        count = sum(part.count for part in parts)
        if is_dry_run or not count:
            raise
        refusal = describe_error(error, call.name)
        detail = f"The request has removed {count:,} so far. Repeat it for the rest. The next partition said: {refusal}"
        raise Refused(detail, refusal.status, refusal.title, is_partly_done=True) from None
    finally:
        if call is controls.cancel_instances and parts and not is_dry_run:
            times = [since, node.clock.read_ms(), *(time for part in parts for time in part.times)]
            request.cancellations.add(CancellationReport(request.name, request.actor_id, min(times), max(times)))
    return parts


async def _delete_copies(request: GatewayRequest, removals: list[Removal], parts: list[Removed]) -> None:
    """Delete what suspended instances keep. Add to the buffers' `parts` the messages that they have not counted."""
    buffers = {removal.partition: part for removal, part in zip(removals, parts, strict=True)}
    last_keys = {partition: part.last_key for partition, part in buffers.items()}
    counted_at = {partition: part.counted_at for partition, part in buffers.items()}
    counted = {key for part in parts for key in part.expired_keys}
    for removal in removals:
        portion = replace(removal, kept_until=last_keys, counted_at=counted_at)
        while True:
            copies: Removed = await request.commands.run(controls.delete_messages, portion)
            keys = set(copies.expired_keys) - counted
            counted |= keys
            samples = [sample for key, sample in copies.expired_samples.items() if key in keys]
            parts.append(Removed(len(keys), samples, copies.last_key))
            if not copies.next_after_key:
                break
            portion = replace(portion, after_key=copies.next_after_key)


def _may_have_suspensions(request: GatewayRequest) -> bool:
    """A missing node hides the common format, but a partition that has reached it proves it too."""
    formats = (replica.state.format for replica in request.node.replicas.values())
    return max(request.node.find_common_format(), *formats) >= OUTAGES_FORMAT
