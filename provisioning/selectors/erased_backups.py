"""Find the backups and restore points that may still have erased data. The erasure's time is all that this needs."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from uuid import UUID

from provisioning.domain.enums import BackupReason, BackupState
from provisioning.models import IS_MANAGED, Backup, Cluster
from tenants.actor import Actor
from tenants.db_time import database_now
from tenants.roles import Permission

# The cleanup runs hourly, keeps points for an hour more, and may leave a chain until its first day has passed.
_CLEANUP_DELAY = timedelta(days=1, hours=3)
# A time soon after an erasure is restored from the earlier chain, until the next restore point begins a new one.
_CHAIN_DELAY = timedelta(minutes=15)


@dataclass(frozen=True, slots=True)
class Remains:
    """What the store has from before a time. `clean_at` is when the last part that expires is expected to go."""

    clean_at: datetime | None
    expiring_count: int
    to_delete: list[UUID]


class StoredBackups:
    """A cluster's backups that are not deleted yet. Two queries."""

    def __init__(self, actor: Actor, cluster: Cluster) -> None:
        actor.require(Permission.CLUSTERS_READ)
        rows = Backup.objects.for_organization(actor.organization).filter(IS_MANAGED, cluster=cluster)
        self._backups = list(rows.exclude(state=BackupState.REMOVED).order_by("-number"))
        self._cluster = cluster
        self._now = database_now()
        self._expiries = self._estimate_expiries()

    def find_before(self, time: datetime) -> Remains:
        """Return what may have data that the cluster had until this time."""
        older = [it.pk for it in self._backups if (it.as_of - _CHAIN_DELAY if it.as_of else it.created_at) <= time]
        expiries = [self._expiries[it] for it in older if it in self._expiries]
        archived_until = time + timedelta(days=self._cluster.archive_days) + _CLEANUP_DELAY
        archive = [archived_until] if self._cluster.archive_days and archived_until > self._now else []
        to_delete = [it for it in older if it not in self._expiries]
        return Remains(max([*expiries, *archive], default=None), len(expiries), to_delete)

    def _estimate_expiries(self) -> dict[UUID, datetime]:
        """Follow the rules of `surplus_backups`."""
        cluster, now = self._cluster, self._now
        leaving = (BackupState.FAILED, BackupState.REMOVING)
        expiries = {it.pk: now + _CLEANUP_DELAY for it in self._backups if it.state in leaving}
        kept = [it for it in self._backups if it.state not in leaving]
        _, tested = max(((it.verified_at, it.pk) for it in kept if it.verified_at), default=(None, None))
        scheduled = [it for it in kept if it.reason == BackupReason.SCHEDULED and cluster.backup_every_hours]
        for newer, backup in enumerate(scheduled):
            if backup.pk != tested:
                hours = max(cluster.backups_kept - newer, 1) * cluster.backup_every_hours
                expiries[backup.pk] = now + timedelta(hours=hours)
        return expiries
