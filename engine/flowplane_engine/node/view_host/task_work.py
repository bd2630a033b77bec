"""Passes members' work on user tasks from the view to the tasks' partitions. Clients cannot reach these paths."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.node.gateway.arguments import read_variables
from flowplane_engine.node.gateway.calls.user_tasks import read_task, work_on_task
from flowplane_engine.node.gateway.own_protocol import WorkFor
from flowplane_engine.node.view_host.view_commands import respond_to_view
from flowplane_engine.protocol.task_callers import READ_PATH, WORK_PATH

if TYPE_CHECKING:
    from flowplane_engine.node.gateway.commands import Commands
    from flowplane_engine.node.gateway.declaration import Command
    from flowplane_engine.node.server.http import HttpService, Responder
    from flowplane_engine.node.server.http_head import HttpHead
    from flowplane_engine.support.replies import Reply

_CALLS: Final[dict[str, Command[WorkFor, Any]]] = {READ_PATH: read_task, WORK_PATH: work_on_task}


def serve_task_work(commands: Commands, otherwise: HttpService) -> HttpService:
    """Return a service that handles work on user tasks, and passes the view's other commands to `otherwise`."""

    def begin(path: str, body: bytes) -> Reply[bytes]:
        call = WorkFor.FromString(body)
        call.work = msgspec.structs.replace(call.work, variables=read_variables(call.work.variables.decode()))
        return commands.run(_CALLS[path], call).convert(lambda result: result.content if path == READ_PATH else b"{}")

    def route(head: HttpHead) -> Responder:
        if head.target in _CALLS:
            return partial(respond_to_view, begin, head.target)
        return otherwise(head)

    return route
