"""Serves the view's commands that the public protocol lacks."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.node.gateway.arguments import read_variables
from flowplane_engine.node.gateway.command_table import load_commands
from flowplane_engine.node.gateway.own_protocol import MessageDelivery
from flowplane_engine.node.view_host.view_commands import respond_to_view
from flowplane_engine.protocol.manual_actions import MANUAL_PATH

if TYPE_CHECKING:
    from flowplane_engine.node.gateway.commands import Commands
    from flowplane_engine.node.server.http import HttpService, Responder
    from flowplane_engine.node.server.http_head import HttpHead
    from flowplane_engine.support.replies import Reply


def serve_manual_steps(commands: Commands, otherwise: HttpService) -> HttpService:
    """Return a service that handles manual actions, and passes the view's other commands to `otherwise`."""

    def begin(path: str, body: bytes) -> Reply[bytes]:
        command = load_commands()[path.removeprefix(MANUAL_PATH)]
        message = msgspec.json.decode(body, type=command.request_type)
        if isinstance(message, MessageDelivery):
            message.variables = read_variables(message.variables.decode())
        return commands.run(command, message).convert(msgspec.json.encode)

    def route(head: HttpHead) -> Responder:
        if head.target.startswith(MANUAL_PATH):
            return partial(respond_to_view, begin, head.target)
        return otherwise(head)

    return route
