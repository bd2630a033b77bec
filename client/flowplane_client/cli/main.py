"""Puts the commands together, and gives each error its exit code."""

from __future__ import annotations

import io
import json
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from importlib.util import find_spec
from itertools import takewhile
from typing import Any

import click
from click.shell_completion import shell_complete

from flowplane_client import __version__
from flowplane_client.cli import (
    account,
    api,
    backups,
    clusters,
    common,
    env_files,
    imports,
    job_types,
    output,
    repairs,
    time_zone,
    workflows,
)
from flowplane_client.errors import FlowplaneError, InvalidRequest

INTERRUPTED = 130


class _Root(click.Group):
    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        # click stops at the first mistake, which may come before it has read this option.
        ctx.meta["names_json"] = "--json" in takewhile(lambda it: it != "--", args)
        with _usage_errors_as_json(ctx):
            return super().parse_args(ctx, args)

    def invoke(self, ctx: click.Context) -> Any:
        if isinstance(sys.stdout, io.TextIOWrapper):
            sys.stdout.reconfigure(errors="backslashreplace")
        try:
            with _usage_errors_as_json(ctx):
                return super().invoke(ctx)
        except FlowplaneError as error:
            ctx.exit(_report(error))
        except BrokenPipeError:
            raise  # click ends quietly
        except (OSError, UnicodeError) as error:
            ctx.exit(_report(FlowplaneError(str(error))))
        except KeyboardInterrupt, click.Abort:
            ctx.exit(INTERRUPTED)


@contextmanager
def _usage_errors_as_json(ctx: click.Context) -> Iterator[None]:
    try:
        yield
    except click.ClickException as error:
        if not ctx.meta["names_json"] or ctx.resilient_parsing:
            raise
        lacks_command = isinstance(error, click.exceptions.NoArgsIsHelpError)
        output.tell(json.dumps(InvalidRequest("Missing command." if lacks_command else error.format_message()).problem))
        ctx.exit(error.exit_code)


def _report(error: FlowplaneError) -> int:
    if output.wants_json():
        output.tell(json.dumps(error.problem))
    else:
        request = error.problem.get("request_id")
        output.tell(f"Error: {error}", *error.list_details(), f"({error.code}, request {request})" if request else "")
    return error.exit_code


@click.group("flowctl", cls=_Root, context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 120})
@click.version_option(__version__)
def main() -> None:
    """Manage Flowplane's clusters and workflows. Begin with `flowctl login URL`. CLUSTER is a name or an id."""


@main.command()
@click.argument("shell", type=click.Choice(["bash", "zsh", "fish"]))
def completion(shell: str) -> None:
    """Print a shell's completion script.

    For bash, add `eval "$(flowctl completion bash)"` to ~/.bashrc.
    """
    shell_complete(main, {}, "flowctl", "_FLOWCTL_COMPLETE", f"{shell}_source")


@main.command()
@click.option(
    "--allow-changes", is_flag=True, help="Add the tools that preview and apply changes, and processes as tools."
)
@click.option("--allow-variables", is_flag=True, help="Include variables, business keys and correlation keys.")
@click.option(
    "--cluster",
    "cluster_names",
    multiple=True,
    metavar="CLUSTER",
    help="Offer the processes of this cluster, even if that wakes it. By default, those of all awake clusters.",
)
def mcp(allow_changes: bool, allow_variables: bool, cluster_names: tuple[str, ...]) -> None:
    """Serve tools to an AI assistant, by MCP on standard input and output.

    The tools have your rights, and by default only read.
    """
    if cluster_names and not allow_changes:
        raise InvalidRequest("--cluster chooses the processes that can be started, so it needs --allow-changes.")
    if not find_spec("mcp"):
        raise InvalidRequest("This needs the extra `mcp`. Install the client again, with [mcp] after its path.")
    # The SDK is optional, and slow to import.
    from flowplane_client.assistant.server import serve  # noqa: PLC0415

    serve(common.get_client(), allows_changes=allow_changes, allows_variables=allow_variables, clusters=cluster_names)


def walk(command: click.Command = main, path: str = "flowctl") -> Iterator[tuple[str, click.Command]]:
    """Yield every group and command with its full name."""
    yield path, command
    for name, child in sorted(getattr(command, "commands", {}).items()):
        yield from walk(child, f"{path} {name}")


for _command in (
    *(account.login, account.logout, account.whoami, account.contexts, account.usage),
    *(clusters.clusters, clusters.wait, backups.backups, env_files.env, job_types.job_types, api.api),
    *(workflows.check, workflows.deploy, workflows.start, workflows.problems, imports.imports, time_zone.time_zone),
    *(repairs.retry, repairs.retry_now, repairs.move_timer, repairs.suspend, repairs.resume),
):
    main.add_command(_command)
# These work before and after a command's name.
for _, _command in walk():
    common.shared_option("--context", metavar="NAME", help="Use this login, whatever the environment says.")(_command)
    common.shared_option("--json", is_flag=True, help="Print the result, or the error, as JSON.")(_command)
