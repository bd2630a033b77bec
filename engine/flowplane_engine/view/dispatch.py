"""Finds a request's route, limits its time, and says how old the response is."""

from __future__ import annotations

import asyncio
import dataclasses
import inspect
import logging
import time
import types
import zlib
from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import parse_qs

import msgspec

from flowplane_engine.protocol.cells import refuse_without
from flowplane_engine.protocol.earlier_releases import read_method
from flowplane_engine.protocol.event_log import Appended, Counted
from flowplane_engine.protocol.messages import EVENTS_ROUTE, MAX_READ_SECONDS, Response
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Request
from flowplane_engine.protocol.routes.declaration import Route
from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.protocol.spreading import find_only_cell
from flowplane_engine.protocol.types import Freshness
from flowplane_engine.support.redaction import describe_failure
from flowplane_engine.support.times import to_datetime
from flowplane_engine.view.actions.manual.repeats import ReplayedResult
from flowplane_engine.view.cell_parts import CellParts
from flowplane_engine.view.events.file import LaterFormat
from flowplane_engine.view.history.tables.database import is_damage
from flowplane_engine.view.queries.gaps import PartialResult, with_gaps, with_missing_cells
from flowplane_engine.view.queries.listing import ListedPage
from flowplane_engine.view.queries.request import FeatureRequest, not_found
from flowplane_engine.view.queries.scans import limiting_time
from flowplane_engine.view.routes import REST_ROUTES, VIEW_TABLE
from flowplane_engine.view.settings.authors import changing_for

if TYPE_CHECKING:
    from collections.abc import Coroutine, Generator

    from flowplane_engine.protocol.messages import ClientRequest
    from flowplane_engine.protocol.types import Json
    from flowplane_engine.view.app import View

logger = logging.getLogger(__name__)

# The wait for a silent cell ends this long before a request's deadline. Some merges ask the others once more.
_MERGE_SECONDS: Final = 2.0
# Nodes pass an answer on in one message.
_MAX_BYTES: Final = 6 * 1024 * 1024
_TOO_LARGE: Final = "The answer would be too large. Ask for fewer items with limit."


def respond(view: View, call: ClientRequest) -> Response:
    """Answer a client, at a route that never waits."""
    try:
        route, name = _find_route(call)
        request = _read_request(view, call, name, checks_etag=route.checks_etag)
        if route.prepare:
            list(route.prepare(request))
        with changing_for(_find_changing(call)):
            return _describe_result(view, call, _begin(route, request))
    except Exception as error:  # noqa: BLE001 - the client always gets an answer
        return _describe_error(error)


@types.coroutine
def _limit_steps(view: View, handler: Coroutine[Any, Any, Any]) -> Generator[Any, None, Any]:
    """Limit the time between a handler's waits. During them, the limit would interrupt others who use the file."""
    error: BaseException | None = None
    while True:
        with limiting_time(view.database):
            try:
                awaited = handler.send(None) if error is None else handler.throw(error)
            except StopIteration as end:
                return end.value
        try:
            error = None
            yield awaited
        except BaseException as thrown:  # noqa: BLE001 - the handler gets it, above all a cancellation
            error = thrown


async def respond_later(view: View, call: ClientRequest) -> Response:
    """Answer a client, at any route."""
    try:
        if _needs_all_cells(view, call):
            return await _respond_for_all_cells(view, call)
        await view.handover.fetch_shares_for(call)
        with changing_for(_find_changing(call)):
            return _describe_result(view, call, await _run(view, call))
    except Exception as error:  # noqa: BLE001 - the client always gets an answer
        return _describe_error(error)


def sends_commands(call: ClientRequest) -> bool:
    """Return whether a request's handler waits for the node."""
    try:
        return inspect.iscoroutinefunction(_find_route(call)[0].handler)
    except Refused:
        return False


def _find_changing(call: ClientRequest) -> Request | None:
    """Only routes below /view/v1 change the view's settings. Those between cells just copy them."""
    if call.method == "GET" or call.rest_route:
        return None
    return Request("", {}, call.body, call.scopes)


def _needs_all_cells(view: View, call: ClientRequest) -> bool:
    if not view.cells.are_several or call.cell or not _find_route(call)[0].merge:
        return False
    return find_only_cell(call, view.follower.progress.cells) != view.cells.own


def _find_route(call: ClientRequest) -> tuple[Route[FeatureRequest[View]], str]:
    """Return a request's route and the variable part of its path. Raises `Refused`."""
    if call.rest_route:
        if call.rest_route not in REST_ROUTES:
            detail = "The history runs another release, which cannot answer this. Try again after the upgrade."
            raise Refused(detail, HTTPStatus.SERVICE_UNAVAILABLE, "UNAVAILABLE")
        return REST_ROUTES[call.rest_route], call.rest_name
    found = VIEW_TABLE.find(read_method(call.method), call.path)
    if found is None:
        raise _refuse_route(call)
    return found.route, found.name


async def _run(view: View, call: ClientRequest) -> Any:
    route, name = _find_route(call)
    request = _read_request(view, call, name, checks_etag=route.checks_etag)
    if route.prepare:
        await view.scans.run_steps(route.prepare(request), route.name)
    if route.refresh:
        await route.refresh(request)
    if route.may_scan:
        return await _finish(view, await request.scan(partial(_call_handler, route)))
    return await _finish(view, _begin(route, request))


def _call_handler(route: Route[FeatureRequest[View]], request: FeatureRequest[View]) -> Any:
    if route.dialect is Dialect.VIEW:
        return route.run(request, is_part=request.is_part)
    return route.choose_handler(is_part=request.is_part)(request)


def _begin(route: Route[FeatureRequest[View]], request: FeatureRequest[View]) -> Any:
    databases = [request.view.database]
    if route.dialect is Dialect.VIEW:
        databases += request.view.events.list_databases()
    with limiting_time(*databases):
        return _call_handler(route, request)


async def _finish(view: View, result: Any) -> Any:
    if inspect.iscoroutine(result):
        return await _limit_steps(view, result)
    return result


async def _respond_for_all_cells(view: View, call: ClientRequest) -> Response:
    route, name = _find_route(call)
    assert route.merge is not None
    cells = view.cells
    others = cells.others
    for_part = msgspec.structs.replace(call, cell=cells.own, merged_at=view.follower.progress.now)
    seconds = call.deadline - time.monotonic() - _MERGE_SECONDS
    is_strict = route.is_strict or bool(call.rest_route) or call.method != "GET"
    if is_strict and call.method == "GET":
        # It cannot do without a slow cell. The node of a view that has stopped says so sooner.
        seconds = MAX_READ_SECONDS
    # The own part comes last, so that the other cells work meanwhile.
    responses = await asyncio.gather(
        *(cells.ask(cell, for_part, seconds) for cell in others), respond_later(view, for_part)
    )
    parts = CellParts(dict(zip((*others, cells.own), responses, strict=True)), is_strict=is_strict)
    request = dataclasses.replace(
        _read_request(view, call, name, checks_etag=route.checks_etag),
        merged_at=for_part.merged_at,
        missing_cells=tuple(parts.missing),
    )
    try:
        result = await _finish(view, route.merge(request, parts.decode(route.part_type)))
    except Refused as refusal:
        if refusal.status is HTTPStatus.NOT_FOUND and parts.missing:
            raise refuse_without(parts.missing[0], is_change=False) from None
        raise
    if call.rest_route:
        return _describe_rest_result(result)
    return _describe_view_result(result or {}, parts.describe_freshness())


async def count_events(view: View, appended: Appended) -> Counted:
    """Store a record of the event log, for a node whose clients wait for their counts."""
    return Counted(await view.event_follower.take(appended), dict(_describe_freshness(view)))


def _describe_rest_result(result: object) -> Response:
    if result is None:
        return Response(HTTPStatus.NO_CONTENT)
    if len(body := msgspec.json.encode(result)) <= _MAX_BYTES:
        return Response(HTTPStatus.OK, body)
    # As a JSON string, even one variable can be larger than a message.
    if len(body := zlib.compress(body, 1)) > _MAX_BYTES:
        raise Refused(_TOO_LARGE)
    return Response(HTTPStatus.OK, body, is_packed=True)


def _read_request(view: View, call: ClientRequest, name: str, *, checks_etag: bool) -> FeatureRequest[View]:
    now = view.follower.as_of or view.follower.progress.now
    parameters = parse_qs(call.target.partition("?")[2], keep_blank_values=True)
    if_match = call.if_match
    # Flowplane's API sends the header as a parameter, which no forwarding node drops.
    if checks_etag and not if_match and "if_match" in parameters:
        if_match = tuple(",".join(parameters.pop("if_match")).split(","))
    return FeatureRequest(
        name,
        parameters,
        call.body,
        call.scopes,
        view,
        now,
        if_match,
        call.token_version,
        call.idempotency_key,
        is_part=bool(call.merged_at),
        merged_at=call.merged_at,
        call=call,
    )


def _describe_freshness(view: View) -> Freshness:
    follower = view.follower
    if not follower.as_of:
        return {"state": follower.state, "as_of": None, "age_ms": None}
    age_ms = max(follower.progress.now - follower.as_of, 0)
    return {"state": follower.state, "as_of": to_datetime(follower.as_of), "age_ms": age_ms}


def _describe_result(view: View, call: ClientRequest, result: Any) -> Response:
    if call.rest_route:
        return _describe_rest_result(result)
    if call.merged_at and isinstance(result, ListedPage):
        result = result | {"order": result.order}
    freshness = with_gaps(view.database, _describe_freshness(view))
    if isinstance(result, PartialResult):
        freshness = with_missing_cells(freshness, result.missing_cells)
    return _describe_view_result(result or {}, freshness)


def _describe_view_result(result: Json, freshness: Freshness) -> Response:
    if len(body := msgspec.json.encode(result | {"view": freshness})) > _MAX_BYTES:
        raise Refused(_TOO_LARGE)
    return Response(HTTPStatus.OK, body, etag=result.get("etag", ""), is_replay=isinstance(result, ReplayedResult))


def _describe_error(error: Exception) -> Response:
    if is_damage(error):
        raise error
    if isinstance(error, Refused):
        return Response.of_refusal(error)
    if isinstance(error, LaterFormat):
        detail = "A later release has written this cluster's events. They are kept. Upgrade the cluster to use them."
        return Response(HTTPStatus.CONFLICT, detail=detail, title="INVALID_STATE")
    logger.error("view_question_failed reason=%s", describe_failure(error))
    detail = "The history has failed unexpectedly. The engine is not affected."
    return Response(HTTPStatus.INTERNAL_SERVER_ERROR, detail=detail, title="INTERNAL")


def _refuse_route(call: ClientRequest) -> Refused:
    if allowed := VIEW_TABLE.list_methods(call.path):
        # The node takes events itself.
        if f"POST {call.path}" == EVENTS_ROUTE:
            allowed.append("POST")
        return Refused(f"This path takes {', '.join(allowed)}.", HTTPStatus.METHOD_NOT_ALLOWED, "METHOD_NOT_ALLOWED")
    path = call.target.partition("?")[0]
    names = sorted({route.path.split("/")[0] for route in VIEW_TABLE.routes})
    return not_found(f"The view has no {path[:200]!r}. It has: {', '.join(names)}.")
