"""Stores the records of Camunda 7's deployments, and the cluster's tenant id and time zone."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.records import events as e
from flowplane_engine.view.history.tables.rows import to_json

if TYPE_CHECKING:
    import sqlite3

    from flowplane_engine.core.tables.snapshot_rows import Tables

EVENTS: Final = (e.ControlsChanged, e.DeploymentRecorded, e.DeploymentDeleted)


def apply_event(database: sqlite3.Connection, event: e.Event) -> None:
    """Store one of the `EVENTS`."""
    if isinstance(event, e.ControlsChanged):
        database.execute("REPLACE INTO tenant VALUES (1, ?)", (event.controls.tenant_id,))
        database.execute("REPLACE INTO time_zone VALUES (1, ?)", (event.controls.time_zone,))
    elif isinstance(event, e.DeploymentRecorded):
        other_files = to_json([file.name for file in event.files if not file.versions])
        row = event.key, event.name, event.source, event.time, other_files
        database.execute("REPLACE INTO deployments VALUES (?, ?, ?, ?, ?)", row)
        versions = [(key, event.key, key in event.borrowed) for key in event.versions]
        database.executemany("REPLACE INTO deployment_versions VALUES (?, ?, ?)", versions)
    elif isinstance(event, e.DeploymentDeleted):
        database.execute("DELETE FROM deployments WHERE key = ?", (event.key,))
        database.execute("DELETE FROM deployment_versions WHERE deployment = ?", (event.key,))


def list_changes(database: sqlite3.Connection, tables: Tables) -> list[e.Event]:
    """Return the events that lead to a snapshot."""
    known = {key for (key,) in database.execute("SELECT key FROM deployments")}
    deleted = known - {record.key for record in tables.deployments}
    return [e.ControlsChanged(tables.controls), *map(e.DeploymentDeleted, deleted), *tables.deployments]


def read_tenant(database: sqlite3.Connection) -> str:
    """Return the cluster's tenant id, or ""."""
    return next((str(tenant_id) for (tenant_id,) in database.execute("SELECT id FROM tenant")), "")


def read_time_zone(database: sqlite3.Connection) -> str:
    """Return the time zone of Camunda 7's models, or ""."""
    return next((str(zone) for (zone,) in database.execute("SELECT name FROM time_zone")), "")
