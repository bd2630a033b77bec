"""Reads who calls a route about tasks. The member is among the token's scopes, which every node passes on."""

from __future__ import annotations

from typing import Final
from urllib.parse import unquote

from flowplane_engine.core.tasks.task_access import TaskCaller
from flowplane_engine.protocol.requests import Request, Scope

# Where the view sends a `TaskWork` to its node.
READ_PATH: Final = "/tasks/read"
WORK_PATH: Final = "/tasks/work"


def read_caller(request: Request) -> TaskCaller:
    """Return the caller."""
    scopes = request.scopes or ()
    address = next((unquote(it.partition(":")[2]) for it in scopes if it.startswith("address:")), "")
    digests = frozenset(it for it in scopes if it.startswith(("user:", "group:")))
    return TaskCaller(address, digests, request.may(Scope.MANAGE_TASKS))
