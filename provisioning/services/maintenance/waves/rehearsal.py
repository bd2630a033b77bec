"""The rehearsal: restore tests on the new release. A sampled cluster without a backup takes one first."""

from __future__ import annotations

from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet

from common.errors import ControlPlaneError
from provisioning.domain.enums import BackupReason
from provisioning.errors import OperationInProgress
from provisioning.models import WaveMember
from provisioning.policy.waves import REHEARSAL, FleetState, MemberStatus
from provisioning.services.cluster.clusters import back_up_cluster
from provisioning.services.drills import drill_backup, in_progress, record_failure
from provisioning.services.maintenance.due import actor_in, lock_starts
from provisioning.services.maintenance.waves.planning import usable_backups
from tenants.periodic import isolating, skip_locked


def start_rehearsals() -> None:
    """Request the next operation of each rehearsal that has none in progress."""
    for member_id in list(_list_due().values_list("pk", flat=True)):
        with isolating(WaveMember(pk=member_id)):
            _start(member_id)


@transaction.atomic
def fail_crashed_copies() -> None:
    """Fail the rehearsals whose engine has exited. A creation would try again until the restore test times out."""
    rehearsals = WaveMember.objects.exclude(rehearsal=None).values("rehearsal__cluster")
    crashed = in_progress().filter(pk__in=rehearsals).exclude(exits=[])
    for row in skip_locked(crashed):
        record_failure(row, row.exits[-1]["cause"])


def _list_due() -> QuerySet[WaveMember]:
    rehearsing = WaveMember.objects.filter(upgrade__state=FleetState.ACTIVE, upgrade__wave=REHEARSAL, wave=REHEARSAL)
    return rehearsing.filter(status__in=(MemberStatus.WAITING, MemberStatus.SKIPPED))


@transaction.atomic
def _start(member_id: UUID) -> None:
    lock_starts()
    member = _list_due().select_related("cluster").filter(pk=member_id).first()
    if member is None:
        return
    actor = actor_in(member.cluster.organization_id)
    try:
        if backup := usable_backups(member.cluster_id).order_by("-number").first():
            member.rehearsal = drill_backup(actor=actor, backup_id=backup.pk, release=member.target)
        else:
            member.rehearsal = back_up_cluster(actor=actor, cluster_id=member.cluster_id, reason=BackupReason.SCHEDULED)
        member.status, member.detail = MemberStatus.STARTED, ""
    except ControlPlaneError as error:
        member.status = MemberStatus.WAITING if isinstance(error, OperationInProgress) else MemberStatus.SKIPPED
        member.detail = error.message
    member.save()
