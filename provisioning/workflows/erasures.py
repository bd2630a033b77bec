"""Adds to an erasure's report what only the control plane knows: which backups still have the data."""

from __future__ import annotations

from datetime import datetime

from provisioning.selectors import ClusterDetail
from provisioning.selectors.erased_backups import StoredBackups
from provisioning.workflows.contract import Json
from tenants.actor import Actor
from tenants.roles import Permission

_EVALUATIONS_STAY = (
    "The engine 1.7.0 does not erase the evaluations of decisions that clients have requested directly. Delete each "
    "with POST /v2/decision-instances/KEY/deletion, or erase their business key with the engine 1.8.0 or later."
)
_UNLISTED_BACKUPS = (
    "Flowplane’s database was restored, and does not list all backups with this data yet. They will not expire, so "
    "delete them when this report names them."
)


def add_backups(actor: Actor, cluster: ClusterDetail, response: Json) -> Json:
    """Return a report, or a list of them, with the member `backups` and a note on what an earlier engine leaves."""
    reports = [it for it in response.get("items", [response]) if "log_clean_at" in it]
    for report in reports:
        if "evaluation_count" not in report:
            report["notes"].append(_EVALUATIONS_STAY)
    if reports and Permission.CLUSTERS_READ in actor.permissions:
        backups = StoredBackups(actor, cluster.row)
        for report in reports:
            remains = backups.find_before(datetime.fromisoformat(report["log_clean_at"]))
            if remains.unlisted_count:
                report["notes"].append(_UNLISTED_BACKUPS)
            has_remains = remains.clean_at or remains.to_delete or remains.unlisted_count
            report["backups"] = {
                "is_clean": report["state"] == "clean" and not has_remains,
                "clean_at": remains.clean_at and remains.clean_at.isoformat().replace("+00:00", "Z"),
                "expiring_count": remains.expiring_count,
                "to_delete": list(map(str, remains.to_delete)),
            }
    return response
