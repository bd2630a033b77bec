"""Undoes an entry of a cluster's change log, with the ordinary operations that the cluster has planned for it."""

from __future__ import annotations

from typing import Any
from urllib.parse import quote

from common.errors import Conflict, ControlPlaneError
from provisioning.errors import OutcomeUnknown
from provisioning.selectors import ClusterDetail
from provisioning.workflows.changes import change, list_permissions
from provisioning.workflows.contract import ROUTES, Json, max_length
from provisioning.workflows.promotions import make_deployment
from provisioning.workflows.reads import query
from tenants.actor import Actor
from tenants.roles import Permission

_STALE = "There was another change since the preview. Nothing was undone. Check the new preview."
_LATER_WORK = "UNDOES_LATER_WORK"
# What a deployment's entry calls each kind of model.
_NOUNS = {"process": "process", "dmn": "DMN file", "form": "form"}


def list_needed(plan: Json) -> list[Permission]:
    """Return the permissions of a plan's operations."""
    return [it for step in plan["steps"] for it in list_permissions(ROUTES[step["operation"]])]


def _is_deployment(plan: Json) -> bool:
    """Return whether a plan deploys earlier files again."""
    return any(step["operation"] == "deploy_models" for step in plan["steps"])


def _read_replaced(actor: Actor, cluster: ClusterDetail, change_id: str) -> Json:
    """Return the body of the deployment that undoes another one. Raises as `query`."""
    bundle = query(actor, cluster, f"{_locate(change_id)}/bundle")
    versions = ", ".join(f"version {it['version']} of {it['id']}" for it in bundle["files"])
    return make_deployment(bundle, {}) | {"note": f"Back to {versions}"[: max_length("NewDeployment", "note")]}


def undo_change(
    actor: Actor, cluster: ClusterDetail, change_id: str, *, preview_id: str, dry_run: bool = False, note: str = ""
) -> Json:
    """Return what was changed, or what would be. Raises as `change`."""
    actor.require(Permission.WORKFLOWS_WRITE)
    entry = query(actor, cluster, _locate(change_id))
    plan = entry["undo"]
    if plan["refusal"]:
        raise Conflict(plan["refusal"])
    for permission in list_needed(plan):
        actor.require(permission)
    if preview_id not in ("", plan["preview_id"]):
        raise Conflict(_STALE)
    result = {name: plan[name] for name in ("differences", "warnings", "preview_id")}
    result["staying_models"] = plan.get("staying_models", [])
    if _is_deployment(plan):
        body = _read_replaced(actor, cluster, change_id) | ({"note": note} if note else {})
        preview = change(actor, cluster, "deploy_models", body=body | {"dry_run": True, "problems_only": not dry_run})
        if dry_run:
            for file in preview["files"]:
                _warn_only_of_later_work(file, entry)
            return result | {"preview": preview}
        # The plan's id covers the time up to this dry run, and the engine checks the dry run's id as it deploys.
        if query(actor, cluster, _locate(change_id))["undo"]["preview_id"] != plan["preview_id"]:
            raise Conflict(_STALE)
        body["preview_id"] = preview["preview_id"]
        result["deployment"] = change(actor, cluster, "deploy_models", body=body)
    elif not dry_run:
        _run_steps(actor, cluster, plan["steps"])
    return result


def _warn_only_of_later_work(file: Json, entry: Json) -> None:
    """The engine warns of all that follows a file, but the entry's own versions are what the user wants to undo."""
    deployed: Json = {it["name"]: it["after"] for it in entry["differences"]}
    replaced = [it for it in file["models"] if it["latest_version"] not in (None, it["version"])]
    own_versions: list[Any] = [deployed.get(f"Version of {_NOUNS[it['kind']]} {it['id']}") for it in replaced]
    if not all(own_versions):
        # The file only comes along, as one to which a replaced process was bound.
        return
    file["warnings"] = [it for it in file["warnings"] if it["code"] != _LATER_WORK]
    for model, own_version in zip(replaced, own_versions, strict=True):
        first, last = int(own_version) + 1, model["latest_version"]
        if first <= last:
            versions = f"version {last}" if first == last else f"versions {first} to {last}"
            message = f"This also undoes the later work of {versions} of {model['id']!r}."
            file["warnings"].append({"element_id": "", "code": _LATER_WORK, "message": message})


def _run_steps(actor: Actor, cluster: ClusterDetail, steps: list[Json]) -> None:
    for done_count, step in enumerate(steps):
        try:
            change(actor, cluster, step["operation"], step["name"], step["body"], if_match=step["if_match"])
        except ControlPlaneError as error:
            if not done_count:
                raise
            # This error keeps the audit events of the earlier steps.
            raise OutcomeUnknown(f"Only {done_count} of {len(steps)} versions were deleted. {error.message}") from None


def _locate(change_id: str) -> str:
    return f"changes/{quote(change_id, safe='', errors='replace')}"
