"""Commands for clusters and their operations."""

from __future__ import annotations

import unicodedata
from typing import Any

import click

from flowplane_client.changes import preview_call, preview_cluster_change
from flowplane_client.cli import common, output
from flowplane_client.cli.common import change_cluster, change_options, cluster_argument, drop_unset, get_client
from flowplane_client.errors import InvalidRequest

_STAGE = click.Choice(["dev", "test", "stage", "prod"], case_sensitive=False)
_protected = click.option("--protected/--unprotected", "is_protected", default=None, help="Deletion protection.")
_archive_days = click.option("--archive-days", type=int, help="Days of point-in-time recovery; 0 for off.")
_max_disk = click.option("--max-disk-gib", type=int, help="Let each node's disk grow up to this; 0 for never.")
_max_size = click.option("--max-size", help="Let the memory grow up to this size's; '' for never.")
_sleep = click.option("--sleep/--no-sleep", "sleeps_when_unused", default=None, help="Sleep when it is unused.")
_sleep_with_webhooks = click.option(
    "--sleep-with-webhooks/--no-sleep-with-webhooks",
    "sleeps_with_webhooks",
    default=None,
    help="On Kubernetes, sleep although a webhook's sender may give up during a wake.",
)
_tag = click.option("--tag", multiple=True, metavar="KEY=VALUE", help="Set a tag.")


@click.group()
def clusters() -> None:
    """List, create, change and delete clusters."""


@clusters.command("list")
@click.option("--stage", type=_STAGE, help="Only this stage.")
@click.option("--region", help="Only this region.")
@click.option("--tag", multiple=True, metavar="KEY[=VALUE]", help="Only list the clusters with this tag.")
def list_clusters(**filters: Any) -> None:
    """List the clusters."""
    columns = "name status=phase stage region size=plan_type release id asleep=is_asleep"
    output.print_list(get_client().iterate("list_clusters", limit=100, **filters), columns)


@clusters.command()
@cluster_argument
def get(cluster: str) -> None:
    """Show a cluster."""
    found = common.read_cluster(cluster)
    fields = (
        "name id status=phase stage region size=plan_type release upgrades tags endpoint protected=is_protected "
        "sleeps_when_unused sleep_warning asleep=is_asleep "
        "max_disk_gib max_size growth_warnings last_backup_at delete_after current_operation"
    )
    conditions = output.format_table(found["conditions"], "condition=type status message")
    output.print_result(found, [*output.format_fields(found, fields), " ", *conditions])


@clusters.command()
@click.argument("name")
@click.option("--stage", type=_STAGE, default="dev", show_default=True, help="The cluster's purpose.")
@click.option("--size", "plan_type", default="small", show_default=True, help="See `flowctl api get_catalogue`.")
@click.option("--channel", default="stable", show_default=True, help="The line of releases to follow.")
@click.option("--release", help="Default: the channel's.")
@click.option("--region", help="Default: the least utilized region.")
@click.option("--from-backup", type=click.UUID, help="Start with this backup's data.")
@click.option("--disk-gib", type=int, help="Each node's disk. Default: the size's, or the original's expanded one.")
@_archive_days
@_max_disk
@_max_size
@_sleep
@_sleep_with_webhooks
@_protected
@_tag
@change_options
def create(tag: tuple[str, ...], from_backup: object, **fields: Any) -> None:
    """Create a cluster."""
    fields |= {"tags": dict(map(common.split_pair, tag)) or None, "from_backup": from_backup and str(from_backup)}
    common.run_change(preview_call(get_client(), "create_cluster", body=drop_unset(fields)))


@clusters.command()
@cluster_argument
@click.option("--name", help="The new name.")
@click.option("--stage", type=_STAGE, help="The new stage.")
@click.option("--backup-every-hours", type=int, help="Hours between backups; 0 for manual backups only.")
@click.option("--backups-kept", type=int, help="How many scheduled backups to keep.")
@_archive_days
@_max_disk
@_max_size
@_sleep
@_sleep_with_webhooks
@_protected
@_tag
@click.option("--remove-tag", multiple=True, metavar="KEY", help="Remove a tag.")
@change_options
def change(cluster: str, tag: tuple[str, ...], remove_tag: tuple[str, ...], **fields: Any) -> None:
    """Change a cluster's settings. Others stay as they are."""
    found, body = common.read_cluster(cluster), drop_unset(fields)
    if tag or remove_tag:
        removed = {unicodedata.normalize("NFC", key.partition("=")[0].strip()) for key in (*remove_tag, *tag)}
        kept = {key: value for key, value in found["tags"].items() if key not in removed}
        body["tags"] = kept | dict(map(common.split_pair, tag))
    if not body:
        raise InvalidRequest("Name a setting to change. `flowctl clusters change --help` lists them.")
    common.run_change(preview_cluster_change(get_client(), "update_cluster", found, body=body))


@clusters.command()
@cluster_argument
@click.argument("size")
@change_options
def resize(cluster: str, size: str) -> None:
    """Give a cluster another size."""
    change_cluster("resize_cluster", cluster, "Resize this cluster?", body={"plan_type": size})


@clusters.command()
@cluster_argument
@click.argument("gib", type=int)
@change_options
def expand_disk(cluster: str, gib: int) -> None:
    """Give each node a larger disk, without a restart."""
    change_cluster("expand_disk", cluster, "Expand this cluster's disk?", body={"disk_gib": gib})


@clusters.command()
@cluster_argument
@click.argument("release")
@change_options
def upgrade(cluster: str, release: str) -> None:
    """Back up a cluster, and upgrade its engine."""
    change_cluster("upgrade_cluster", cluster, "Upgrade this cluster?", body={"release": release})


@clusters.command()
@cluster_argument
@change_options
def suspend(cluster: str) -> None:
    """Stop a cluster's engine, and keep its data."""
    change_cluster("suspend_cluster", cluster, "Suspend this cluster?")


@clusters.command()
@cluster_argument
@change_options
def resume(cluster: str) -> None:
    """Start a suspended cluster."""
    change_cluster("resume_cluster", cluster)


@clusters.command()
@cluster_argument
@click.option("--purge", is_flag=True, help="Delete the data and all backups now, without an undo window.")
@change_options
def delete(cluster: str, purge: bool) -> None:
    """Stop a cluster, and delete its data after the undo window."""
    # A purge may be meant for a deleted cluster whose name a new one has taken.
    cluster_id = get_client().find_cluster_id(cluster, prefers_live=not purge)
    change_cluster("delete_cluster", cluster_id, "Delete this cluster?", purge=purge)


@clusters.command()
@cluster_argument
@change_options
def undo_deletion(cluster: str) -> None:
    """Bring a cluster back during its undo window."""
    change_cluster("restore_cluster", get_client().find_cluster_id(cluster, prefers_live=False))


@click.command()
@click.argument("operation", type=click.UUID)
@common.timeout_option
def wait(operation: object) -> None:
    """Follow a cluster's operation, for example after --no-wait."""
    common.print_operation(common.follow(get_client().send("get_operation", operation_id=operation)))
