"""The display text for what the view reports."""

from __future__ import annotations

import re

from console.workflows.error_texts import headline
from console.workflows.page import Json
from flowplane_shared.conditions import VariableCondition

# A mark of content.css and a word, by the kind of thing and its state in the view.
STATES = {
    "instance": {
        "active": ("runs", "Running"),
        "incident": ("stops", "Incident"),
        "stuck": ("waits", "Stuck"),
        "suspended": ("waits", "Suspended"),
        "completed": ("done", "Completed"),
        "canceled": ("", "Cancelled"),
        "unknown": ("", "Ended"),
    },
    "job": {
        "ready": ("moves", "Ready"),
        "activated": ("runs", "With a worker"),
        "retrying": ("waits", "Waits for a retry"),
        "blocked": ("stops", "Incident"),
    },
    "message": {
        "buffered": ("moves", "Waiting"),
        "received": ("done", "Received"),
        "late": ("", "Too late"),
        "unmatched": ("waits", "Not received"),
    },
    "decision": {"evaluated": ("done", "Evaluated"), "failed": ("stops", "Failed")},
    "alert": {"open": ("waits", "Open"), "closed": ("done", "Closed")},
    "webhook": {"paused": ("waits", "Paused")},
    "export": {
        "paused": ("waits", "Paused"),
        "current": ("runs", "Up to date"),
        "copying": ("moves", "Sending the history"),
        "behind": ("waits", "Behind"),
        "failing": ("stops", "Failing"),
        "waiting": ("waits", "Waits for the history"),
    },
    "source": {
        "paused": ("waits", "Paused"),
        "starting": ("moves", "Connecting"),
        "current": ("runs", "Up to date"),
        "behind": ("waits", "Behind"),
        "failing": ("stops", "Failing"),
    },
    "repair": {
        "running": ("moves", "In progress"),
        "suspended": ("waits", "Suspended"),
        "done": ("done", "Done"),
        "stopped": ("", "Stopped"),
    },
    "outcome": {
        "failed": ("stops", "Failed"),
        "skipped": ("", "Skipped"),
        "succeeded": ("done", "Succeeded"),
        "pending": ("moves", "Pending"),
    },
}
REPAIR_TITLES = {
    "retry": "Retry",
    "cancel": "Cancellation",
    "set_variables": "Change of variables",
    "move": "Move",
    "migrate": "Migration",
    "modify": "Modification",
    "suspend": "Suspension",
    "resume": "Resumption",
    "retry_now": "Immediate retry",
    "move_timer": "Timer change",
    "delete": "Deletion",
    "delete_evaluation": "Decision deletion",
}
_OPERATORS = {
    "=": "is",
    "!=": "is not",
    "<": "is less than",
    "<=": "is at most",
    ">": "is greater than",
    ">=": "is at least",
    "~": "contains",
    "exists": "exists",
}
_TYPES = {"text": "the text “{}”", "number": "the number {}", "json": "the JSON value {}"}
_MISSING_VARIABLE = re.compile(r"there is no variable '([^']+)'")
_WAITS_BY_ROLE = {
    "user_task": "Waits for a person",
    "join": "Waits for the other branches",
    "timer": "Waits for a timer",
}


def describe_condition(condition: VariableCondition) -> str:
    """Say how a condition on a variable is read."""
    value = " or ".join(_TYPES.get(kind, "{}").format(condition.value) for kind in condition.types)
    return f"The variable “{condition.variable}{condition.members}” {_OPERATORS[condition.operator]} {value}".strip()


def instance_state(instance: Json) -> str:
    """Return an instance's state, which tells running ones apart by what holds them."""
    if instance.get("suspended_at"):
        return "suspended"
    if instance["incident_count"]:
        return "incident"
    return (
        "stuck"
        if any(token["stall_id"] or token.get("causes") for token in instance["tokens"])
        else str(instance["state"])
    )


def token_mark(token: Json) -> str:
    """Return the mark for a token."""
    if cause := _find_cause(token):
        return "stops" if cause["incidents"] else "waits"
    if token["incidents"] or token["stall_id"]:
        return "stops" if token["incidents"] else "waits"
    if token.get("is_suspended"):
        return ""
    return "runs" if any(wait["state"] == "activated" for wait in token["waits"]) else "moves"


def token_reason(token: Json) -> str:
    """Say what a token waits for."""
    if token["incidents"]:
        return headline(token["incidents"][0]["message"])
    cause = _find_cause(token)
    if cause and cause["incidents"]:
        return f"{headline(cause['incidents'][0]['message'])} (at {_describe_place(cause)})"
    if token.get("is_suspended"):
        return "Suspended"
    if token.get("is_held") and token_mark(token) != "runs":
        return "Stands still: its process is paused, or the instance was stopped at a limit"
    if cause:
        return f"Waits for {_describe_place(cause)}"
    if token["called_instance_key"]:
        return "Waits for the called process"
    if token["role"] in _WAITS_BY_ROLE or not token["waits"]:
        return _WAITS_BY_ROLE.get(token["role"], "")
    wait = token["waits"][0]
    if wait["state"] == "activated":
        return f"Worker “{token['worker']}” has the job" if token["worker"] else "A worker has the job"
    if wait["state"] == "retrying":
        return f"Waits for a retry: {headline(token['failure'])}" if token["failure"] else "Waits for a retry"
    awaited = "the job limit of" if wait.get("waits_for_limit") else "a worker for"
    return {
        "job": f"Waits for {awaited} “{wait['name']}”",
        "message": f"Waits for the message “{wait['name']}” with the key “{wait['correlation_key']}”",
        "signal": f"Waits for the signal “{wait['name']}”",
    }.get(wait["kind"], f"Waits for a {wait['kind']}")


def _find_cause(token: Json) -> Json | None:
    """Return what holds a call activity that has no incident of its own. Engines before 1.8.0 do not say."""
    return None if token["incidents"] else next(iter(token.get("causes", ())), None)


def _describe_place(cause: Json) -> str:
    return f"“{cause['element_name']}” in the called process {cause['process_name']}"


def missing_variable(incident: Json) -> str:
    """Return the name of the variable whose absence has caused an incident, or ""."""
    found = _MISSING_VARIABLE.search(incident["message"]) if incident["reason"] != "no_retries" else None
    return found[1] if found else ""
