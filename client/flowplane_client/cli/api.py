"""The command that calls any operation."""

from __future__ import annotations

from dataclasses import asdict
from typing import Any

import click

from flowplane_client.cli import common, output
from flowplane_client.errors import InvalidRequest
from flowplane_client.operations import OPERATIONS, find_operation


def _read_parameters(pairs: tuple[str, ...]) -> dict[str, Any]:
    found: dict[str, list[str]] = {}
    for name, value in map(common.split_pair, pairs):
        if name in ("body", "if_match", "idempotency_key"):
            raise InvalidRequest(f"Use the option --{name.replace('_', '-')}.")
        found.setdefault(name, []).append(common.get_client().find_cluster_id(value) if name == "cluster_id" else value)
    return {name: values if len(values) > 1 else values[0] for name, values in found.items()}


@click.command()
@click.argument(
    "operation", required=False, shell_complete=lambda _c, _p, text: [it for it in OPERATIONS if it.startswith(text)]
)
@click.argument("pairs", nargs=-1, metavar="[NAME=VALUE]...")
@click.option("--body", metavar="JSON", help="An object, @FILE, or - for standard input.")
@click.option("--if-match", metavar="ETAG", help="Refuse the change unless the object still has this ETag.")
@click.option("--idempotency-key", help="Makes the whole command safe to repeat. Default: a random one.")
@click.option("--all", "all_pages", is_flag=True, help="Print the items of all pages as one array.")
@click.option("--wait", is_flag=True, help="Follow an accepted change, and print its last state.")
@common.timeout_option
@common.yes_option
def api(
    operation: str | None, pairs: tuple[str, ...], body: str | None, all_pages: bool, wait: bool, **headers: Any
) -> None:
    """Call any operation of the REST API, or list them all.

    The pairs fill the path and the query, and `cluster_id` may be a name: `flowctl api list_instances
    cluster_id=orders state=stuck`. Every change needs confirmation, except with `dry_run=true`.
    """
    if operation is None:
        output.print_list(map(asdict, OPERATIONS.values()), "operation=id method path")
        return
    route, client, arguments = find_operation(operation), common.get_client(), _read_parameters(pairs)
    path, query = route.locate(arguments)
    arguments |= {**headers, "body": None if body is None else common.read_json_text(body, "--body").encode()}
    if route.is_change(query):
        common.confirm(f"Send {route.method} {path}?")
    if all_pages:
        result: Any = list(client.iterate(route.id, **arguments))
    else:
        result = common.follow(client.send(route.id, **arguments)) if wait else client.call(route.id, **arguments)
    if isinstance(result, bytes):
        output.print_file(result)
    elif result is not None:
        output.print_json(result)
