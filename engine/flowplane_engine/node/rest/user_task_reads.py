"""Reads user tasks. The view has all of them with indexes, and the partitions have the open ones in any case."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.core.rejections import CommandRejected
from flowplane_engine.node.gateway.arguments import invalid_argument
from flowplane_engine.node.gateway.calls.definitions import get_form
from flowplane_engine.node.gateway.calls.user_task_rows import (
    TASK_COLUMNS,
    TASK_FILTERS,
    VARIABLE_COLUMNS,
    VARIABLE_FILTERS,
)
from flowplane_engine.node.gateway.calls.user_tasks import (
    get_user_task,
    get_user_task_form,
    search_task_variables,
    search_user_tasks,
)
from flowplane_engine.node.gateway.own_protocol import Lookup, PartitionSearch, VariableSearch
from flowplane_engine.node.gateway.statuses import to_rpc_error
from flowplane_engine.node.rest.deployments import look_up
from flowplane_engine.node.rest.forwarding import search_view
from flowplane_engine.node.rest.request import RestRequest, make_router
from flowplane_engine.node.rest.searches import describe_page, read_search
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_REST, Spread
from flowplane_engine.protocol.searches.task_states import ENDED_STATES, OPEN_STATES, choose_states
from flowplane_engine.support.reply_chains import follow, follow_outcome

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.node.rest.request import RestHandler
    from flowplane_engine.node.server.http import HttpResponse
    from flowplane_engine.support.replies import Reply

# A view that is down, rebuilding or behind keeps a task list waiting at least this long.
_VIEW_SECONDS: Final = 2.0
# This is four times what a task costs the node's scan, because that time is also taken from all commands.
_WAIT_SECONDS_PER_TASK: Final = 0.0003

route = make_router(FIRST_REST, scopes=(Scope.READ_INSTANCES, Scope.WORK_USER_TASKS), spread=Spread.OWN_CELL)


@route("POST", "/user-tasks/search")
async def _search(request: RestRequest) -> HttpResponse | dict[str, Any]:
    search = read_search(request, TASK_FILTERS, TASK_COLUMNS)
    try:
        states = choose_states(msgspec.json.decode(search.filter), is_test=request.is_test)
    except ValueError as expected:
        raise invalid_argument(f"The filter of states needs {expected}.") from None
    if states & ENDED_STATES and (request.view or not states & OPEN_STATES):
        return await request.ask_view()
    with suppress(Refused, TimeoutError):
        async with asyncio.timeout(max(_VIEW_SECONDS, _WAIT_SECONDS_PER_TASK * request.count_tasks())):
            return await request.ask_view()
    partitions = sorted(set(request.topology.layout.all_partition_ids) - request.topology.postponed_partitions)
    calls = [request.call(search_user_tasks, PartitionSearch(partition, search)) for partition in partitions]
    return describe_page(await asyncio.gather(*calls), search)


def _by_state(if_open: RestHandler, if_ended: RestHandler) -> RestHandler:
    """Return a handler that asks the task's partition first, which finds it by its key and never lags."""

    def choose(request: RestRequest, read_open: Callable[[], object]) -> object:
        try:
            return read_open()
        except (CommandRejected, Refused) as error:
            status = (error if isinstance(error, Refused) else to_rpc_error(error)).rpc_status
            if status is not RpcStatus.NOT_FOUND or request.view is None:
                raise
        return if_ended(request)

    def handle(request: RestRequest) -> Reply[Any]:
        return follow_outcome(if_open(request), partial(choose, request))

    return handle


def _search_open_variables(request: RestRequest) -> Reply[dict[str, Any]]:
    # The cursor may be the view's, so whether the task is open comes before whether the search is valid.
    return follow(request.call(get_user_task, Lookup(request.key)), lambda _: _search_variables(request))


def _search_variables(request: RestRequest) -> Reply[dict[str, Any]]:
    search = read_search(request, VARIABLE_FILTERS, VARIABLE_COLUMNS)
    reply = request.call(search_task_variables, VariableSearch(request.key, search))
    return reply.convert(lambda matches: describe_page([matches], search))


async def _get_ended_form(request: RestRequest) -> Any:
    form_key = int((await request.ask_view()).body)
    return await look_up(get_form)(replace(request, keys=(form_key,))) if form_key else None


route.add("GET", "/user-tasks/{key}", _by_state(look_up(get_user_task), RestRequest.ask_view))
route.add("GET", "/user-tasks/{key}/form", _by_state(look_up(get_user_task_form), _get_ended_form))
route.add("POST", "/user-tasks/{key}/variables/search", _by_state(_search_open_variables, search_view))
route.add("POST", "/user-tasks/{key}/effective-variables/search", _by_state(_search_open_variables, search_view))
