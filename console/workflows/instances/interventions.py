"""Says who has done what to an instance. The cluster knows only ids, so a name goes with its account."""

from __future__ import annotations

from console.workflows.page import Json, ViewPage
from tenants import selectors

_SENTENCES = {
    "start": "Started",
    "retry": "Retried",
    "cancel": "Cancelled",
    "set_variables": "Variables set",
    "move": "Moved",
    "modify": "Moved",
    "migrate": "Migrated",
    "complete_job": "Job completed",
    "fail_job": "Job failed",
    "throw_error": "Error thrown",
    "publish_message": "Message published",
    "broadcast_signal": "Signal broadcast",
    "release_timer": "Timer released",
    "trigger_timer": "Timer triggered",
    "claim_task": "Task claimed",
    "assign_task": "Task handed over",
    "unassign_task": "Task released",
    "update_task": "Task changed",
    "complete_task": "Task completed",
}


def add_sentences(page: ViewPage, interventions: list[Json]) -> None:
    """Give each its `sentence`."""
    names = {page.actor.principal_id: page.actor.label, None: "a client of the cluster"}
    if others := {it["actor_id"] for it in interventions} - names.keys():
        names.update(selectors.actor_names(page.actor, others).items())
    for it in interventions:
        is_client = str(it["actor_id"]).startswith("fpc_")
        who = names.get(
            it["actor_id"], f"{names[None]} ({it['actor_id']})" if is_client else "an unknown or former member"
        )
        it["sentence"] = f"{_SENTENCES.get(it['kind'], 'Changed')} by {who}"


def place_in_timeline(interventions: list[Json], timeline: Json, *, is_first_page: bool) -> None:
    """Put each after its step, or else after the last step that had begun. Other pages show the rest."""
    rows = {row["key"]: row for row in timeline["rows"]}
    for it in interventions:
        key = it["element_key"]
        if key is None:
            begun = [name for name, row in rows.items() if row["started_at"] <= it["done_at"] and it["kind"] != "start"]
            if len(begun) == len(rows) and timeline["next_cursor"]:
                continue
            key = begun[-1] if begun else is_first_page and next(iter(rows), None)
        if key in rows:
            rows[key].setdefault("interventions", []).append(it)
