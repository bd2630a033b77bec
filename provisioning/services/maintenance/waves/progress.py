"""Move a fleet upgrade on, or stop it. The caller's transaction holds `lock_starts`."""

from __future__ import annotations

from collections import Counter
from datetime import UTC, datetime, time, timedelta

from django.db.models import Count, Exists, OuterRef, Q, QuerySet, Subquery

from provisioning.models import Cluster, FleetUpgrade, PendingMaintenance, Release, WaveMember
from provisioning.policy import waves
from provisioning.policy.maintenance import GRACE, REMINDER, MaintenanceKind, MaintenanceState
from provisioning.policy.waves import FleetState, MemberStatus, WaveStep
from provisioning.selectors.maintenance import all_waiting
from provisioning.services.maintenance import pending
from provisioning.services.maintenance.waves.members import UNOBSERVED, review_members, save_members
from tenants import audit
from tenants.actor import SYSTEM

# Each pass announces or dates at most this many, so that its transaction stays short.
BATCH = 1000
_UNSETTLED = (MemberStatus.WAITING, MemberStatus.SKIPPED, MemberStatus.STARTED, MemberStatus.OBSERVED)


def advance(now: datetime) -> None:
    """Review the fleet upgrades. Only here does a wave's maintenance get dates, after that review."""
    # A cancelled operation brings its maintenance back.
    pending.cancel(all_waiting().filter(member__upgrade__state__in=(FleetState.CANCELLED, FleetState.ROLLED_BACK)))
    late = WaveMember.objects.filter(upgrade=OuterRef("pk"), status__in=_UNSETTLED).exclude(maintenance=None)
    is_due = Q(state__in=waves.OPEN_FLEET_STATES) | Q(Exists(late), state=FleetState.COMPLETED)
    for upgrade in FleetUpgrade.objects.filter(is_due).order_by("-created_at"):
        review = _review_open if upgrade.is_open else _review_completed
        review(upgrade, now)
        upgrade.save()


def _review_open(upgrade: FleetUpgrade, now: datetime) -> None:
    review_members(upgrade, now)
    counts = count_members(upgrade)
    if upgrade.state != FleetState.STOPPED and waves.must_stop(counts):
        _stop(upgrade, FleetState.STOPPED)
    elif upgrade.state == FleetState.ACTIVE:
        _proceed(upgrade, counts, now)


def _review_completed(upgrade: FleetUpgrade, now: datetime) -> None:
    """Follow the clusters that get the release late. Their failures stop it like any other."""
    failed = upgrade.members.filter(status=MemberStatus.FAILED)
    known = failed.count()
    review_members(upgrade, now)
    if waves.must_stop(count_members(upgrade)) and failed.count() > known:
        # Only one may be open.
        has_successor = FleetUpgrade.objects.filter(state__in=waves.OPEN_FLEET_STATES).exists()
        _stop(upgrade, FleetState.CANCELLED if has_successor else FleetState.STOPPED)


def count_members(upgrade: FleetUpgrade) -> dict[int, Counter[str]]:
    """Count each wave's members by status, and put the result into the unsaved row."""
    counts: dict[int, Counter[str]] = {it["number"]: Counter() for it in upgrade.waves}
    for wave, status, count in upgrade.members.values_list("wave", "status").annotate(Count("pk")):
        counts[wave][status] = count
    upgrade.waves = [it | {"counts": dict(counts[it["number"]])} for it in upgrade.waves]
    return counts


def waiting_of(upgrade: FleetUpgrade) -> QuerySet[PendingMaintenance]:
    """Return the upgrade's maintenance that has not started."""
    # No join: after waiting for a row's lock, an update must check that row's state again.
    return all_waiting().filter(pk__in=upgrade.members.values("maintenance"))


def halt(upgrade: FleetUpgrade, state: FleetState) -> None:
    """Take the dates away. A resume gives new ones, so no deadline passes in the meantime."""
    upgrade.state, upgrade.waits_for, upgrade.waiting_since = state, "", None
    waiting_of(upgrade).exclude(deadline=None).update(deadline=None, due_at=None, is_reminded=False)


def _stop(upgrade: FleetUpgrade, state: FleetState) -> None:
    first = upgrade.members.filter(status=MemberStatus.FAILED).earliest("wave", "pk")
    # It names no cluster, because this row outlives a closed organization.
    upgrade.stop_reason = f"A cluster in wave {first.wave} has stopped the upgrade. {first.detail}"
    halt(upgrade, state)
    Release.objects.filter(pk=upgrade.release_id).update(is_stopped=True)
    changes = {"reason": (None, upgrade.stop_reason)}
    audit.record(SYSTEM, action="operator.fleetupgrade.stopped", target=upgrade, changes=changes)


def _proceed(upgrade: FleetUpgrade, counts: dict[int, Counter[str]], now: datetime) -> None:
    regions = upgrade.members.filter(wave=waves.REHEARSAL).values("cluster__region")
    unproven = regions.annotate(passed=Count("pk", filter=Q(status=MemberStatus.PASSED))).filter(passed=0)
    step = waves.next_step(upgrade.wave, counts, is_rehearsed=not unproven.exists())
    upgrade.lacks_observations = upgrade.members.filter(detail=UNOBSERVED).exists()
    upgrade.waits_for = ""
    if upgrade.lacks_observations:
        step, upgrade.waits_for = WaveStep.WAIT, "Nothing starts while the state of an upgraded cluster is not known."
    elif step is WaveStep.STUCK:
        upgrade.waits_for = "Too few of this wave’s clusters can take part. Wait for them, or skip the wave."
    elif step is WaveStep.WAIT and _awaits_only_blocked(upgrade, counts):
        upgrade.waits_for = "The remaining clusters cannot start. Remove the cause that each shows, or skip the wave."
    elif step is WaveStep.NEXT:
        upgrade.wave = upgrade.next_wave or upgrade.wave
    upgrade.waiting_since = (upgrade.waiting_since or now) if upgrade.waits_for else None
    scheduled = 0 if upgrade.wave == waves.REHEARSAL else _announce(upgrade, now) + _give_dates(upgrade, now)
    if step is WaveStep.COMPLETE and not scheduled:
        upgrade.state = FleetState.COMPLETED
        audit.record(SYSTEM, action="operator.fleetupgrade.completed", target=upgrade)


def _awaits_only_blocked(upgrade: FleetUpgrade, counts: dict[int, Counter[str]]) -> bool:
    """Return whether the wait would end without the members that wait for something other than their time."""
    blocked = upgrade.members.filter(status=MemberStatus.WAITING).exclude(detail="")
    sizes = dict(blocked.values_list("wave").annotate(Count("pk")))
    others = {wave: it - Counter({MemberStatus.WAITING.value: sizes.get(wave, 0)}) for wave, it in counts.items()}
    return waves.next_step(upgrade.wave, others, is_rehearsed=True) is not WaveStep.WAIT


def _announce(upgrade: FleetUpgrade, now: datetime) -> int:
    """Give all waves their maintenance, without dates, so that the notice runs for all at once."""
    lacking = upgrade.members.filter(maintenance=None, status__in=(MemberStatus.WAITING, MemberStatus.SKIPPED))
    members = {it.cluster_id: it for it in lacking.exclude(wave=waves.REHEARSAL).order_by("wave")[:BATCH]}
    # An earlier fleet upgrade may still wait for a suspended cluster.
    pending.cancel(all_waiting().filter(kind=MaintenanceKind.UPGRADE, cluster__in=members))
    for source, target in {(it.source, it.target) for it in members.values()}:
        keys = [key for key, it in members.items() if (it.source, it.target) == (source, target)]
        for row in pending.schedule(
            Cluster.objects.filter(pk__in=keys, release=source),
            MaintenanceKind.UPGRADE,
            target=target,
            reason=upgrade.reason,
            not_before=now + timedelta(days=upgrade.notice_days),
            deadline=None,
            max_parallel=upgrade.max_parallel,
        ):
            members[row.cluster_id].maintenance = row
    announced = [it for it in members.values() if it.maintenance_id]
    save_members(announced, "maintenance")
    # A second attempt needs no second notice.
    upgrades = PendingMaintenance.objects.filter(kind=MaintenanceKind.UPGRADE, created_at__gte=upgrade.created_at)
    failed = upgrades.filter(cluster=OuterRef("cluster"), target=OuterRef("target"), state=MaintenanceState.FAILED)
    repeated = upgrades.filter(Exists(failed), pk__in=[it.maintenance_id for it in announced if it.maintenance_id])
    repeated.update(not_before=Subquery(failed.order_by("created_at").values("not_before")[:1]))
    return len(announced)


def _give_dates(upgrade: FleetUpgrade, now: datetime) -> int:
    undated = waiting_of(upgrade).filter(deadline=None, member__wave__lte=upgrade.wave)
    rows = list(undated.select_for_update(of=("self",))[:BATCH])
    last_days = dict(Release.objects.filter(pk__in={row.source for row in rows}).values_list("pk", "supported_until"))
    for row in rows:
        row.not_before = max(row.not_before, now + min(REMINDER, timedelta(days=upgrade.notice_days)))
        row.deadline = deadline = row.not_before + (timedelta() if upgrade.is_urgent else GRACE)
        if last_day := last_days.get(row.source):
            # However late its wave is, a team gets a day in which to choose the time.
            support_ends = datetime.combine(last_day, time(23, 59), UTC)
            row.deadline = min(deadline, max(support_ends, row.not_before + timedelta(days=1)))
    pending.replan(rows, now)
    return len(rows)
