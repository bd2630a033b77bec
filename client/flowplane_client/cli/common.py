"""What commands share: the client, options, input, and the way from a preview to a result."""

from __future__ import annotations

import json
import sys
from collections.abc import Callable, Iterable
from typing import Any

import click
from requests import Response

from flowplane_client.changes import Change, preview_cluster_change
from flowplane_client.cli import output
from flowplane_client.client import Client
from flowplane_client.environment import connect
from flowplane_client.errors import FlowplaneError, InvalidRequest
from flowplane_client.files import decode_text, read_text
from flowplane_client.transport import read_content


def shared_option[F: Callable[..., Any]](*names: str, **settings: Any) -> Callable[[F], F]:
    """Return an option that the command's function does not get. `get_option` reads it."""

    def keep(context: click.Context, option: click.Parameter, value: Any) -> None:
        if value == "":
            raise click.BadParameter("It is empty.")
        context.meta[str(option.name)] = value or context.meta.get(str(option.name), value)

    return click.option(*names, expose_value=False, callback=keep, **settings)


def get_option(name: str) -> Any:
    """Return a shared option's value."""
    return click.get_current_context().meta.get(name)


def get_client() -> Client:
    """Return this command's client."""
    context = click.get_current_context()
    if "client" not in context.meta:
        context.meta["client"] = context.with_resource(connect(get_option("context")))
    client: Client = context.meta["client"]
    return client


def _complete_cluster(context: click.Context, _parameter: click.Parameter, start: str) -> list[str]:
    try:
        with connect(context.meta.get("context")) as client:
            clusters = [each for each in client.iterate("list_clusters") if each["name"].startswith(start)]
    except FlowplaneError:
        return []
    # Shells insert a completion without quoting it, and another member may have chosen the name.
    return [it["name"] if it["name"].translate(dict.fromkeys(b"-_.")).isalnum() else it["id"] for it in clusters]


cluster_argument = click.argument("cluster", shell_complete=_complete_cluster)
yes_option = shared_option("--yes", "-y", is_flag=True, help="Do not ask for confirmation.")
dry_run_option = shared_option("--dry-run", is_flag=True, help="Show the preview, and change nothing.")
timeout_option = shared_option(
    "--timeout", type=click.IntRange(0), default=1800, show_default=True, metavar="SECONDS", help="How long to wait."
)


def change_options[F: Callable[..., Any]](command: F) -> F:
    """Add the options that `run_change` reads."""
    command = shared_option("--no-wait", is_flag=True, help="Return once the change is accepted.")(command)
    return dry_run_option(yes_option(timeout_option(command)))


def read_json_text(value: str, option: str) -> str:
    """Return a JSON object's text from an argument, `@FILE` or `-`. As text, its numbers keep every digit."""
    if value in ("-", "@-"):
        value = decode_text(sys.stdin.buffer.read(), "The input")
    elif value.startswith("@"):
        value = read_text(value[1:])
    try:
        if isinstance(json.loads(value), dict):
            return value
        cause = ""
    except (ValueError, RecursionError) as error:
        cause = f" {error}."
    raise InvalidRequest(f"""{option} takes a JSON object such as '{{"total": 5}}', @FILE or -.{cause}""")


def split_pair(text: str) -> tuple[str, str]:
    """Split `NAME=VALUE`."""
    name, separator, value = text.partition("=")
    if not separator or not name.strip():
        raise InvalidRequest(f"Write “{text}” as NAME=VALUE.")
    return name.strip(), value


def drop_unset(fields: dict[str, Any]) -> dict[str, Any]:
    """Return the options that were given."""
    return {name: value for name, value in fields.items() if value not in (None, ())}


def confirm(question: str) -> None:
    """Return only with `--yes`, or after a yes at a terminal."""
    if get_option("yes"):
        return
    if not sys.stdin.isatty():
        raise InvalidRequest(f"{question} Add --yes to confirm. Nothing was changed.", {"code": "not_confirmed"})
    if not click.confirm(output.escape(question), err=True):
        raise FlowplaneError("Nothing was changed.", {"code": "not_confirmed"})


def show_preview(change: Change, lines: Iterable[str]) -> None:
    """Show a preview. With `--dry-run` it is the result, and the command ends."""
    if get_option("dry_run"):
        output.print_result(change.preview, lines)
        click.get_current_context().exit()
    output.tell(*lines)


def follow(response: Response) -> Any:
    """Show an accepted change's progress, and return its last state."""
    if get_option("no_wait"):
        accepted = read_content(response)
        return accepted.get("operation", accepted)
    try:
        return get_client().wait(response, timeout=get_option("timeout"), on_progress=output.Progress())
    except KeyboardInterrupt:
        output.tell("Stopped waiting. The change goes on.")
        raise


def run_change(change: Change, question: str = "") -> None:
    """Preview, make and follow a change. It needs confirmation with a question, or if it interrupts or deletes."""
    preview = change.preview
    show_preview(change, output.format_preview(preview))
    if question or preview["interrupts_engine"] or preview["warnings"] or preview["backups_deleted"]:
        confirm(question or "Make this change?")
    print_operation(follow(change.send()))


def print_operation(operation: Any) -> None:
    """Print the state in which a command leaves an operation."""
    is_scheduled = operation.get("is_settled") and operation["state"] == "running"
    shown = operation | {"state": "deletion scheduled"} if is_scheduled else operation
    fields = "id cluster_id state"
    if operation.get("kind") == "back_up" and not output.wants_json():
        shown = shown | {"backup_id": _find_backup_id(operation)}
        fields += " backup_id"
    output.print_result(operation, output.format_fields(shown, fields))


def _find_backup_id(operation: Any) -> str | None:
    """Return the id that other commands need. The operation names only the backup's number."""
    _, number = operation["changes"]["backup"]
    try:
        backups = get_client().iterate("list_cluster_backups", cluster_id=operation["cluster_id"])
        return next((backup["id"] for backup in backups if backup["number"] == number), None)
    except FlowplaneError as error:
        # The backup was accepted, so the command must not report a failure.
        output.tell(f"Warning: The backup's id could not be read. {error}")
        return None


def read_cluster(name_or_id: str) -> Any:
    """Return the cluster."""
    return get_client().get_cluster(cluster_id=get_client().find_cluster_id(name_or_id))


def change_cluster(operation: str, name_or_id: str, question: str = "", **arguments: Any) -> None:
    """Run a change to one cluster."""
    run_change(preview_cluster_change(get_client(), operation, read_cluster(name_or_id), **arguments), question)
