"""The reference of `flowctl`, and the client's table of operations."""

from __future__ import annotations

import inspect
from collections.abc import Iterator

import click

from flowplane_client.assistant.tools import ChangingTools, ReadingTools, list_tools
from flowplane_client.cli.main import INTERRUPTED, main, walk
from flowplane_client.environment import VARIABLES
from flowplane_client.errors import FlowplaneError
from tools.manual.markup import code, plain, summary, table
from tools.manual.rest import load_document

OPERATIONS_FILE = "client/flowplane_client/operations.txt"


def describe_operations() -> str:
    """Return a line for each operation of the schema."""
    lines = []
    for path, operations in load_document()["paths"].items():
        for method, operation in operations.items():
            names = [each["name"] for each in operation.get("parameters", ())]
            key = "Idempotency-Key" if "Idempotency-Key" in names else "-"
            effect = " none" if operation.get("x-changes-nothing") else ""
            lines.append(f"{operation['operationId']} {method.upper()} {path} {key}{effect}\n")
    return "".join(["# Generated from the schema by `make docs`. Do not edit.\n", *sorted(lines)])


def describe_commands() -> Iterator[str]:
    """Yield the page of commands, variables, exit codes and tools."""
    yield "# Command line reference"
    yield "[Command line, Python and MCP](../run/cli.md) is the guide. Every command takes `--json` and `--context`."
    yield "## Commands"
    shared = {each.name for each in main.params}
    for name, command in walk():
        if command is main or not isinstance(command, click.Group):
            context = click.Context(command)
            options = [each for each in command.params if command is main or each.name not in shared]
            records = [(it.get_help_record(context), it.multiple) for it in options if isinstance(it, click.Option)]
            yield f"### {name}"
            yield code(" ".join([name, *command.collect_usage_pieces(context)]))
            yield plain(inspect.cleandoc(command.help or ""))
            rows = [(code(it[0]), plain(it[1] + " Repeatable." * is_many)) for it, is_many in records if it]
            yield table(("option", "meaning"), rows)
    yield "## Environment"
    yield table(("variable", "meaning"), [(code(name), text) for name, text in VARIABLES.items()])
    yield "## Exit codes"
    errors: list[type[FlowplaneError]] = [FlowplaneError, *FlowplaneError.__subclasses__()]
    yield table(
        ("code", "in `flowplane_client.errors`", "meaning"),
        [
            ("0", "", "Success."),
            *((str(each.exit_code), code(each.__name__), summary(each)) for each in errors),
            (str(INTERRUPTED), "", "Interrupted. An accepted change goes on."),
        ],
    )
    yield "## MCP tools"
    for group in (ReadingTools, ChangingTools):
        yield summary(group)
        yield table(("tool", "meaning"), [(code(name), summary(getattr(group, name))) for name in list_tools(group)])
    yield "That option also offers [processes as tools](../run/cli.md#processes-as-tools)."
