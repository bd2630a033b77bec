"""Plans the ordinary requests that undo a change. Their own routes then check rights and values, and log them."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

import msgspec

from flowplane_engine.core.commands.change_log import TENANT_SUFFIX, name_version
from flowplane_engine.core.commands.cluster_variables import NO_VERSION, version_of
from flowplane_engine.core.records.changes import Change, ChangeKind, Fields
from flowplane_engine.core.records.requests import ClusterVariable
from flowplane_engine.previews.changes import show_text
from flowplane_engine.previews.schemas import KINDS
from flowplane_engine.protocol.routes.changes import make_etag
from flowplane_engine.view.stalls.stall import count_of

if TYPE_CHECKING:
    from flowplane_engine.protocol.types import Json
    from flowplane_engine.view.change_log.schemas import StayingModel, UndoPlan, UndoStep, ValueDifference

_OUTBOUND: Final = (ChangeKind.WEBHOOK, ChangeKind.EXPORT, ChangeKind.SOURCE, ChangeKind.SENDER_KEY)
# These stand for a part of a secret, and no request takes them.
_DERIVED: Final = frozenset({"origin", "header_names"})
# Stored credentials do not follow a change of these.
_ADDRESS: Final = frozenset({"bootstrap_servers", "tls", "sasl_mechanism"})
_EMPTY: Final = (None, "null", '""', "[]", "{}")
_NOT_KEPT: Final = "The change log keeps no secrets or URLs. Edit the setting, and enter the earlier ones again."
_NO_FILE: Final = "The cluster no longer has the earlier file. Upload your own copy of it."
_EFFECTS: Final[dict[str, str]] = {
    "deploy_models": "The earlier files become new versions. Running instances keep theirs until you migrate them.",
    "delete_resource": "These first versions are deleted with their files.",
    "store_cluster_variable": "Running instances read the restored value from their next expression on.",
    "delete_cluster_variable": "The variable is deleted. Running instances may take another path, or get an incident.",
    "delete_job_limit": "Workers can take all waiting jobs at once.",
    "pause_process": "The jobs and timers of the process wait until somebody resumes it.",
    "set_time_zone": "Timer start events get other due times, which the time zone's own preview shows.",
    "change_retention": "A shorter period deletes what is older, and a longer one brings nothing back.",
    "change_connectors": "While connectors are on, waiting jobs are called at once.",
    "set_performance_settings": "Another split variable deletes the sums of the present split.",
    "delete_monitor": "The monitor is deleted with its model.",
    **dict.fromkeys(
        (*(f"delete_{kind}" for kind in _OUTBOUND), "delete_connector_secret"),
        "The setting is deleted with its secrets. That cannot be undone.",
    ),
}


class Current(NamedTuple):
    """A setting as it is now. Its `fields` are None if it does not exist."""

    fields: Fields | None
    etag: str | None = None
    has_secrets: bool = False
    # The instances of the versions that a first deployment has added.
    running_count: int = 0


class _Impossible(Exception):
    """A change cannot be undone."""


def list_differences(before: Fields | None, after: Fields | None) -> list[ValueDifference]:
    """Return the fields that differ. A setting that is created or deleted shows only those that are set."""
    differences: list[ValueDifference] = []
    for name in (before or {}) | (after or {}):
        old = (before or {}).get(name)
        new = (after or {}).get(name)
        # For a cluster variable, an empty value is one too.
        if old != new and (name == "value" or old not in _EMPTY or new not in _EMPTY):
            differences.append({"name": name, "before": old, "after": new})
    return differences


def plan_undo(change: Change, current: Current, later: list[Change]) -> UndoPlan:
    """Return how to give the fields that a change has touched their earlier values. Other fields stay."""
    try:
        wanted = _find_wanted(change, current.fields)
        steps = _plan_steps(change, current, wanted)
    except _Impossible as reason:
        return {"refusal": str(reason), "differences": [], "warnings": [], "steps": [], "preview_id": ""}
    differences = list_differences(current.fields, wanted)
    names = {it["name"] for it in differences}
    undone = [it for it in later if wanted is None or it.is_erased or names & _list_changed(it.before, it.after)]
    warnings = []
    if undone:
        warnings.append(f"This also undoes {count_of(len(undone), 'later change')}.")
    if wanted is not None and any(_list_changed(it.before, it.after) - names for it in undone):
        warnings.append("Only the fields in this preview go back. What those changes did to other fields stays.")
    if change.sets_secret and wanted is not None:
        warnings.append("Secrets and URLs stay as they are, because the change log does not keep them.")
    if staying := _list_staying(change, current.fields or {}):
        warnings.append(_warn_of_staying(staying))
    if effect := _EFFECTS.get(steps[0]["operation"]):
        warnings.append(effect)
    preview_id = make_etag((change.id, current, [it.id for it in later])).strip('"')
    return {
        "refusal": None,
        "differences": differences,
        "warnings": warnings,
        "staying_models": staying,
        "steps": steps,
        "preview_id": preview_id,
    }


def _list_staying(change: Change, current: Fields) -> list[StayingModel]:
    """If all were first versions, the undo deletes them instead."""
    added = [it for it in change.versions if change.before and not it.previous_key]
    return [
        {"kind": KINDS[it.kind], "id": it.model_id, "resource_key": str(it.key)}
        for it in added
        if it.kind in KINDS and name_version(it.kind, it.model_id) in current
    ]


def _warn_of_staying(models: list[StayingModel]) -> str:
    names = ", ".join(repr(show_text(it["id"])) for it in models)
    warning = f"Models that had no earlier version stay deployed: {names}."
    if any(it["kind"] == "process" for it in models):
        return f"{warning} Such a process can still start instances, also by its timers, until you pause or delete it."
    return warning


def _list_changed(before: Fields | None, after: Fields | None) -> set[str]:
    return {it["name"] for it in list_differences(before, after)}


def _find_wanted(change: Change, current: Fields | None) -> Fields | None:
    if change.is_erased:
        raise _Impossible("The values of this change were erased.")
    wanted = change.before
    if wanted is not None and change.after is not None and current is not None:
        wanted = current | {name: value for name, value in wanted.items() if value != change.after.get(name)}
    if wanted != current:
        return wanted
    if change.sets_secret and current is not None:
        raise _Impossible(_NOT_KEPT)
    raise _Impossible("There is nothing to undo: it is already as it was before this change.")


def _plan_steps(change: Change, current: Current, wanted: Fields | None) -> list[UndoStep]:
    if change.kind == ChangeKind.DEPLOYMENT:
        return _plan_deployment(change, current.fields or {}, current.running_count)
    if change.kind == ChangeKind.CLUSTER_VARIABLE:
        return [_plan_variable(change.subject, current.fields, wanted)]
    if change.kind == ChangeKind.JOB_TYPES:
        raise _Impossible("A list changes only together with its credential. Enter the earlier job types there.")
    if wanted is None:
        step = _plan_deletion(change.kind, change.subject)
    elif change.kind in _OUTBOUND:
        step = _plan_outbound(change, current, wanted)
    else:
        step = _plan_setting(change, current.fields, wanted)
    step["if_match"] = current.etag
    return [step]


def _plan_deployment(change: Change, current: Fields, running_count: int) -> list[UndoStep]:
    if change.before:
        return [_make_step("deploy_models")]
    if not current.items() <= (change.after or {}).items():
        raise _Impossible(
            "These were the first versions, and later ones have replaced them. Delete versions one by one."
        )
    if running_count:
        raise _Impossible(
            f"An undo would delete these first versions, but they have {count_of(running_count, 'running instance')}. "
            "Wait until no instance runs, or cancel them."
        )
    # Processes go first, because their running instances may refuse the deletion, and need the rest.
    versions = sorted(change.versions, key=lambda it: it.kind != "process")
    return [
        _make_step("delete_resource", str(it.key)) for it in versions if name_version(it.kind, it.model_id) in current
    ]


def _plan_variable(subject: str, current: Fields | None, wanted: Fields | None) -> UndoStep:
    name = subject.removesuffix(TENANT_SUFFIX)
    expected = version_of(ClusterVariable(name, value=current["value"].encode())) if current else NO_VERSION
    body = {"name": name, "scope": "global" if name == subject else "tenant", "expected_version": expected}
    if wanted is None:
        return _make_step("delete_cluster_variable", body=body)
    return _make_step("store_cluster_variable", body=body | wanted)


def _plan_deletion(kind: str, subject: str) -> UndoStep:
    match kind:
        case ChangeKind.JOB_LIMIT:
            return _make_step("delete_job_limit", body={"type": subject})
        case ChangeKind.BUSINESS_KEY:
            return _make_step("choose_business_key", subject, {"variable": ""})
        case ChangeKind.PERFORMANCE:
            return _make_step("set_performance_settings", subject)
        case ChangeKind.SECRET:
            return _make_step("delete_connector_secret", subject)
        case _:
            return _make_step(f"delete_{kind}", subject)


def _plan_outbound(change: Change, current: Current, wanted: Fields) -> UndoStep:
    if current.fields is None:
        raise _Impossible(
            "The setting was deleted with its secrets. Create it again, with the values in the change log."
        )
    changed = dict(wanted.items() - current.fields.items())
    names = {path.rpartition(".")[2] for path in changed}
    if names & {"rewind_count", "rewound_to"}:
        raise _Impossible(
            "Records that were read again stay read. At the source, you can stop the rest or go back again."
        )
    if names & _DERIVED or "sasl_mechanism" in names or (current.has_secrets and names & _ADDRESS):
        raise _Impossible(_NOT_KEPT)
    return _make_step(f"change_{change.kind}", change.subject, _make_body(changed))


def _plan_setting(change: Change, current: Fields | None, wanted: Fields) -> UndoStep:
    subject = change.subject
    if change.kind in (ChangeKind.MODEL_DELETION, ChangeKind.MONITOR_MODEL):
        raise _Impossible(_NO_FILE)
    if change.kind == ChangeKind.SECRET:
        raise _Impossible(_NOT_KEPT)
    if change.kind == ChangeKind.PROCESS_PAUSE and current is None:
        raise _Impossible("The process is no longer deployed.")
    whole = _make_body(wanted)
    changed = _make_body(dict(wanted.items() - (current or {}).items()))
    steps: dict[str, UndoStep] = {
        ChangeKind.JOB_LIMIT: _make_step(
            "set_job_limit", body=_choose_limit_fields(whole, changed) | {"type": subject}
        ),
        ChangeKind.PROCESS_PAUSE: _make_step("pause_process" if whole.get("is_paused") else "resume_process", subject),
        ChangeKind.LIMITS: _make_step("set_engine_limits", body=changed),
        ChangeKind.TIME_ZONE: _make_step("set_time_zone", body=whole),
        ChangeKind.ENGINE_SETTINGS: _make_step("set_engine_settings", body=changed),
        ChangeKind.RETENTION: _make_step("change_retention", body=changed),
        ChangeKind.CONNECTORS: _make_step("change_connectors", body=whole),
        ChangeKind.MONITOR: _make_step(
            "change_monitor" if current else "create_monitor", subject, whole | {"id": subject}
        ),
        ChangeKind.BUSINESS_KEY: _make_step("choose_business_key", subject, whole),
        ChangeKind.PERFORMANCE: _make_step("set_performance_settings", subject, whole),
    }
    return steps[change.kind]


def _choose_limit_fields(whole: Json, changed: Json) -> Json:
    """A job type's pause and its numbers are changed apart, so the one that stays is not sent."""
    if changed.keys() == {"is_paused"}:
        return changed
    return {name: value for name, value in whole.items() if name != "is_paused" or name in changed}


def _make_step(operation: str, name: str = "", body: Json | None = None) -> UndoStep:
    return {"operation": operation, "name": name, "body": body or {}, "if_match": None}


def _make_body(fields: Fields) -> Json:
    body: Json = {}
    for path, value in sorted(fields.items()):
        *parents, name = path.split(".")
        holder = body
        for parent in parents:
            holder = holder.setdefault(parent, {})
        holder[name] = msgspec.json.decode(value)
    return body
