"""The step that an instance's page has selected."""

from __future__ import annotations

import re
import zlib

from console.workflows.page import Json, ViewPage
from console.workflows.values import present_value

_PARAMETERS = {"step": "element_key", "at": "number", "element": "element_id"}
_OUTCOMES = {
    "running": ("moves", "In progress"),
    "completed": ("done", "Completed"),
    "failed": ("stops", "Failed"),
    "error": ("waits", "Threw an error"),
    "released": ("waits", "Timed out, or not delivered"),
    "interrupted": ("", "Interrupted"),
}


def read_step(page: ViewPage, key: int) -> tuple[Json | None, str]:
    """Return the step that the address names, if any, or why it cannot be shown."""
    wanted = {name: page.request.GET.get(own) for own, name in _PARAMETERS.items()}
    if not any(wanted.values()):
        return None, ""
    step = page.query_part("instances", key, "step", **wanted)
    if "problem" in step:
        return None, step["problem"]
    step["kind"] = re.sub("(?=[A-Z])", " ", step["element_kind"]).capitalize()
    for attempt in step["job_attempts"]:
        attempt["mark"], attempt["word"] = _OUTCOMES.get(attempt["outcome"], ("", "Outcome unknown"))
    for number, it in enumerate([*step["job_attempts"], *step["incidents"]]):
        # A refresh keeps an open message by its id, so no other message may get that.
        it["trace_id"] = f"{step['key']}-{number}-{zlib.crc32(ascii(it['message']).encode())}"
    for part in ("inputs", "outputs", "client_changes") if step["variables"] else ():
        step[part] = list(map(_present, step["variables"][part]))
    return step, ""


def _present(variable: Json) -> Json:
    if variable.get("before"):
        variable["before"] = _present(variable["before"])
    return variable if variable["value"] is None else present_value(variable)
