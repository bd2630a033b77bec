"""The state of clusters, operations and regions, as operators read it."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime

from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString

from provisioning import conditions, selectors
from provisioning.models import (
    Cluster,
    Region,
)
from provisioning.placement import minute
from provisioning.selectors import OperationView
from provisioning.states import (
    Condition,
    ConditionType,
    OperationState,
    Phase,
    RegionState,
    Truth,
    label_of,
)
from provisioning.verdicts import Verdict
from tenants.admin.display import badge

_PHASE_TONES = {Phase.HEALTHY: "good", Phase.UNHEALTHY: "bad"}
_VERDICTS = {
    Verdict.PROGRESSING: ("Progressing", "neutral"),
    Verdict.SLOW: ("Slower than usual", "warning"),
    Verdict.STUCK: ("Stuck", "bad"),
    Verdict.NEEDS_YOU: ("Needs its owner", "warning"),
    Verdict.NEEDS_US: ("Needs us", "bad"),
}
# Text and tone when the condition holds, and when it does not.
_CONDITIONS = {
    ConditionType.ACCEPTED: (("Accepted", "good"), ("Not accepted", "bad")),
    ConditionType.APPLIED: (("Applied", "good"), ("Not applied", "warning")),
    ConditionType.AVAILABLE: (("Available", "good"), ("Not available", "warning")),
    ConditionType.UP_TO_DATE: (("Up to date", "good"), ("Not up to date", "warning")),
    ConditionType.STALLED: (("Stalled", "bad"), ("Not stalled", "good")),
    ConditionType.DELETING: (("Being deleted", "warning"), ("Not being deleted", "good")),
}
_NEARLY_FULL = 0.9


def of_cluster(row: Cluster) -> SafeString:
    """Return the phase, and whatever keeps workers from acting. The row came by `selectors.with_operation`."""
    phase = selectors.phase_of(row)
    found = [badge(label_of(phase), _PHASE_TONES.get(phase, "neutral"))]
    if row.hold:
        found.append(badge("On hold", "bad"))
    if row.region.maintenance_since is not None:
        found.append(badge("Region in maintenance", "warning"))
    elif row.region.silent_since is not None:
        found.append(badge("Region unreachable", "bad"))
    return _joined(found)


def problem_of(row: Cluster) -> str:
    """Return the sentence that says why a cluster is stalled or not available; "" if there is none."""
    messages = {fact.type: fact.message for fact in conditions.from_json(row.conditions)}
    return messages.get(ConditionType.STALLED) or messages.get(ConditionType.AVAILABLE, "")


def condition_table(row: Cluster) -> SafeString:
    """Return all conditions, each with its message and the time of its last change."""
    lines = format_html_join(
        "",
        "<tr><td>{}</td><td>{}</td><td class='nowrap'>{}</td></tr>",
        ((_of_condition(fact), fact.message, _since(fact)) for fact in conditions.from_json(row.conditions)),
    )
    return format_html("<table>{}</table>", lines) if lines else badge("Not observed yet")


def of_operation(view: OperationView) -> SafeString:
    """Return the verdict, or how the operation ended if nothing can be done about it any more."""
    if view.verdict is not None and (view.is_open or view.can_retry):
        return badge(*_VERDICTS[view.verdict])
    return badge(label_of(view.state), "good" if view.state is OperationState.SUCCEEDED else "neutral")


def of_region(region: Region) -> SafeString:
    """Return the state that operators have set, and whether it is unreachable or full."""
    found = [badge(label_of(region.state), "warning" if region.state is RegionState.MAINTENANCE else "neutral")]
    if region.silent_since is not None:
        found.append(badge("Unreachable", "bad"))
    if not region.place.has_room:
        found.append(badge("Full", "bad"))
    elif (region.place.fill or 0) > _NEARLY_FULL:
        found.append(badge("Nearly full", "warning"))
    return _joined(found)


def _of_condition(fact: Condition) -> SafeString:
    holds, fails = _CONDITIONS[fact.type]
    return badge(*{Truth.TRUE: holds, Truth.FALSE: fails}.get(fact.status, (f"{holds[0]}: unknown", "warning")))


def _since(fact: Condition) -> str:
    return f"since {minute(datetime.fromisoformat(fact.last_transition_at))}" if fact.last_transition_at else ""


def _joined(badges: Iterable[SafeString]) -> SafeString:
    return format_html_join(" ", "{}", zip(badges))
