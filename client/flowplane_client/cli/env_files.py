"""The command that connects an application to a cluster."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import click

from flowplane_client.cli import output
from flowplane_client.cli.common import cluster_argument, confirm, drop_unset, get_client, yes_option
from flowplane_client.errors import InvalidRequest, Unavailable
from flowplane_client.files import replacing

FORMATS = ("shell", "powershell", "docker", "kubernetes", "spring", "dotenv")
WORKER_SCOPES = "instances:read instances:write jobs:work messages:publish models:deploy user_tasks:work"


@click.command()
@cluster_argument
@click.option("--new-credential", "name", metavar="NAME", help="Create a credential, and include its secret.")
@click.option(
    "--scope",
    multiple=True,
    help="The credential's scopes. Default: those of a worker. Engines before 1.7.0 need `all`.",
)
@click.option("--expires", "expires_at", metavar="DATE", help="When the new credential expires.")
@click.option("--format", "kind", type=click.Choice(FORMATS), default="shell", show_default=True)
@click.option("--file", type=click.Path(dir_okay=False, path_type=Path), help="Write a file that only you can read.")
@yes_option
def env(cluster: str, kind: str, file: Path | None, scope: tuple[str, ...], **fields: Any) -> None:
    """Print the env file for a cluster's clients and workers.

    Without --new-credential, it has placeholders for the client id and secret.
    """
    credential = drop_unset(fields)
    if (credential or scope) and "name" not in credential:
        raise InvalidRequest("--scope and --expires need --new-credential.")
    if credential and scope != ("all",):
        credential["scopes"] = " ".join(scope or [WORKER_SCOPES]).replace(",", " ").split()
    cluster_id = get_client().find_cluster_id(cluster)
    if file:
        if (file := file.expanduser()).exists():
            confirm(f"Replace {file}?")
        # The secret is shown once, so the file is opened first.
        with replacing(file) as target:
            target.write(_fetch(cluster_id, kind, credential))
        output.print_result({"file": str(file)}, [f"Wrote {file}."])
    elif output.wants_json():
        output.print_json({"content": _fetch(cluster_id, kind, credential)})
    else:
        output.print_file(_fetch(cluster_id, kind, credential).encode())


def _fetch(cluster_id: str, kind: str, credential: dict[str, Any]) -> str:
    client = get_client()
    if not credential:
        return str(client.get_env_file(cluster_id=cluster_id, format=kind).decode())
    created = client.create_cluster_credential(cluster_id=cluster_id, body=credential)
    if not created.get("env_files"):
        client.revoke_cluster_credential(cluster_id=cluster_id, credential_id=created["id"])
        cause = (
            "The cluster has no address yet"
            if created.get("client_secret")
            else "The response with the secret was lost"
        )
        raise Unavailable(f"{cause}, so the new credential was revoked. Try again.")
    return str(created["env_files"][kind])
