"""Status badges and messages for clusters, operations and regions."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from datetime import datetime

from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString

from provisioning import conditions, selectors
from provisioning.domain.enums import (
    Condition,
    ConditionStatus,
    ConditionType,
    OperationState,
    Phase,
    RegionState,
    label_of,
)
from provisioning.domain.placement import format_minute
from provisioning.domain.verdicts import Verdict
from provisioning.models import Cluster, Region
from provisioning.monitoring.capacity import is_nearly_full
from provisioning.selectors import OperationDetail
from tenants.admin.display import badge

_PHASE_TONES = {Phase.HEALTHY: "good", Phase.DEGRADED: "bad", Phase.UNHEALTHY: "bad"}
_VERDICTS = {
    Verdict.PROGRESSING: ("In progress", "neutral"),
    Verdict.SLOW: ("Slower than usual", "warning"),
    Verdict.STUCK: ("Stuck", "bad"),
    Verdict.NEEDS_YOU: ("Waiting for owner", "warning"),
    Verdict.NEEDS_US: ("Waiting for operator", "bad"),
}


def cluster_badges(row: Cluster) -> SafeString:
    """Return badges for the phase and anything that blocks workers. `row` must come from `selectors.with_operation`."""
    phase = selectors.phase_of(row)
    badges = [badge(label_of(phase), _PHASE_TONES.get(phase, "neutral"))]
    stored = conditions.from_json(row.conditions)
    if conditions.archive_warning(stored):
        badges.append(badge("Archive behind", "bad"))
    if conditions.message_of(stored, ConditionType.MANAGEABLE):
        badges.append(badge("Management port unreachable", "bad"))
    if conditions.message_of(stored, ConditionType.REVOCATIONS_DELIVERED):
        badges.append(badge("Revocation not delivered", "bad"))
    if row.is_suspended_by_operator:
        badges.append(badge("Operator’s suspension", "warning"))
    if row.pause_reason:
        badges.append(badge("Paused", "bad"))
    if row.region.maintenance_since is not None:
        badges.append(badge("Region in maintenance", "warning"))
    elif row.region.unreachable_since is not None:
        badges.append(badge("Region unreachable", "bad"))
    return _join_badges(badges)


def condition_table(row: Cluster) -> SafeString:
    """Return all conditions, each with its message and the time of its last change."""
    lines = format_html_join(
        "",
        "<tr><td>{}</td><td class='quiet'>{}</td><td class='across'>{}</td></tr>",
        (
            (_condition_badge(condition), _since(condition), condition.message)
            for condition in conditions.from_json(row.conditions)
        ),
    )
    return format_html("<table class='stack concern'>{}</table>", lines) if lines else badge("Not observed yet")


def operation_badge(view: OperationDetail) -> SafeString:
    """Return a badge for the verdict, or for the final state if the operation can no longer be retried."""
    if view.verdict is not None and (view.is_open or view.can_retry):
        return badge(*_VERDICTS[view.verdict])
    return badge(label_of(view.state), "good" if view.state is OperationState.SUCCEEDED else "neutral")


def region_badges(region: Region, figures: Mapping[str, int]) -> SafeString:
    """Return badges for the region's state, and for being unreachable or full."""
    badges = [badge(label_of(region.state), "warning" if region.state is RegionState.MAINTENANCE else "neutral")]
    if region.unreachable_since is not None:
        badges.append(badge("Unreachable", "bad"))
    if not region.capacity.has_room:
        badges.append(badge("Full", "bad"))
    elif is_nearly_full(region, figures):
        badges.append(badge("Nearly full", "warning"))
    return _join_badges(badges)


def _condition_badge(condition: Condition) -> SafeString:
    text = conditions.TEXTS[condition.type]
    is_stalled = condition.type is ConditionType.STALLED and condition.status is ConditionStatus.TRUE
    tone = "good" if text.is_normal(condition.status) else "warning"
    return badge(f"{text.title}: {text.of(condition.status)}", "bad" if is_stalled else tone)


def _since(condition: Condition) -> str:
    changed_at = condition.last_transition_at
    return f"since {format_minute(datetime.fromisoformat(changed_at))}" if changed_at else ""


def _join_badges(badges: Iterable[SafeString]) -> SafeString:
    return format_html_join(" ", "{}", zip(badges))
