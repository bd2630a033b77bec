"""What operators do to a fleet upgrade. The operator site and the operator API derive their routes from the table."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from uuid import UUID

from django.db import transaction
from django.db.models import Q
from django.db.models.functions import Now

from common.errors import Conflict, NotFound
from provisioning.models import Cluster, FleetUpgrade, PendingMaintenance, Release, WaveMember
from provisioning.policy.maintenance import MaintenanceState
from provisioning.policy.waves import REHEARSAL, VOLUNTEERS, FleetState, MemberStatus
from provisioning.services.maintenance import pending
from provisioning.services.maintenance.due import lock_starts
from provisioning.services.maintenance.kinds import is_serving
from provisioning.services.maintenance.waves.members import UNOBSERVED
from provisioning.services.maintenance.waves.planning import FleetResult, describe_waves, require_none_open
from provisioning.services.maintenance.waves.progress import count_members, halt, waiting_of
from tenants import audit
from tenants.actor import Actor
from tenants.naming import clean_reason
from tenants.roles import OperatorRole


@dataclass(frozen=True, slots=True)
class FleetControl:
    """One control. `apply` takes the row and the reason, and `sentence` is for the audit trail."""

    name: str
    apply: Callable[[FleetUpgrade, str], FleetResult]
    title: str
    sentence: str
    description: str
    is_possible: Callable[[FleetUpgrade], bool]

    @property
    def key(self) -> str:
        """Its name in identifiers."""
        return self.name.replace("-", "_")

    @property
    def audit_action(self) -> str:
        """Its name in audit events."""
        return f"operator.fleetupgrade.{self.key}_requested"


def _pause(upgrade: FleetUpgrade, _reason: str) -> FleetResult:
    halt(upgrade, FleetState.PAUSED)
    return FleetResult(upgrade)


def _resume(upgrade: FleetUpgrade, _reason: str) -> FleetResult:
    failed = upgrade.members.filter(status=MemberStatus.FAILED)
    upgraded = failed.filter(maintenance__state=MaintenanceState.COMPLETED)
    upgraded.update(status=MemberStatus.OBSERVED, detail="", resumed_at=Now(), suspended_since=None, suspended_for=None)
    failed.update(status=MemberStatus.WAITING, detail="", maintenance=None, rehearsal=None)
    if upgrade.state == FleetState.STOPPED and not upgrade.is_rollback:
        Release.objects.filter(pk=upgrade.release_id).update(is_stopped=False)
    upgrade.state, upgrade.stop_reason = FleetState.ACTIVE, ""
    return FleetResult(upgrade)


def _exclude(upgrade: FleetUpgrade, reason: str) -> FleetResult:
    rows = upgrade.members.filter(Q(status=MemberStatus.FAILED) | Q(detail=UNOBSERVED))
    # The release has failed on this cluster's data, so the cluster itself must not get it.
    rehearsed = rows.filter(wave=REHEARSAL, status=MemberStatus.FAILED).values("cluster")
    excluded = upgrade.members.filter(Q(pk__in=rows) | Q(cluster__in=rehearsed))
    pending.cancel(PendingMaintenance.objects.filter(pk__in=excluded.values("maintenance")))
    excluded.update(status=MemberStatus.EXCLUDED, detail=f"Excluded: {reason}")
    return _resume(upgrade, reason)


def _skip_wave(upgrade: FleetUpgrade, _reason: str) -> FleetResult:
    unfinished = upgrade.members.filter(wave=REHEARSAL).exclude(status__in=(MemberStatus.PASSED, MemberStatus.EXCLUDED))
    unfinished.update(status=MemberStatus.EXCLUDED, detail="The rehearsal was skipped.")
    upgrade.waits_for, upgrade.waiting_since = "", None
    if upgrade.next_wave is None:
        upgrade.state = FleetState.COMPLETED
        return FleetResult(
            upgrade, ["The skipped clusters get the release when they can. Failures still stop the fleet upgrade."]
        )
    upgrade.wave = upgrade.next_wave
    return FleetResult(upgrade)


def _cancel(upgrade: FleetUpgrade, _reason: str) -> FleetResult:
    halt(upgrade, FleetState.CANCELLED)
    notes = [f"Clusters whose pending maintenance is cancelled: {pending.cancel(waiting_of(upgrade))}."]
    unstarted = upgrade.members.filter(maintenance__operation=None, rehearsal=None).exclude(
        status=MemberStatus.EXCLUDED
    )
    unstarted.update(status=MemberStatus.EXCLUDED, detail="The fleet upgrade was cancelled.")
    if upgrade.release.is_stopped:
        notes.append(f"Release {upgrade.release} stays stopped until you change that on its page.")
    return FleetResult(upgrade, notes)


def _roll_back(upgrade: FleetUpgrade, reason: str) -> FleetResult:
    release = upgrade.release
    release.is_stopped = True
    release.save(update_fields=["is_stopped"])
    notes = _cancel(upgrade, reason).notes
    upgrade.state = FleetState.ROLLED_BACK
    upgrade.save()
    require_none_open()
    on_release = Cluster.objects.counted().filter(release=release)
    upgraded = list(upgrade.members.filter(maintenance__operation__isnull=False, cluster__in=on_release))
    options = {"max_parallel": upgrade.max_parallel, "is_urgent": True, "notice_days": 0}
    reverse = FleetUpgrade(release=release, is_rollback=True, reason=reason, **options)
    members = [
        WaveMember(upgrade=reverse, cluster_id=it.cluster_id, wave=VOLUNTEERS, source=it.target, target=it.source)
        for it in upgraded
        if it.source in release.downgrades_to
    ]
    staying = (
        f"Clusters that stay, because their earlier release cannot read their data: {len(upgraded) - len(members)}."
    )
    if not members:
        why = staying if upgraded else "None has the release from this upgrade."
        raise Conflict(f"No cluster can be rolled back. {why} Cancel it instead, and upgrade to a fix.")
    describe_waves(reverse, members, {VOLUNTEERS: "All that were upgraded"})
    reverse.save(force_insert=True)
    WaveMember.objects.bulk_create(members)
    if down := reverse.members.exclude(is_serving()).count():
        notes.append(f"Clusters that are downgraded only once they run and are healthy: {down}.")
    return FleetResult(reverse, [*notes, staying] if len(members) < len(upgraded) else notes)


CONTROLS = (
    FleetControl(
        "pause",
        _pause,
        "Pause",
        "Paused a fleet upgrade",
        "Upgrades in progress finish, and no other starts. A failure still stops the fleet upgrade.",
        lambda row: row.state == FleetState.ACTIVE,
    ),
    FleetControl(
        "resume",
        _resume,
        "Resume",
        "Resumed a fleet upgrade",
        "Failed clusters are tried or observed again, and the release is available again.",
        lambda row: row.state in (FleetState.PAUSED, FleetState.STOPPED),
    ),
    FleetControl(
        "exclude",
        _exclude,
        "Exclude and resume",
        "Resumed a fleet upgrade without some clusters",
        "The fleet upgrade goes on without the clusters that have failed or whose state is not known. "
        "They keep their release.",
        lambda row: row.state == FleetState.STOPPED or (row.state == FleetState.ACTIVE and row.lacks_observations),
    ),
    FleetControl(
        "skip-wave",
        _skip_wave,
        "Skip wave",
        "Began a fleet upgrade’s next wave early",
        "The next wave begins before this wave has shown that the release works. "
        "This wave’s clusters are still upgraded and observed.",
        lambda row: (
            row.state == FleetState.ACTIVE and not row.lacks_observations and bool(row.next_wave or row.waits_for)
        ),
    ),
    FleetControl(
        "cancel",
        _cancel,
        "Cancel upgrade",
        "Cancelled a fleet upgrade",
        "Upgrades in progress finish. All other clusters keep their release.",
        lambda row: row.is_open or waiting_of(row).exists(),
    ),
    FleetControl(
        "roll-back",
        _roll_back,
        "Roll back",
        "Rolled back a fleet upgrade",
        "Each upgraded cluster is downgraded with all its data as soon as it is healthy, outside its window. "
        "No backup is restored. The teams read your reason.",
        lambda row: not row.is_rollback and row.state != FleetState.ROLLED_BACK and row.wave != REHEARSAL,
    ),
)


@transaction.atomic
def control_upgrade(
    control: FleetControl, *, actor: Actor, upgrade_id: UUID, reason: str, is_dry_run: bool = False
) -> FleetResult:
    """Apply a control and record it. A rollback returns the reverse upgrade. A dry run raises the same errors."""
    actor.require_role(OperatorRole.FLEET)
    reason = clean_reason(reason)
    lock_starts()
    upgrade = FleetUpgrade.objects.select_related("release").filter(pk=upgrade_id).first()
    if upgrade is None:
        raise NotFound("There is no such fleet upgrade.")
    if not control.is_possible(upgrade):
        state = upgrade.get_state_display().lower()
        raise Conflict(f"“{control.title}” is not possible: “{upgrade}” is {state}, in wave {upgrade.wave}.")
    result = control.apply(upgrade, reason)
    count_members(upgrade)
    upgrade.save()
    audit.record(actor, action=control.audit_action, target=upgrade, changes={"reason": (None, reason)})
    transaction.set_rollback(is_dry_run)
    return result
