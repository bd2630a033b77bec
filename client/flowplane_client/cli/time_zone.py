"""The command that shows and changes the time zone of a cluster's Camunda 7 models."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import click

from flowplane_client.cli import common, output


def _describe(zone: str | None) -> str:
    return zone or "UTC (not chosen)"


def _format_preview(preview: dict[str, Any]) -> Iterator[str]:
    yield f"Time zone: {_describe(preview['previous_time_zone'])} -> {_describe(preview['time_zone'])}"
    for timer in preview["timers"]:
        yield f"{timer['process_id']}, {timer['element_id']}: {timer['timer']}"
        yield f"  Without the change: {output.format_value(timer['previous_due_times'])}"
        yield f"  With the change:    {output.format_value(timer['due_times'])}"
    if unlisted_count := preview["timer_count"] - len(preview["timers"]):
        yield f"{unlisted_count:,} later timer start events are left out."
    yield from preview["warnings"]


@click.command("time-zone")
@common.cluster_argument
@click.argument("zone", required=False)
@common.dry_run_option
@common.yes_option
def time_zone(cluster: str, zone: str | None) -> None:
    """Show or change the time zone of Camunda 7 models.

    ZONE is that of Camunda 7's JVM, such as Europe/Berlin or UTC. A change first shows the next due times of the timer
    start events.
    """
    client = common.get_client()
    cluster_id = client.find_cluster_id(cluster)
    if zone is None:
        setting = client.call("get_time_zone", cluster_id=cluster_id)
        output.print_result(setting, [_describe(setting["time_zone"])])
        return
    body = {"time_zone": zone}
    preview = client.call("set_time_zone", cluster_id=cluster_id, body=body, dry_run=True)
    if common.get_option("dry_run"):
        output.print_result(preview, _format_preview(preview))
        return
    if preview["previous_time_zone"] == zone:
        output.print_result(preview, ["No changes."])
        return
    output.tell(*_format_preview(preview))
    common.confirm("Change the time zone?")
    changed = client.call("set_time_zone", cluster_id=cluster_id, body=body | {"preview_id": preview["preview_id"]})
    output.print_result(changed, [f"Camunda 7 models now run in {zone}."])
