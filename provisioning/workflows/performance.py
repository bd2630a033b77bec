"""The tables of a process's performance as CSV. Durations are whole milliseconds, which every locale reads alike."""

from __future__ import annotations

from collections.abc import Iterator
from urllib.parse import quote

from django.http import HttpResponse

from billing.documents.download import csv_response
from billing.documents.exports import Cell
from common.errors import Conflict, InvalidRequest
from provisioning.selectors import ClusterDetail
from provisioning.workflows.contract import Json
from provisioning.workflows.download import format_sheet_time, link_instance, to_cell
from provisioning.workflows.reads import query
from tenants import audit
from tenants.actor import Actor
from tenants.roles import Permission

_DURATIONS = {
    "Completed": "completed_count",
    "Median (ms)": "median_ms",
    "95th percentile (ms)": "p95_ms",
    "Mean (ms)": "mean_ms",
}
_INSTANCES = {"Started": "started_count", "Cancelled": "canceled_count", **_DURATIONS, "Within target": "met_count"}
# For each table: the member of the answer that each column has. The version comes before them.
TABLES = {
    "time": {"From (UTC)": "start_at", **_INSTANCES},
    "versions": {
        **_INSTANCES,
        "Running": "running_count",
        "Median age (ms)": "median_age_ms",
        "Oldest (ms)": "oldest_age_ms",
        "Running at risk": "at_risk_count",
        "Running late": "late_count",
    },
    "steps": {
        "Step": "name",
        "Step ID": "element_id",
        **_DURATIONS,
        "Mean waiting (ms)": "mean_waiting_ms",
        "Mean working (ms)": "mean_working_ms",
        "Open": "open_count",
        "Mean time open (ms)": "mean_open_ms",
        "Longest time open (ms)": "longest_open_ms",
    },
    "split": {"Value": "value", **_DURATIONS, "Within target": "met_count"},
    "slowest": {
        "Instance": "instance_key",
        "Business key": "business_key",
        "Started (UTC)": "started_at",
        "Ended (UTC)": "ended_at",
        "Duration (ms)": "duration_ms",
        "Age (ms)": "age_ms",
        "Link": "link",
    },
}


def download_performance(
    actor: Actor, cluster: ClusterDetail, process_id: str, table: str, wanted: Json
) -> HttpResponse:
    """Record a download, and return one table. Raises what `query` does."""
    if table not in TABLES:
        raise InvalidRequest(f"The table must be one of: {', '.join(TABLES)}.", field="table")
    if table == "split":
        actor.require(Permission.VARIABLES_READ)
    answer = query(actor, cluster, f"processes/{quote(process_id, safe='')}/performance", wanted)
    # A file stays incomplete, while the page has all figures a minute later.
    if answer["is_summing"] or answer["view"]["state"] == "rebuilding":
        raise Conflict("The cluster is still adding instances to these figures. Try again in a minute.")
    audit.record(actor, action="cluster.workflows_downloaded", target=cluster.row)
    columns = {"Version": "version", **TABLES[table]}
    # Without this column, a period of which the cluster knows nothing would read as one in which nothing happened.
    columns["May lack instances before (UTC)"] = "complete_since_at"
    figures = (row | {"complete_since_at": answer["complete_since_at"]} for row in _list_rows(answer, table))
    rows = ([_format(cluster, row, member) for member in columns.values()] for row in figures)
    return csv_response(f"performance-{table}", list(columns), rows)


def _list_rows(answer: Json, table: str) -> Iterator[Json]:
    if table == "versions":
        if answer["summary"]["version"] is None:
            yield answer["summary"]
        yield from answer["versions"]
        return
    for figures in filter(None, (answer, answer["compared"])):
        rows = figures["slots" if table == "time" else table]
        yield from ({"version": figures["summary"]["version"], **row} for row in rows)
        if table == "slowest":
            # In one column, a spreadsheet would count the age of a running instance as a duration.
            yield from (row | {"duration_ms": None, "age_ms": row["duration_ms"]} for row in figures["oldest"])


def _format(cluster: ClusterDetail, row: Json, member: str) -> Cell:
    if member == "link":
        return link_instance(cluster, row["instance_key"])
    if (value := row.get(member)) is None:
        return {"version": "All", "value": "(other values)"}.get(member, "")
    if member == "value":
        return "(not set)" if value == "null" else to_cell({"value": value, "is_cut_off": False})
    if member.endswith("_at"):
        return format_sheet_time(value)
    return str(value)
