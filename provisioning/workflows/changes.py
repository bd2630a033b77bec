"""Sends a change to a cluster's view, and audits it."""

from __future__ import annotations

import re
from collections.abc import Mapping
from functools import partial
from typing import Any
from urllib.parse import quote, urlencode

from django.db import transaction

from common.errors import Conflict, InvalidRequest, NotFound
from provisioning import policy
from provisioning.domain.releases import Feature, supports
from provisioning.errors import OutcomeUnknown
from provisioning.selectors import ClusterDetail
from provisioning.workflows.audit_rules import RULES
from provisioning.workflows.calls import encode, make_task_mover, send
from provisioning.workflows.candidate_groups import warn_of_unknown_groups
from provisioning.workflows.contract import ROUTES, Json, ViewRoute, members_of
from provisioning.workflows.earlier_releases import (
    channels_refusal,
    check_members,
    check_precondition,
    check_repair_type,
    complete_dry_run,
    kind_refusal,
    report_refusal,
)
from provisioning.workflows.erasures import add_backups
from provisioning.workflows.filters import check_filter
from provisioning.workflows.reads import check_not_inherited, query
from provisioning.workflows.task_people import check_assignee
from tenants import audit
from tenants.actor import Actor
from tenants.roles import Permission


def change(
    actor: Actor,
    cluster: ClusterDetail,
    operation: str,
    name: object = "",
    body: Mapping[str, Any] | None = None,
    *,
    if_match: str | None = None,
    idempotency_key: str = "",
    traceparent: str = "",
) -> Json:
    """Run an operation of the contract, or with `dry_run` only preview it. `name` is its path's variable part.

    The result has `is_replay` if it is that of an earlier request, which already has its audit event.
    Raises as `query`. After `OutcomeUnknown` the transaction has an audit event, and should be committed.
    """
    route, content = ROUTES[operation], dict(body or {})
    for permission in list_permissions(route):
        actor.require(permission)
    _check_name(route, str(name))
    if route.kinds:
        policy.enforce(kind_refusal(cluster, operation, content["kind"]))
    if operation == "create_webhook" and content.keys() & {"kind", "headers", "routing_key"}:
        policy.enforce(channels_refusal(cluster))
    if operation == "deploy_models" and content.get("separately"):
        policy.enforce(report_refusal(cluster))
    if operation == "start_repair":
        check_repair_type(cluster, content["action"]["type"])
    if operation in (
        "start_repair",
        "set_job_limit",
        "change_task",
        "complete_task",
        "start_instance",
        "publish_message",
        "deploy_models",
    ):
        check_members(cluster, route.body, {member: it for member, it in content.items() if member != "filter"})
    if operation == "deploy_models":
        for file in content["files"]:
            check_members(cluster, "DeploymentFile", file)
    if operation == "start_repair":
        return _start_repair(actor, cluster, route, content)
    if operation == "start_erasure":
        return add_backups(actor, cluster, _run(actor, cluster, route, "", content | {"requested_by": actor.label}))
    if operation == "erase_change_values":
        content["requested_by"] = actor.label
    if operation in (
        "create_export",
        "create_source",
        "change_export",
        "change_source",
        "store_connector_secret",
        "store_draft",
        "store_cluster_variable",
    ):
        check_members(cluster, route.kinds[content["kind"]]["body"] if route.kinds else route.body, content)
    if operation in ("assign_task", "change_tasks") and content.get("assignee") is not None:
        check_members(cluster, route.body, content)
        clear = make_task_mover(actor, cluster).clear
        content["assignee"] = check_assignee(actor, cluster.row.pk, content["assignee"], clear)
    if operation == "add_task_comment":
        check_not_inherited(actor, cluster, quote(str(name), safe="", errors="replace"))
    if operation == "delete_erasure":
        _check_no_backup_has(actor, cluster, str(name))
    return _run(
        actor,
        cluster,
        route,
        str(name),
        content,
        check_precondition(cluster, route, if_match),
        idempotency_key=idempotency_key,
        traceparent=traceparent,
    )


def list_permissions(route: ViewRoute) -> list[Permission]:
    """Return all that a route needs."""
    return [*map(Permission, route.scopes), *filter(None, [] if route.method == "GET" else [RULES[route.id].needs])]


def changes_nothing(route: ViewRoute) -> bool:
    """Return whether a route is no GET only because it has a body."""
    return route.method != "GET" and not RULES[route.id].action


def check_auditable(actor: Actor, cluster: ClusterDetail, action: str) -> None:
    """Raise now if the database cannot take the audit event, because no rollback undoes a request to a cluster."""
    with transaction.atomic():
        audit.record(actor, action=action, target=cluster.row)
        transaction.set_rollback(True)


def _check_name(route: ViewRoute, name: str) -> None:
    for noun in ("repair", "delivery"):
        if f"{{{noun}_id}}" in route.path and not re.fullmatch("[0-9]{1,18}", name):
            raise InvalidRequest(f"A {noun}’s id is a number.", field=f"{noun}_id")
    if "{monitor_id}" in route.path and not re.fullmatch("[a-z0-9-]+", name):
        raise NotFound("This cluster has no such monitor.")


def _check_no_backup_has(actor: Actor, cluster: ClusterDetail, erasure_id: str) -> None:
    actor.require(Permission.CLUSTERS_READ)
    if not query(actor, cluster, f"erasures/{quote(erasure_id, safe='', errors='replace')}")["backups"]["is_clean"]:
        raise Conflict("The log or a backup may still have the data, so a restore needs this erasure. See its report.")


def _run(
    actor: Actor,
    cluster: ClusterDetail,
    route: ViewRoute,
    name: str,
    body: Json,
    if_match: str | None = None,
    *,
    idempotency_key: str = "",
    traceparent: str = "",
) -> Json:
    target = route.fill(quote(name, safe="", errors="replace"))
    # A node of an earlier release drops the header when it forwards a request, but keeps this parameter.
    target += f"?{urlencode({'if_match': if_match})}" if if_match else ""
    if idempotency_key:
        # Release 1.7.0 knows only the body's id, and its nodes still serve during an upgrade.
        body = body | {"request_id": body.get("request_id") or idempotency_key}
    header = idempotency_key if supports(cluster.situation.release, Feature.IDEMPOTENCY_KEYS) else ""
    call = partial(send, actor, cluster, route, target, encode(body), idempotency_key=header, traceparent=traceparent)
    if body.get("dry_run") is True and "dry_run" in members_of(route.body):
        return warn_of_unknown_groups(actor, body, call()) if route.id == "deploy_models" else call()
    if changes_nothing(route):
        return call()
    rule = RULES[route.id]
    known = rule.of_request(body | {"id": name})

    def record(changes: audit.Changes) -> None:
        if rule.once_within:
            audit.record_once(actor, action=rule.action, target=cluster.row, changes=changes, within=rule.once_within)
        else:
            audit.record(actor, action=rule.action, target=cluster.row, changes=changes)

    check_auditable(actor, cluster, rule.action)
    try:
        response = call(is_change=True)
    except OutcomeUnknown:
        record(changes={**known, "confirmed": (None, False)})
        raise
    if not response.get("is_replay"):
        record(changes={**known, **rule.of_response(response)})
    return response


def _start_repair(actor: Actor, cluster: ClusterDetail, route: ViewRoute, body: Json) -> Json:
    """Repair in the actor's name. Engines before 1.7.0 refuse a `preview_id`, even if it is null."""
    wanted = body.get("filter", {})
    check_filter(cluster.situation.release, wanted, "InstanceFilter")
    if body.get("preview_id") is None:
        body.pop("preview_id", None)
    response = _run(actor, cluster, route, "", body | {"requested_by": actor.label})
    if body.get("dry_run") and "samples" not in response:
        complete_dry_run(actor, cluster, wanted, response)
    return response
