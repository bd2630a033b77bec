"""Counts and groups the verdicts of a replay."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from flowplane_engine.view.playing.jobs import CellReplay, Replayed
    from flowplane_engine.view.playing.schemas import Replay, ReplayFinding

_MAX_FINDINGS: Final = 100
_MAX_SAMPLES: Final = 5
_ORDER: Final = ("new_incident", "other_path", "cannot_tell")
_OUTCOMES: Final = {"other_path": "would take another path", "new_incident": "would get an incident"}


def summarize(parts: list[CellReplay], limit: int) -> Replay:
    """Return the result for the instances that have ended last, in whichever cell."""
    everywhere = (instance for part in parts for instance in part.instances)
    instances = sorted(everywhere, key=lambda it: (it.ended_at, it.key), reverse=True)[:limit]
    counts = Counter(instance.prediction.verdict for instance in instances)
    findings = _group(instances)
    errors = next((part.errors for part in parts if part.errors), [])
    is_cut_short = any(part.is_cut_short for part in parts)
    if errors:
        summary = "Nothing was replayed, because the files cannot be deployed."
    else:
        summary = _write_summary(findings, len(instances), is_cut_short=is_cut_short)
    return {
        "errors": errors,
        "summary": summary,
        "instance_count": len(instances),
        "same_path_count": counts["same_path"],
        "other_path_count": counts["other_path"],
        "new_incident_count": counts["new_incident"],
        "cannot_tell_count": counts["cannot_tell"],
        "is_cut_short": is_cut_short,
        "findings": findings[:_MAX_FINDINGS],
    }


def _group(instances: list[Replayed]) -> list[ReplayFinding]:
    findings: dict[tuple[str, ...], ReplayFinding] = {}
    for instance in instances:
        prediction = instance.prediction
        if prediction.verdict == "same_path":
            continue
        # An incident's message quotes the values of its instance.
        reason = "" if prediction.verdict == "new_incident" else prediction.message
        group = prediction.verdict, prediction.process_id, prediction.element_id, prediction.next_element_id, reason
        if group not in findings:
            findings[group] = {
                "verdict": prediction.verdict,
                "count": 0,
                "process_id": prediction.process_id,
                "element_id": prediction.element_id,
                "element_name": prediction.element_name,
                "next_element_id": prediction.next_element_id,
                "message": prediction.message,
                "samples": [],
            }
        finding = findings[group]
        finding["count"] += 1
        if finding["count"] <= _MAX_SAMPLES:
            finding["samples"].append({"instance_key": str(instance.key), "business_key": instance.business_key})
    return sorted(findings.values(), key=lambda it: (_ORDER.index(it["verdict"]), -it["count"]))


def _write_summary(findings: list[ReplayFinding], total: int, *, is_cut_short: bool) -> str:
    if not total:
        if is_cut_short:
            return "The time has run out before any instance was replayed. Try again."
        return "No ended instance in the history has used a process or decision that these files change."
    clauses: list[str] = []
    for verdict, outcome in _OUTCOMES.items():
        if own := [finding for finding in findings if finding["verdict"] == verdict]:
            count = f"{sum(finding['count'] for finding in own):,}"
            if not clauses:
                count += f" of {total:,}"
            clauses.append(f"{count} {outcome} at {_name_places(own)}")
    unknown = sum(finding["count"] for finding in findings if finding["verdict"] == "cannot_tell")
    sentences = []
    if clauses:
        sentences.append(f"{', and '.join(clauses)}.")
    elif unknown < total:
        sentences.append(f"{total - unknown:,} of {total:,} would take the same path.")
    if unknown:
        sentences.append(f"For {unknown:,} of {total:,}, the history cannot tell.")
    if is_cut_short:
        sentences.append("The time has run out before further instances were replayed.")
    return " ".join(sentences)


def _name_places(findings: list[ReplayFinding]) -> str:
    names = {(finding["process_id"], finding["element_id"]): finding["element_name"] for finding in findings}
    if len(names) > 1:
        return f"{len(names):,} places"
    return f'"{findings[0]["element_name"]}"'
