"""Adds to an erasure's report what only the control plane knows: which backups still have the data."""

from __future__ import annotations

from datetime import datetime

from provisioning.selectors import ClusterDetail
from provisioning.selectors.erased_backups import StoredBackups
from provisioning.workflows.contract import Json
from tenants.actor import Actor
from tenants.roles import Permission


def add_backups(actor: Actor, cluster: ClusterDetail, response: Json) -> Json:
    """Return a report, or a list of them, with the member `backups`."""
    reports = [it for it in response.get("items", [response]) if "log_clean_at" in it]
    if reports and Permission.CLUSTERS_READ in actor.permissions:
        backups = StoredBackups(actor, cluster.row)
        for report in reports:
            remains = backups.find_before(datetime.fromisoformat(report["log_clean_at"]))
            report["backups"] = {
                "is_clean": report["state"] == "clean" and not remains.clean_at and not remains.to_delete,
                "clean_at": remains.clean_at and remains.clean_at.isoformat().replace("+00:00", "Z"),
                "expiring_count": remains.expiring_count,
                "to_delete": list(map(str, remains.to_delete)),
            }
    return response
