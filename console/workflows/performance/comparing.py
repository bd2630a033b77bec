"""Compares the medians of two versions. A new version's fastest instances complete first, and must not decide alone."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from typing import NamedTuple

from console.workflows.page import Json
from console.workflows.performance.figures import PERCENTILE_ERROR, list_steps

TOO_EARLY = "Too early to tell"
_MAX_ENDS_PER_START = 1.1
_SAME_WITHIN = 2 * PERCENTILE_ERROR


class Verdict(NamedTuple):
    """How a median has changed. It has the two `medians` that it compares if those of the completed say otherwise."""

    text: str
    medians: tuple[int, int] | None = None


def list_versions(answer: Json) -> list[Json]:
    """Return the versions, each with the one before it and the change of the median since then."""
    versions: list[Json] = answer["versions"]
    for version, earlier in pairwise(versions):
        version["earlier"] = earlier["version"]
        version["change"] = judge_change(
            earlier, version, summaries=(earlier, version), is_over=answer.get("is_over", False)
        )
    return versions


def compare_versions(answer: Json) -> list[Json]:
    """Return a row for the whole instance, and one for each step of either version."""
    compared = answer["compared"]
    rows = [{"name": "Whole instance", "before": compared["summary"], "after": answer["summary"]}]
    before, after = ({step["element_id"]: step for step in it["steps"]} for it in (compared, answer))
    names = {it["element_id"]: it["name"] for it in (*list_steps(compared), *list_steps(answer))}
    rows += [{"name": name, "before": before.get(it, {}), "after": after.get(it, {})} for it, name in names.items()]
    for row in rows:
        summaries = compared["summary"], answer["summary"]
        row["change"] = judge_change(
            row["before"], row["after"], summaries=summaries, is_over=answer.get("is_over", False)
        )
    return rows


def judge_change(before: Json, after: Json, *, summaries: Sequence[Json], is_over: bool = False) -> Verdict:
    """Return how the median has changed, as far as that holds however the running instances end."""
    present = describe_change(before.get("median_ms"), after.get("median_ms"))
    if present and any(_is_slow_tail(it) or (is_over and _is_quick_head(it)) for it in summaries):
        return Verdict("Choose a longer period to tell")
    if not present or not any(it["running_count"] for it in summaries):
        return Verdict(present)
    if "median_range" not in before or "median_range" not in after:
        return Verdict(TOO_EARLY)
    earlier = before["median_range"]
    later = after["median_range"]
    best = earlier["highest_ms"], later["lowest_ms"]
    worst = earlier["lowest_ms"], later["highest_ms"]
    at_best = describe_change(*best)
    at_worst = describe_change(*worst)
    if at_best and at_best == at_worst:
        return Verdict(at_best, None if at_best == present else best)
    if at_worst and later["highest_ms"] < earlier["lowest_ms"] * (1 - _SAME_WITHIN):
        return Verdict(f"At least {at_worst}", None if at_worst == present else worst)
    if at_best and later["lowest_ms"] > earlier["highest_ms"] * (1 + _SAME_WITHIN):
        return Verdict(f"At least {at_best}", None if at_best == present else best)
    return Verdict(TOO_EARLY)


def _is_slow_tail(summary: Json) -> bool:
    """Return whether a version has run out during the period, so that its quick instances had ended before it."""
    return bool(summary["completed_count"] + summary["canceled_count"] > _MAX_ENDS_PER_START * summary["started_count"])


def _is_quick_head(summary: Json) -> bool:
    """Return whether a version's slow instances have ended only after a period that is over."""
    return bool(
        summary["started_count"] > _MAX_ENDS_PER_START * (summary["completed_count"] + summary["canceled_count"])
    )


def describe_change(before: int | None, after: int | None) -> str:
    """Return how a duration has changed, or "" if that cannot be said."""
    if not before or after is None:
        return ""
    change = after / before - 1
    if abs(change) <= _SAME_WITHIN:
        return "About the same"
    if change >= 1:
        return f"{after / before:,.1f} times as long"
    return f"{min(round(abs(change) * 100), 99)} % {'longer' if change > 0 else 'shorter'}"
