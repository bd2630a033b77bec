"""Every declared command has plain values, and no command or route gets a task unless it waits between two steps."""

import ast
import inspect
import math
from functools import partial
from pathlib import Path
from textwrap import dedent
from typing import get_args

import msgspec
import pytest
from flowplane_engine import node
from flowplane_engine.node.camunda7 import service as camunda7
from flowplane_engine.node.gateway.camunda7 import dispatch
from flowplane_engine.node.gateway.carried import CARRIED
from flowplane_engine.node.gateway.command_table import load_commands
from flowplane_engine.node.rest import route_table as rest
from flowplane_engine.protocol.routes.declaration import Process
from google.protobuf.message import Message

COMMANDS = load_commands()
# Each of these returns a reply, or waits for the disk as a reply does.
ONE_STEP = {"call", "call_for_no_content", "run", "submit", "hold", "wait_for_disk", "reading"}


def list_handlers():
    """Return the handlers of all commands, and of the routes that a node serves to the clients of both REST APIs."""
    handlers = {name: command.handler for name, command in COMMANDS.items()}
    of_camunda7 = {kind: it for kind, it in CARRIED.items() if issubclass(kind, dispatch.Command)}
    handlers |= {f"Camunda 7 {kind.__name__}": it.handler for kind, it in of_camunda7.items()}
    for route in (*rest.load_table().routes, *camunda7.load_table().routes):
        if route.process is Process.NODE:
            handler = route.handler
            # The check of a tenant id has the declared route as its argument.
            if isinstance(handler, partial) and handler.args:
                handler = getattr(handler.args[0], "handler", handler)
            handlers[f"{route.dialect.name} {route.name}"] = getattr(handler, "func", handler)
    return handlers


def count_steps(function):
    """Count the commands that a coroutine function awaits. Any other wait, and one in a loop, counts as infinite."""
    tree = ast.parse(dedent(inspect.getsource(function)))
    steps = 0
    for part in ast.walk(tree):
        if isinstance(part, ast.For | ast.While | ast.ListComp):
            if any(isinstance(inner, ast.Await) for inner in ast.walk(part)):
                return math.inf
        elif isinstance(part, ast.AsyncFor):
            return math.inf
        elif isinstance(part, ast.AsyncWith):
            steps += sum(count_call(item.context_expr, function) for item in part.items)
        elif isinstance(part, ast.Await):
            steps += count_call(part.value, function)
    return steps


def count_call(call, caller):
    called = getattr(call, "func", None)
    if isinstance(called, ast.Attribute) and called.attr in ONE_STEP:
        return 1
    if isinstance(called, ast.Name) and inspect.iscoroutinefunction(helper := caller.__globals__.get(called.id)):
        return count_steps(helper)
    return math.inf


def list_classes(annotation, found):
    """Add the classes that an annotation names, and those of their members."""
    for argument in get_args(annotation):
        list_classes(argument, found)
    if inspect.isclass(annotation) and annotation not in found:
        found.add(annotation)
        if issubclass(annotation, msgspec.Struct):
            for member in msgspec.structs.fields(annotation):
                list_classes(member.type, found)
    return found


@pytest.mark.parametrize("name", COMMANDS)
def test_a_command_takes_and_gives_plain_values(name):
    for message_type in (COMMANDS[name].request_type, COMMANDS[name].response_type):
        assert issubclass(message_type, msgspec.Struct)
        assert [kind for kind in list_classes(message_type, set()) if issubclass(kind, Message)] == []


def test_only_the_encoding_knows_the_protocols_messages():
    folder = Path(node.__file__).parent
    users = set()

    for file in folder.rglob("*.py"):
        for part in ast.walk(ast.parse(file.read_bytes())):
            is_import = isinstance(part, ast.ImportFrom) and part.module == "flowplane_engine.node.gateway.protocol"
            if is_import and any(alias.name == "gateway" for alias in part.names):
                users.add(file.parent.relative_to(folder).as_posix())

    assert users == {"gateway/grpc_messages"}


# A compiled function has no source.
@pytest.mark.interpreted
def test_a_handler_is_a_coroutine_only_if_it_waits_between_two_steps():
    coroutines = {name: it for name, it in list_handlers().items() if inspect.iscoroutinefunction(it)}

    needless = [name for name, handler in coroutines.items() if count_steps(handler) <= 1]

    assert {"DeployResource", "REST POST /jobs/activation", "CAMUNDA7 POST /message"} <= coroutines.keys()
    assert needless == [], "Return the command's reply, with `convert` for what follows it."
