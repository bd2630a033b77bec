"""Filters a cluster's problems, and groups them by their step."""

from __future__ import annotations

from collections.abc import Mapping

from console.workflows.page import Json
from flowplane_shared.folding import fold
from provisioning.workflows.contract import members_of

_LABELS = members_of("NewWebhook")["reasons"]["labels"]
_SEARCHED = ("summary", "explanation", "element_name", "process_name")
# These affect every process, so their counts say nothing about their weight.
_OF_THE_CLUSTER = ("node_down", "shortage", "lagging_view")


def present_stalls(stalls: list[Json], wanted: Mapping[str, str]) -> Json:
    """Return the groups of the stalls that match a filter, and the filter's choices."""
    processes = {it: name for stall in stalls for it, name in stall["callers"]}
    reasons = {it["reason"] for it in stalls}
    # A chosen value stays available after its last problem has ended.
    if wanted["process"]:
        processes.setdefault(wanted["process"], wanted["process"])
    if wanted["reason"]:
        reasons.add(wanted["reason"])
    processes |= {it["process_id"]: it["process_name"] for it in stalls if it["process_id"]}
    return {
        "groups": _group_by_step([it for it in stalls if _matches(it, wanted)]),
        "processes": [{"process_id": it, "name": name} for it, name in sorted(processes.items())],
        "reasons": [(it, _LABELS.get(it, it)) for it in sorted(reasons)],
        "wanted": wanted,
        "is_filtered": any(wanted.values()),
    }


def _matches(stall: Json, wanted: Mapping[str, str]) -> bool:
    text = " ".join(stall[name] or "" for name in _SEARCHED)
    return (
        wanted["process"] in ("", stall["process_id"], *dict(stall["callers"]))
        and wanted["reason"] in ("", stall["reason"])
        and fold(wanted["search"].strip()) in fold(text)
    )


def _group_by_step(stalls: list[Json]) -> list[list[Json]]:
    groups: dict[tuple[str, str], list[Json]] = {}
    for stall in stalls:
        groups.setdefault((stall["process_id"], stall["element_id"] or stall["id"]), []).append(stall)
    return sorted(groups.values(), key=_weigh, reverse=True)


def _weigh(group: list[Json]) -> tuple[bool, int]:
    if group[0]["reason"] in _OF_THE_CLUSTER:
        return True, 0
    # An engine before 1.8.0 gives no weight.
    return False, sum(int(it.get("weight") or it["count"]) for it in group)
