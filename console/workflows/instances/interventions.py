"""Says who has done what to an instance."""

from __future__ import annotations

from console.workflows.authors import name_actors
from console.workflows.page import Json, ViewPage

_SENTENCES = {
    "start": "Started",
    "retry": "Retried",
    "cancel": "Cancelled",
    "set_variables": "Variables set",
    "move": "Moved",
    "modify": "Moved",
    "migrate": "Migrated",
    "suspend": "Suspended",
    "resume": "Resumed",
    "retry_now": "Retried early",
    "move_timer": "Timer moved",
    "complete_job": "Job completed",
    "fail_job": "Job failed",
    "throw_error": "Error thrown",
    "publish_message": "Message published",
    "broadcast_signal": "Signal broadcast",
    "release_timer": "Timer released",
    "release_backlog": "Backlog released",
    "trigger_timer": "Timer triggered",
    "claim_task": "Task claimed",
    "assign_task": "Task handed over",
    "unassign_task": "Task released",
    "update_task": "Task changed",
    "complete_task": "Task completed",
}


def add_sentences(page: ViewPage, interventions: list[Json]) -> None:
    """Give each its `sentence`."""
    names = name_actors(page, (it["actor_id"] for it in interventions))
    for it in interventions:
        who = names[it["actor_id"]]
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
