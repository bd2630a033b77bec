"""The command that connects an application to a cluster."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import click

from flowplane_client.cli import output
from flowplane_client.cli.common import cluster_argument, confirm, drop_unset, get_client, yes_option
from flowplane_client.errors import FlowplaneError, InvalidRequest, Unavailable
from flowplane_client.files import replacing

FORMATS = ("shell", "powershell", "docker", "kubernetes", "spring", "dotenv")
WORKER_SCOPES = "instances:read instances:write jobs:work messages:publish models:deploy user_tasks:work"
LIMITED_SCOPE = "jobs:work_listed"
# Migrating several instances in one request is a batch operation.
PRESETS = {"camunda7": f"{WORKER_SCOPES} workflows:write"}


@click.command()
@cluster_argument
@click.option("--new-credential", "name", metavar="NAME", help="Create a credential, and include its secret.")
@click.option(
    "--scope",
    multiple=True,
    help="The credential's scopes. Default: those of a worker. `camunda7` stands for those of a Camunda 7 application. "
    "Engines before 1.7.0 need `all`.",
)
@click.option(
    "--job-type",
    "job_types",
    multiple=True,
    metavar="TYPE",
    help="Limit the credential to jobs of this type. Repeat it for several.",
)
@click.option("--expires", "expires_at", metavar="DATE", help="When the new credential expires.")
@click.option("--format", "kind", type=click.Choice(FORMATS), default="shell", show_default=True)
@click.option("--file", type=click.Path(dir_okay=False, path_type=Path), help="Write a file that only you can read.")
@yes_option
def env(
    cluster: str, kind: str, file: Path | None, scope: tuple[str, ...], job_types: tuple[str, ...], **fields: Any
) -> None:
    """Print the env file for a cluster's clients and workers.

    Without --new-credential, it has placeholders for the client id and secret.
    """
    credential = drop_unset(fields)
    if (credential or scope or job_types) and "name" not in credential:
        raise InvalidRequest("--scope, --job-type and --expires need --new-credential.")
    if job_types:
        credential["scopes"] = [LIMITED_SCOPE, *(name for name in _read_scopes(scope) if name != "jobs:work")]
    elif credential and scope != ("all",):
        credential["scopes"] = _read_scopes(scope or (WORKER_SCOPES,))
    cluster_id = get_client().find_cluster_id(cluster)
    if file:
        if (file := file.expanduser()).exists():
            confirm(f"Replace {file}?")
        # The secret is shown once, so the file is opened first.
        with replacing(file) as target:
            target.write(_fetch(cluster_id, kind, credential, job_types))
        output.print_result({"file": str(file)}, [f"Wrote {file}."])
    elif output.wants_json():
        output.print_json({"content": _fetch(cluster_id, kind, credential, job_types)})
    else:
        output.print_file(_fetch(cluster_id, kind, credential, job_types).encode())


def _read_scopes(options: tuple[str, ...]) -> list[str]:
    names = " ".join(options).replace(",", " ").split()
    return " ".join(PRESETS.get(name, name) for name in names).split()


def _fetch(cluster_id: str, kind: str, credential: dict[str, Any], job_types: tuple[str, ...]) -> str:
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
    if job_types:
        path = {"cluster_id": cluster_id, "credential_id": created["id"]}
        try:
            client.set_credential_job_types(**path, body={"job_types": list(job_types)})
        except FlowplaneError:
            # Nobody has seen its secret, and its name must be free for the next attempt.
            client.revoke_cluster_credential(**path)
            raise
    return str(created["env_files"][kind])
