"""Allowances for changes to clusters on earlier engine releases, above all release 1.6.0.

They refuse what such an engine would ignore or fail to explain, and add what it leaves out.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from common.errors import InvalidRequest
from provisioning import policy
from provisioning.domain.releases import FIRST_RELEASE_WITH, Feature, supports
from provisioning.errors import NoView
from provisioning.selectors import ClusterDetail
from provisioning.workflows.contract import ROUTES, Json, ViewRoute, members_of
from provisioning.workflows.filters import read_conditions
from provisioning.workflows.reads import query
from tenants.actor import Actor
from tenants.roles import Permission

_SAMPLES = 5
_MAX_VALUE_LENGTH = 200


def can_use(cluster: ClusterDetail, feature: Feature) -> bool:
    """Return whether every node has a feature. During an upgrade, some may still run the previous release."""
    rollout = cluster.situation.rollout
    previous = rollout.previous_release if rollout and not rollout.is_committed else ""
    return all(supports(it, feature) for it in (cluster.situation.release, previous) if it)


def kind_refusal(cluster: ClusterDetail, operation: str, kind: str) -> NoView | None:
    """Return why the cluster's release lacks a kind of export that has come after the first ones, or None."""
    since = ROUTES[operation].kinds[kind]["since"]
    if since == ROUTES[operation].since or not cluster.situation.is_managed:
        return None
    return policy.release_refusal(cluster.situation.release, since, f"exports no {kind}")


def channels_refusal(cluster: ClusterDetail) -> NoView | None:
    """Return why the cluster's release has only plain webhooks, or None."""
    if not cluster.situation.is_managed:
        return None
    lack = "has only plain webhooks without headers"
    return policy.release_refusal(cluster.situation.release, FIRST_RELEASE_WITH[Feature.ALERT_CHANNELS], lack)


def report_refusal(cluster: ClusterDetail) -> NoView | None:
    """Return a refusal if the release cannot check a folder's files."""
    since = members_of("NewDeployment")["separately"]["since"]
    return policy.release_refusal(cluster.situation.release, since, "has no migration report")


def check_repair_type(cluster: ClusterDetail, kind: str) -> None:
    """Refuse a kind of repair that the release lacks."""
    lack = {
        "suspend": "cannot suspend an instance",
        "resume": "has no suspended instances",
        "retry_now": "cannot retry a job before its next attempt",
        "move_timer": "cannot move a timer",
    }.get(kind)
    if lack:
        since = members_of("RepairAction")["wait_key"]["since"]
        policy.enforce(policy.release_refusal(cluster.situation.release, since, lack))


def check_members(cluster: ClusterDetail, request: str, given: Json) -> None:
    """Refuse a member that the release lacks. The engine would only say that it does not know the member."""
    for name, member in members_of(request).items():
        if name in given and "since" in member:
            policy.enforce(policy.release_refusal(cluster.situation.release, member["since"], f"has no “{name}” here"))
        if "ref" in member and isinstance(given.get(name), dict):
            check_members(cluster, member["ref"], given[name])


def check_precondition(cluster: ClusterDetail, route: ViewRoute, if_match: str | None) -> str | None:
    """Return the `If-Match` to send. An earlier engine would ignore it, also one whose upgrade has not finished."""
    if if_match is None or not route.if_match_since:
        return None
    if not re.fullmatch(r"[\t -~]{1,2000}", if_match):
        raise InvalidRequest("If-Match must be *, or ETags with their quotes. Nothing was changed.", field="If-Match")
    rollout = cluster.situation.rollout
    previous = rollout.previous_release if rollout and not rollout.is_committed else ""
    for release in filter(None, (cluster.situation.release, previous)):
        if refusal := policy.release_refusal(release, route.if_match_since, "cannot check If-Match"):
            if if_match.strip() == "*":  # every engine checks that the setting exists
                return None
            raise refusal
    return if_match


def complete_dry_run(actor: Actor, cluster: ClusterDetail, wanted: Json, response: Json) -> None:
    """Add the samples and conditions to a repair's dry run. An engine before 1.7.0 only counts the instances."""
    response["samples"] = []
    if wanted and response["instance_count"] and Permission.WORKFLOWS_READ in actor.permissions:
        response["samples"] = _list_samples(partial(query, actor, cluster), wanted)
    response["conditions"] = [condition.describe() for condition in read_conditions(wanted)]
    response["preview_id"] = None


def _list_samples(read: Callable[..., dict[str, Any]], wanted: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Return the oldest running instances that match, each with the variables that the filter names."""
    names = {condition.variable for condition in read_conditions(wanted)}
    samples = read("instances", {"state": "active", **wanted, "order": "asc", "limit": _SAMPLES})["items"]
    for sample in samples:
        # So many values of the largest size fit into one answer.
        variables = read(f"instances/{sample['key']}/variables", {"limit": 50})["items"] if names else []
        sample["variables"] = [
            {"name": it["name"], "value": it["value"][:_MAX_VALUE_LENGTH]} for it in variables if it["name"] in names
        ]
    return list(samples)
