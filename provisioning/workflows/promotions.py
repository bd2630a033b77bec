"""Deploys a version, with what it calls, to another cluster. The files exist here only in the request's memory."""

from __future__ import annotations

from urllib.parse import quote

from provisioning.domain.releases import Feature
from provisioning.selectors import ClusterDetail
from provisioning.workflows.changes import change, list_permissions
from provisioning.workflows.contract import ROUTES, Json
from provisioning.workflows.earlier_releases import can_use
from provisioning.workflows.reads import query
from tenants.actor import Actor


def read_bundle(actor: Actor, source: ClusterDetail, key: object, target: ClusterDetail) -> tuple[Json, list[str]]:
    """Return the body of a deployment, and what it leaves out. Raises as `query`."""
    bundle = query(actor, source, f"resources/{quote(str(key), safe='', errors='replace')}/bundle")
    origin = {"source_cluster_id": str(source.row.pk)} if can_use(target, Feature.CHANGE_LOG) else {}
    return make_deployment(bundle, origin), bundle["omissions"]


def make_deployment(bundle: Json, origin: Json) -> Json:
    """Return the body that deploys a bundle. Each file gets the members of `origin`."""
    files = [{"name": it["name"], "content_base64": it["content_base64"], **origin} for it in bundle["files"]]
    dialect = {"dialect": bundle["dialect"]} if bundle["dialect"] else {}
    return {"files": files, **dialect}


def promote(
    actor: Actor,
    source: ClusterDetail,
    key: str,
    target: ClusterDetail,
    *,
    preview_id: str,
    dry_run: bool,
    note: str = "",
) -> Json:
    """Return the target's deployment, or its preview. Raises as `change`."""
    for permission in list_permissions(ROUTES["deploy_models"]):
        actor.require(permission)
    body, omissions = read_bundle(actor, source, key, target)
    body |= {"preview_id": preview_id, "dry_run": dry_run}
    if note:
        body["note"] = note
    result = change(actor, target, "deploy_models", body=body)
    return {"omissions": omissions, "preview" if dry_run else "deployment": result}
