"""The routes below /view/v1 that each node answers itself, because people need them most while the view lags."""

from __future__ import annotations

import re
from http import HTTPStatus
from typing import TYPE_CHECKING, Annotated, Final, TypeAlias
from urllib.parse import parse_qs, unquote

import msgspec
from msgspec import UNSET, UnsetType

from flowplane_engine.contract.requests import Input, Json, Refused, Request, Scope
from flowplane_engine.core.partitioning import FIRST_PARTITION, partition_of_key
from flowplane_engine.core.room import MEGABYTE
from flowplane_engine.gateway.controls import MAX_SAMPLES
from flowplane_engine.gateway.own_protocol import NewLimits, ProcessPause, Removal, Removed
from flowplane_engine.rest.service import describe_error
from flowplane_engine.rpc.http import HttpError, HttpResponse

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from flowplane_engine.app.resource_use import ResourceMeter
    from flowplane_engine.gateway.handlers import Handlers
    from flowplane_engine.node.node import Node
    from flowplane_engine.rpc.http import HttpHead, Responder

PREFIX: Final = "/view/v1/"
NO_STORE: Final = (("cache-control", "no-store"),)
_PREVIEW_ID: Final = re.compile("[0-9]{1,18}(-[0-9]{1,18})*")
_Megabytes: TypeAlias = Annotated[int, msgspec.Meta(ge=1, le=1_000_000)]


class _Limits(Input, kw_only=True):
    instance_megabytes: _Megabytes | UnsetType | None = UNSET
    chain_steps: Annotated[int, msgspec.Meta(ge=10_000, le=10**12)] | UnsetType | None = UNSET
    message_megabytes: _Megabytes | UnsetType | None = UNSET


class _Removal(Input, kw_only=True):
    dry_run: bool = False
    preview_id: str | UnsetType = UNSET


class _Deletion(_Removal, kw_only=True):
    name: Annotated[str, msgspec.Meta(min_length=1)]
    correlation_key: str | UnsetType = UNSET


class ControlRoutes:
    """Limits, pauses, and the removal of what fills a cluster."""

    def __init__(self, node: Node, resources: ResourceMeter, handlers: Handlers) -> None:
        self._node = node
        self._resources = resources
        self._handlers = handlers
        self._routes: dict[str, dict[str, Callable[[Request], Awaitable[Json]]]] = {
            "limits": {"GET": self._get_limits, "PATCH": self._set_limits},
            "processes/([^/]+)/pause": {"POST": lambda request: self._pause(request, is_paused=True)},
            "processes/([^/]+)/resume": {"POST": lambda request: self._pause(request, is_paused=False)},
            "processes/([^/]+)/cancellation": {"POST": self._cancel_instances},
            "messages/deletion": {"POST": self._delete_messages},
        }

    def find(self, head: HttpHead, scopes: frozenset[str] | None) -> Responder | None:
        """Accept a request if its path is one of these. Raises `HttpError`."""
        path, _, query = head.target.removeprefix(PREFIX).partition("?")
        found = next(filter(None, (re.fullmatch(pattern, path.strip("/")) for pattern in self._routes)), None)
        if found is None:
            return None
        method, handlers = "GET" if head.method == "HEAD" else head.method, self._routes[found.re.pattern]
        if method not in handlers:
            raise HttpError(HTTPStatus.METHOD_NOT_ALLOWED, f"This path takes {', '.join(handlers)}.")

        async def respond(body: bytes) -> HttpResponse:
            request = Request(unquote("".join(found.groups())), parse_qs(query, keep_blank_values=True), body, scopes)
            try:
                request.require(Scope.READ if method == "GET" else Scope.WRITE)
                result = await handlers[method](request)
            except Refused as error:
                return HttpError(error.status, str(error), title=error.title).describe(head.target)
            except Exception as error:  # noqa: BLE001 - the client always gets a response
                return describe_error(error, found.re.pattern).describe(head.target)
            if method != "GET":
                self._resources.forget()
            return HttpResponse(HTTPStatus.OK, msgspec.json.encode(result), headers=NO_STORE)

        return respond

    async def _get_limits(self, request: Request) -> Json:
        request.read_query(Input)
        if not self._node.is_ready:
            raise Refused("The node is reading its log. Try again soon.", HTTPStatus.SERVICE_UNAVAILABLE, "UNAVAILABLE")
        controls, resources = self._node.replicas[FIRST_PARTITION].state.controls, self._resources
        limits = self._describe_limits(msgspec.structs.asdict(controls))
        return {**limits, "shortages": list(resources.list_shortages()), "use": resources.measure()}

    async def _set_limits(self, request: Request) -> Json:
        given = {name: value or 0 for name, value in msgspec.to_builtins(request.read_body(_Limits)).items()}
        memory = self._node.capacity.full_bytes
        for name in ("instance_megabytes", "message_megabytes"):
            if memory and given.get(name, 0) * MEGABYTE > memory:
                raise Refused(
                    f"A node's memory is full at {memory // MEGABYTE:,} MB, so a limit of {given[name]:,} MB would "
                    "protect nothing. Give the cluster a larger size first."
                )
        return self._describe_limits((await self._handlers["SetLimits"](NewLimits(given))).limits)

    def _describe_limits(self, chosen: dict[str, int]) -> Json:
        defaults = self._node.replicas[FIRST_PARTITION].partition.room.default_limits._asdict()
        return {**{name: chosen[name] or None for name in defaults}, "defaults": defaults}

    async def _pause(self, request: Request, *, is_paused: bool) -> Json:
        request.read_body(Input)
        await self._handlers["PauseProcess"](ProcessPause(request.name, is_paused))
        return {"process_id": request.name, "is_paused": is_paused}

    async def _cancel_instances(self, request: Request) -> Json:
        return await self._remove("CancelInstances", request, request.read_body(_Removal), request.name, None)

    async def _delete_messages(self, request: Request) -> Json:
        body = request.read_body(_Deletion)
        correlation_key = None if body.correlation_key is UNSET else body.correlation_key
        return await self._remove("DeleteMessages", request, body, body.name, correlation_key)

    async def _remove(
        self, call: str, request: Request, body: _Removal, name: str, correlation_key: str | None
    ) -> Json:
        """A preview's id is each partition's last key, so what has come since neither blocks a removal nor is hit."""
        last_keys: dict[int, int | None] = dict.fromkeys(self._node.replicas)
        if body.preview_id is not UNSET:
            keys = body.preview_id.split("-") if _PREVIEW_ID.fullmatch(body.preview_id) else []
            last_keys = {partition_of_key(key): key for key in map(int, keys)}
            if last_keys.keys() != self._node.replicas.keys():
                raise Refused("This preview_id is not from a dry run on this cluster. Nothing was changed.")
        parts: list[Removed] = [
            await self._handlers[call](Removal(partition, name, correlation_key, last_key, body.dry_run))
            for partition, last_key in last_keys.items()
        ]
        samples = [sample for part in parts for sample in part.samples] if request.may(Scope.READ) else []
        return {
            "count": sum(part.count for part in parts),
            "samples": samples[:MAX_SAMPLES],
            "preview_id": "-".join(str(part.last_key) for part in parts),
        }
