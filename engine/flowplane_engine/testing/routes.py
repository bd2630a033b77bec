"""The routes that only a test engine has: those of the clock and the purge."""

from __future__ import annotations

import asyncio
from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final, Protocol

import msgspec

from flowplane_engine.node.rest.problems import describe_error
from flowplane_engine.node.rest.service import check_access
from flowplane_engine.node.server.http import HttpResponse, describe_refusal
from flowplane_engine.node.server.http_head import HttpHead
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.protocol.routes.declaration import Process, Route, Router, Since, Spread
from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.protocol.routes.table import RouteTable
from flowplane_engine.support.clock import read_wall_ms
from flowplane_engine.support.times import to_datetime

if TYPE_CHECKING:
    from flowplane_engine.node.server.http import Responder
    from flowplane_engine.testing.node import TemporaryNode

# The year 9000. Dates have four digits, and timers need room after this.
_LATEST_MS: Final = 221_845_392_000_000
_DUE_SECONDS: Final = 30


class Purgeable(Protocol):
    """`testing.engine.PurgeableEngine` describes the members."""

    node: TemporaryNode
    purges: int

    async def purge(self) -> None: ...


class RoutesForTests:
    """Serves the routes for tests beside the current node's routes."""

    def __init__(self, engine: Purgeable) -> None:
        self._engine = engine
        route = Router[bytes](Since("1.7.0"), dialect=Dialect.TEST, process=Process.NODE, spread=Spread.OWN_CELL)
        route.add("GET", "/actuator/clock", self._describe_clock)
        route.add("POST", "/actuator/clock/add", self._add)
        route.add("POST", "/actuator/clock/pin", partial(self._pin, "epochMilli"))
        route.add("DELETE", "/actuator/clock", self._reset)
        route.add("PUT", "/v2/clock", self._pin_without_content)
        route.add("POST", "/v2/clock/reset", self._reset_without_content)
        route.add("POST", "/actuator/cluster/purge", self._purge)
        route.add("GET", "/v2/topology", self._describe_topology)
        self._table = RouteTable(Dialect.TEST, route.routes)

    def route(self, head: HttpHead) -> Responder:
        """Accept a request by its head, or raise `Refused`."""
        path = Dialect.TEST.read_path(head.target)
        found = self._table.find(head.method, path)
        if found is None:
            if path.startswith(("/actuator", "/v2/clock")):
                names = ", ".join(route.name for route in self._table.routes)
                raise Refused(f"A test engine has {names}.", HTTPStatus.NOT_FOUND)
            return self._engine.node.route(head)
        check_access(head, None)
        if head.target.partition("?")[2] not in ("", "dryRun=false"):
            raise Refused("This route takes no query parameters.")
        return partial(self._respond, found.route, head)

    async def _respond(self, route: Route[bytes], head: HttpHead, body: bytes) -> HttpResponse:
        try:
            result = await route.handler(body)
        except Exception as error:  # noqa: BLE001 - the client always gets a response
            return describe_refusal(describe_error(error, route.name), head.target)
        if isinstance(result, HttpResponse):
            return result
        return HttpResponse(HTTPStatus.OK, msgspec.json.encode(result))

    async def _describe_clock(self, _: bytes = b"") -> object:
        now = self._engine.node.clock.read_ms()
        return {"epochMilli": now, "instant": to_datetime(now)}

    async def _add(self, body: bytes) -> object:
        clock = self._engine.node.clock
        return await self._move(clock.read_ms() + _read_ms(body, "offsetMilli"), is_pinned=clock.is_pinned)

    async def _pin(self, member: str, body: bytes) -> object:
        return await self._move(_read_ms(body, member), is_pinned=True)

    async def _reset(self, _: bytes) -> object:
        return await self._move(read_wall_ms(), is_pinned=False)

    async def _pin_without_content(self, body: bytes) -> HttpResponse:
        await self._pin("timestamp", body)
        return HttpResponse(HTTPStatus.NO_CONTENT)

    async def _reset_without_content(self, body: bytes) -> HttpResponse:
        await self._reset(body)
        return HttpResponse(HTTPStatus.NO_CONTENT)

    async def _move(self, time_ms: int, *, is_pinned: bool) -> object:
        # The engine stores 0 for "never".
        if not 0 < time_ms < _LATEST_MS:
            raise Refused("The time must be after the start of 1970, and before 9000.", RpcStatus.INVALID_ARGUMENT)
        node = self._engine.node
        node.clock.move_to(time_ms, is_pinned=is_pinned)
        try:
            await asyncio.wait_for(node.process_due(), _DUE_SECONDS)
        except TimeoutError:
            reason = f"The clock has moved, but steps are still due after {_DUE_SECONDS} s. Does a process loop?"
            raise Refused(reason, RpcStatus.DEADLINE_EXCEEDED) from None
        node.parts.keeper.child.has_news.set()
        return await self._describe_clock()

    async def _purge(self, _: bytes) -> object:
        await self._engine.purge()
        return HttpResponse(HTTPStatus.ACCEPTED, msgspec.json.encode({"changeId": self._engine.purges}))

    async def _describe_topology(self, _: bytes) -> object:
        response = await self._engine.node.parts.server.service(HttpHead("GET", "/v2/topology"))(b"")
        if response.status is not HTTPStatus.OK:
            raise Refused("The node cannot describe itself. Its log has the reason.", RpcStatus.INTERNAL)
        return msgspec.json.decode(response.body) | {"lastCompletedChangeId": str(self._engine.purges)}


def _read_ms(body: bytes, member: str) -> int:
    try:
        return msgspec.convert(msgspec.json.decode(body, type=dict[str, Any])[member], int, strict=False)
    except msgspec.MsgspecError, KeyError, UnicodeError, RecursionError:
        raise Refused(f'Send {{"{member}": MILLISECONDS}}, a whole number.', RpcStatus.INVALID_ARGUMENT) from None
