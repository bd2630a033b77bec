"""The command that limits a cluster's credential to job types."""

from __future__ import annotations

from typing import Any

import click

from flowplane_client.cli import output
from flowplane_client.cli.common import cluster_argument, get_client
from flowplane_client.errors import InvalidRequest


@click.command("job-types")
@cluster_argument
@click.argument("credential")
@click.option(
    "--set", "job_types", multiple=True, metavar="TYPE", help="Replace the list. Repeat it for each job type."
)
@click.option("--scope", multiple=True, help="The credential's new scopes, if it has some that would bypass the list.")
def job_types(cluster: str, credential: str, job_types: tuple[str, ...], scope: tuple[str, ...]) -> None:
    """Show or set the job types to which a credential is limited.

    CREDENTIAL is its name, its id or its client id.
    """
    if scope and not job_types:
        raise InvalidRequest("--scope needs --set.")
    client = get_client()
    cluster_id = client.find_cluster_id(cluster)
    path = {"cluster_id": cluster_id, "credential_id": _find_credential_id(cluster_id, credential)}
    if job_types:
        body = {"job_types": list(job_types)}
        if scope:
            body["scopes"] = " ".join(scope).replace(",", " ").split()
        result = client.set_credential_job_types(**path, body=body)
    else:
        result = client.get_credential_job_types(**path)
    output.print_result(result, _describe(result))


def _find_credential_id(cluster_id: str, given: str) -> str:
    for credential in get_client().iterate("list_cluster_credentials", cluster_id=cluster_id):
        if given in (credential["name"], credential["id"], credential["client_id"]):
            return str(credential["id"])
    raise InvalidRequest(f"This cluster has no credential “{given}”.")


def _describe(result: dict[str, Any]) -> list[str]:
    if not result["is_limited"]:
        return ["This credential is not limited to job types."]
    return list(result["job_types"]) or [
        "This credential gets no job, because the cluster has no list of its job types. Enter them with --set."
    ]
