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


def list_choices(stalls: list[Json], process: Json | None) -> tuple[dict[str, str], dict[str, str], dict[str, str]]:
    """Return the names of the processes, of the steps and of the reasons by which these stalls can be filtered."""
    processes = {it: name for stall in stalls for it, name in stall["callers"]}
    processes |= {it["process_id"]: it["process_name"] for it in stalls if it["process_id"]}
    own = [it for it in stalls if process is None or it["process_id"] == process["process_id"]]
    steps = {it["element_id"]: it["element_name"] for it in own if it["element_id"] and it["element_name"]}
    return dict(sorted(processes.items())), steps, _LABELS


def group_stalls(stalls: list[Json], wanted: Mapping[str, str]) -> list[list[Json]]:
    """Return the stalls that match a filter, grouped by their step, the weightiest first."""
    return _group_by_step([it for it in stalls if _matches(it, wanted)])


def _matches(stall: Json, wanted: Mapping[str, str]) -> bool:
    text = " ".join(stall[name] or "" for name in _SEARCHED)
    error = f"{stall['summary']} {stall['explanation']}" if stall["reason"] == "incident" else ""
    return (
        wanted["process"] in ("", stall["process_id"], *dict(stall["callers"]))
        and wanted["element"] in ("", stall["element_id"])
        and wanted["reason"] in ("", stall["reason"])
        and fold(wanted["search"].strip()) in fold(text)
        and fold(wanted["message"]) in fold(error)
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
