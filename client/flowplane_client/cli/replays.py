"""Prints a deployment's replay, and decides whether the command fails."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from flowplane_client.cli import output
from flowplane_client.errors import InvalidRequest, NewIncidents, Unavailable

_LABELS = {
    "same_path": "Same path",
    "other_path": "Another path",
    "new_incident": "New incident",
    "cannot_tell": "Cannot tell",
}


def format_replay(replay: dict[str, Any]) -> Iterator[str]:
    """Yield the summary, the four counts, and each finding with its sample instances."""
    yield f"Replay: {replay['summary']}"
    if replay["instance_count"]:
        yield ". ".join(f"{label}: {replay[f'{verdict}_count']}" for verdict, label in _LABELS.items()) + "."
    for finding in replay["findings"]:
        place = f' at "{finding["element_name"]}" in {finding["process_id"]}' if finding["element_id"] else ""
        yield f"  {_LABELS[finding['verdict']]} for {finding['count']}{place}: {finding['message']}"
        yield f"    Instances: {', '.join(map(_name_sample, finding['samples']))}"
    listed_count = sum(finding["count"] for finding in replay["findings"])
    if unlisted_count := replay["instance_count"] - replay["same_path_count"] - listed_count:
        yield f"  The findings of {unlisted_count} more are left out."


def _name_sample(sample: dict[str, Any]) -> str:
    key: str = sample["instance_key"]
    return f"{key} ({sample['business_key']})" if sample["business_key"] else key


def check_replay(replay: dict[str, Any], *, fails_on_new_incidents: bool) -> None:
    """Raise if the replay could not do its work, or on request for a new incident. Warn of what it has not checked."""
    count = replay["instance_count"]
    if replay["errors"]:
        found = [": ".join(filter(None, (it["file_name"], it["element_id"], it["message"]))) for it in replay["errors"]]
        raise InvalidRequest(replay["summary"], {"errors": {"files": found}})
    if replay["is_cut_short"] and not count:
        raise Unavailable(replay["summary"], {"code": "nothing_replayed"})
    if fails_on_new_incidents and replay["new_incident_count"]:
        raise NewIncidents(f"{replay['new_incident_count']} of {count} replayed instances would get a new incident.")
    if fails_on_new_incidents and (reason := _explain_lack_of_verdicts(replay)):
        raise Unavailable(f"A new incident cannot be ruled out, because {reason}.", {"code": "nothing_replayed"})
    if replay["cannot_tell_count"]:
        output.tell(f"Warning: For {replay['cannot_tell_count']} of {count}, a new incident cannot be ruled out.")
    if replay["is_cut_short"]:
        output.tell(f"Warning: The time has run out. Ended instances beyond these {count} were not replayed.")
    if replay["view"]["state"] != "current":
        output.tell(f"Warning: The history is not current ({replay['view']['state']}), so instances may be missing.")


def _explain_lack_of_verdicts(replay: dict[str, Any]) -> str:
    """Return why the replay has judged nothing although the files may concern instances, or ""."""
    count = replay["instance_count"]
    if count and replay["cannot_tell_count"] == count:
        return f"none of the {count} replayed instances has got a verdict"
    if not count and replay["view"]["state"] != "current":
        return f"the history is not current ({replay['view']['state']}) and has no instance to replay"
    return ""
