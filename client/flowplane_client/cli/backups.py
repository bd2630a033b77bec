"""Commands for backups."""

from __future__ import annotations

from uuid import UUID

import click

from flowplane_client.changes import preview_call
from flowplane_client.cli import output
from flowplane_client.cli.common import change_cluster, change_options, cluster_argument, get_client, run_change

_backup = click.argument("backup", type=click.UUID)


@click.group()
def backups() -> None:
    """List, take, test, restore and delete backups."""


@backups.command("list")
@click.argument("cluster", required=False)
def list_backups(cluster: str | None) -> None:
    """List a cluster's backups, or all, including those of deleted clusters."""
    client = get_client()
    cluster_id = None if cluster is None else client.find_cluster_id(cluster)
    found = client.iterate("list_cluster_backups" if cluster_id else "list_backups", cluster_id=cluster_id, limit=100)
    output.print_list(found, "id cluster=cluster_name state created=created_at tested=verified_at release")


@backups.command()
@cluster_argument
@change_options
def create(cluster: str) -> None:
    """Take a backup while the engine keeps serving."""
    change_cluster("back_up_cluster", cluster)


@backups.command("test")
@_backup
@change_options
def run_restore_test(backup: UUID) -> None:
    """Restore a backup to a temporary copy."""
    run_change(preview_call(get_client(), "drill_backup", backup_id=backup))


@backups.command()
@cluster_argument
@_backup
@change_options
def restore(cluster: str, backup: UUID) -> None:
    """Replace a cluster's data with a backup."""
    change_cluster("restore_backup", cluster, "Replace this cluster's data?", body={"backup": str(backup)})


@backups.command()
@_backup
@change_options
def delete(backup: UUID) -> None:
    """Delete a backup permanently."""
    run_change(preview_call(get_client(), "delete_backup", backup_id=backup), f"Delete the backup {backup}?")
