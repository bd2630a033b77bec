"""Derive each member's status from its operation and its cluster. A constant number of statements."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from math import ceil
from typing import Any

from django.db.models import Case, F, Q, When
from django.db.models.fields.json import KeyTextTransform, KeyTransform
from django.db.models.functions import Coalesce, Greatest, Now

from provisioning import conditions
from provisioning.domain.enums import OPEN_STATES, ConditionStatus, ConditionType, OperationKind, OperationState
from provisioning.domain.operator_notes import without_notes
from provisioning.domain.spec import Lifecycle
from provisioning.models import Cluster, FleetUpgrade, WaveMember
from provisioning.policy.maintenance import MaintenanceState
from provisioning.policy.waves import REHEARSAL, REST, EngineSigns, FleetState, MemberStatus, find_failure
from provisioning.services.drills import REHEARSAL_FAILED, REHEARSAL_VOID
from provisioning.services.maintenance.due import IS_IDLE
from provisioning.services.maintenance.kinds import IS_ARCHIVE_FAILING, is_serving
from tenants.periodic import skip_locked

# An idle cluster of a large region may go unobserved for hours, so those under observation are enqueued.
OBSERVE_EVERY = timedelta(minutes=5)
# A pass runs every 10 s. A large wave gets a larger batch, so that its rotation takes no longer.
OBSERVATION_BATCH, PASSES_PER_ROTATION = 10, 30
# It is stored in members' rows, and queries match it, so it must not change.
UNOBSERVED = "Its state is not known."

# A member with the annotations of `_FACTS`.
_Row = Any
_Verdict = tuple[str, str]
_IS_UPGRADED = Q(maintenance__state=MaintenanceState.COMPLETED)
_FACTS: dict[str, Any] = {
    "release": F("cluster__release"),
    "lifecycle": F("cluster__lifecycle"),
    "pause_reason": F("cluster__pause_reason"),
    "conditions": Case(When(_IS_UPGRADED, "cluster__conditions")),
    "observed_at": F("cluster__observed_at"),
    "last_exit_at": KeyTextTransform("at", KeyTransform("-1", "cluster__exits")),
    "unreachable_since": F("cluster__region__unreachable_since"),
    "maintenance_since": F("cluster__region__maintenance_since"),
    # A sleeper has to wake and prove itself, whatever it has reported before.
    "read_at": Case(When(cluster__is_asleep=False, then="cluster__reading__read_at")),
    "nodes": Case(When(_IS_UPGRADED, "cluster__reading__nodes")),
    "is_idle": IS_IDLE,
    "is_serving": is_serving(),
    "is_archive_failing": IS_ARCHIVE_FAILING,
    "is_overdue": Q(cluster__due_at__lt=Now() - OBSERVE_EVERY),
    "state": F("maintenance__state"),
    "refusal": F("maintenance__refusal"),
    "error": Coalesce("rehearsal__error_message", "maintenance__operation__error_message"),
    "since": Greatest("maintenance__operation__finished_at", "resumed_at"),
}


def review_members(upgrade: FleetUpgrade, now: datetime) -> None:
    """Update the members that may have changed. In the early waves, a passed one can fail until its wave ends."""
    has_begun = Q(wave__lte=upgrade.wave) | Q(maintenance__operation__isnull=False)
    is_settled = Q(status=MemberStatus.PASSED) & (Q(wave__lt=upgrade.wave) | Q(wave__gte=REST))
    if upgrade.state == FleetState.COMPLETED:
        is_settled = Q(status=MemberStatus.PASSED)
    elif upgrade.state != FleetState.ACTIVE:
        is_settled |= Q(status=MemberStatus.WAITING, maintenance__state=MaintenanceState.WAITING)
    members = upgrade.members.filter(has_begun).exclude(status__in=(MemberStatus.FAILED, MemberStatus.EXCLUDED))
    rows: list[_Row] = list(members.exclude(is_settled).select_related("rehearsal").annotate(**_FACTS))
    changed = []
    for row in rows:
        has_switched = _track_suspension(row, now)
        verdict = _judge_rehearsal(row) if row.wave == REHEARSAL else _judge(row, now)
        if has_switched or verdict != (row.status, row.detail):
            row.status, row.detail = verdict
            row.known_failures = _count_failures(row) if row.status == MemberStatus.FAILED else row.known_failures
            changed.append(row)
    save_members(changed, "status", "detail", "known_failures", "suspended_since", "suspended_for")
    _enqueue([row for row in rows if row.status == MemberStatus.OBSERVED and row.detail != UNOBSERVED], now)


def find_end_of_observation(cluster: Cluster) -> datetime | None:
    """Return from when a fleet upgrade needs the cluster's figures, or None unless one observes it."""
    members = WaveMember.objects.filter(_IS_UPGRADED, cluster=cluster, status=MemberStatus.OBSERVED)
    rows = members.select_related("upgrade").annotate(since=_FACTS["since"])
    return max(map(_end_of, rows), default=None)


def save_members(rows: Sequence[WaveMember], *fields: str) -> None:
    """Save these fields of many members. An upsert, because `bulk_update` takes quadratic time."""
    WaveMember.objects.bulk_create(rows, update_conflicts=True, unique_fields=["id"], update_fields=fields)


def _track_suspension(row: _Row, now: datetime) -> bool:
    """Add up the time in which an upgraded cluster does not run. Return whether the row has changed."""
    is_running = row.lifecycle == Lifecycle.RUNNING
    if row.suspended_since and is_running and row.is_idle:
        row.suspended_for = (row.suspended_for or timedelta()) + (now - row.suspended_since)
        row.suspended_since = None
    elif not row.suspended_since and not is_running and row.state == MaintenanceState.COMPLETED:
        row.suspended_since = now
    else:
        return False
    return True


def _judge_rehearsal(row: _Row) -> _Verdict:
    operation = row.rehearsal
    if row.status in (MemberStatus.WAITING, MemberStatus.SKIPPED):
        return _judge_leaving(row, row.source) or (row.status, row.detail)
    if operation and operation.state in OPEN_STATES:
        return MemberStatus.STARTED, UNOBSERVED if row.unreachable_since else ""
    if operation and operation.state == OperationState.SUCCEEDED:
        return MemberStatus.WAITING if operation.kind == OperationKind.BACK_UP else MemberStatus.PASSED, ""
    if operation and (operation.kind == OperationKind.BACK_UP or operation.error_code == REHEARSAL_VOID):
        problem = "was not taken" if operation.kind == OperationKind.BACK_UP else "cannot be restored whole"
        return MemberStatus.EXCLUDED, f"The backup for its rehearsal {problem}."
    if operation and (operation.state == OperationState.FAILED or operation.error_code == REHEARSAL_FAILED):
        return MemberStatus.FAILED, f"Its rehearsal has failed. {without_notes(row.error)}"
    return MemberStatus.EXCLUDED, "Its rehearsal was cancelled."


def _judge(row: _Row, now: datetime) -> _Verdict:
    match row.state:
        case MaintenanceState.FAILED:
            return MemberStatus.FAILED, without_notes(row.error)
        case MaintenanceState.STARTED:
            return MemberStatus.STARTED, UNOBSERVED if row.unreachable_since else ""
        case MaintenanceState.COMPLETED if not row.upgrade.is_open and row.release != row.target:
            # What the next release does to it must not count against this one.
            return MemberStatus.EXCLUDED, f"Another change has put it on {row.release}."
        case MaintenanceState.COMPLETED:
            return _judge_upgraded(row, now)
        case MaintenanceState.CANCELLED:
            return _judge_leaving(row, row.source) or (MemberStatus.EXCLUDED, "Its maintenance was cancelled.")
    return _judge_leaving(row, row.source) or _judge_waiting(row)


def _judge_leaving(row: _Row, expected: str) -> _Verdict | None:
    # An open operation may still be undone.
    if row.is_idle and row.lifecycle == Lifecycle.DELETED:
        return MemberStatus.EXCLUDED, "It was deleted."
    if row.is_idle and row.release != expected:
        return MemberStatus.EXCLUDED, f"Another change has put it on {row.release}."
    return None


def _judge_waiting(row: _Row) -> _Verdict:
    if (row.unreachable_since or row.maintenance_since) and row.lifecycle == Lifecycle.RUNNING:
        return MemberStatus.WAITING, "Its region is unreachable or in maintenance."
    obstacles = {
        "It is not running.": row.lifecycle != Lifecycle.RUNNING,
        "It is paused.": row.pause_reason,
        "Another operation has not finished.": not row.is_idle,
        "It is unhealthy.": not row.is_serving,
        "Its log is not being archived.": row.is_archive_failing and not row.upgrade.is_urgent,
    }
    detail = next((text for text, applies in obstacles.items() if applies), "")
    # A rollback is not complete without the clusters that the release has broken.
    is_needed = row.upgrade.is_rollback and row.lifecycle == Lifecycle.RUNNING
    return MemberStatus.SKIPPED if detail and not is_needed else MemberStatus.WAITING, detail or row.refusal or ""


def _judge_upgraded(row: _Row, now: datetime) -> _Verdict:
    available = next((it for it in conditions.from_json(row.conditions) if it.type is ConditionType.AVAILABLE), None)
    should_serve = row.lifecycle == Lifecycle.RUNNING and row.is_idle and not row.maintenance_since
    signs = EngineSigns(
        available if should_serve else None,
        row.last_exit_at and datetime.fromisoformat(row.last_exit_at),
        has_failed_commands=_count_failures(row) not in (0, row.known_failures),
        is_archive_failing=row.is_archive_failing,
    )
    if failure := find_failure(signs, since=row.since, now=now):
        return MemberStatus.FAILED, failure
    if left := _judge_leaving(row, row.target):
        return left
    is_unknown = row.unreachable_since or row.is_overdue or not available or available.status is ConditionStatus.UNKNOWN
    if row.lifecycle != Lifecycle.RUNNING and row.status != MemberStatus.PASSED:
        return MemberStatus.SKIPPED, "It has the release, and is not running."
    if should_serve and (is_unknown or not row.is_serving):
        return MemberStatus.OBSERVED, UNOBSERVED if is_unknown else "It is unavailable."
    # Time alone proves nothing: the cluster and its figures must have been seen after that time.
    has_figures = any(node["position"] is not None for node in row.nodes or ())
    if should_serve and not has_figures and _is_read(row) and row.status != MemberStatus.PASSED:
        return MemberStatus.OBSERVED, UNOBSERVED
    is_proven = should_serve and has_figures and min(row.observed_at, row.read_at) >= _end_of(row)
    return MemberStatus.PASSED if is_proven or row.status == MemberStatus.PASSED else MemberStatus.OBSERVED, ""


def _end_of(row: _Row) -> datetime:
    end: datetime = row.since + row.upgrade.observation_of(row.wave) + (row.suspended_for or timedelta())
    return end


def _is_read(row: _Row) -> bool:
    return bool(row.since and row.read_at and row.read_at > row.since)


def _count_failures(row: _Row) -> int:
    """The upgrade has restarted every node, so a later reading counts only the new release's failed commands."""
    return sum(node.get("failed_commands") or 0 for node in row.nodes or ()) if _is_read(row) else 0


def _enqueue(rows: Sequence[_Row], now: datetime) -> None:
    ended = [row for row in rows if row.observed_at < _end_of(row) <= now]
    old = sorted((row for row in rows if row.observed_at < now - OBSERVE_EVERY), key=lambda row: row.observed_at)
    batch = max(OBSERVATION_BATCH, ceil(len(rows) / PASSES_PER_ROTATION))
    keys = list(dict.fromkeys(row.cluster_id for row in (*ended, *old)))[:batch]
    idle = skip_locked(Cluster.objects.filter(pk__in=keys, due_at__gt=Now()))
    Cluster.objects.filter(pk__in=idle).update(due_at=Now())
