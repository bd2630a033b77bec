"""Find the backups and restore points that may still have erased data. The erasure's time is all that this needs."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import cached_property
from uuid import UUID

from common.errors import Permanent, Temporary
from provisioning import executor
from provisioning.backends.engine.stores.archive import LogArchive
from provisioning.backends.engine.stores.manifests import EPOCH
from provisioning.domain.enums import BackupReason, BackupState
from provisioning.domain.releases import Feature, supports
from provisioning.models import IS_MANAGED, LOST_RECORD, PINNED_NUMBERS, Backup, Cluster, select_taken_numbers
from tenants.actor import Actor
from tenants.db_time import database_now
from tenants.roles import Permission

# The cleanup runs hourly, keeps points for an hour more, and may leave a chain until its first day has passed.
_CLEANUP_DELAY = timedelta(days=1, hours=3)


def revives_erased_data(source: Cluster, release: str) -> bool:
    """Return whether this release would restore a cluster's backups without its erasures.

    Only the store knows of those that were requested at the engine. Without it, any cluster that can erase counts.
    """
    if supports(release, Feature.ERASURES):
        return False
    try:
        return _open_archive(source).has_erasures()
    except Temporary, Permanent:
        return supports(source.release_id, Feature.ERASURES)


def _open_archive(cluster: Cluster) -> LogArchive:
    return executor.backend_of(cluster.region.slug, cluster.region.backend).archive(cluster.pk)


def _is_leaving(backup: Backup) -> bool:
    """A backup that only lacks its record stays until somebody deletes it."""
    if backup.state == BackupState.FAILED:
        return backup.error_message != LOST_RECORD
    return backup.state == BackupState.REMOVING


@dataclass(frozen=True, slots=True)
class Remains:
    """What the store has from before a time. `clean_at` is when the last part that expires is expected to go.

    `unlisted_count` counts the backups that a restored database lacks until the next cleanup of the store.
    """

    clean_at: datetime | None
    expiring_count: int
    to_delete: list[UUID]
    unlisted_count: int = 0


class StoredBackups:
    """A cluster's backups that are not deleted yet. Two queries.

    The first restore point after an erasure begins a clean chain, but an outage can delay it for any time. So the store
    is asked before a pinned time or the archive counts as clean.
    """

    def __init__(self, actor: Actor, cluster: Cluster) -> None:
        actor.require(Permission.CLUSTERS_READ)
        rows = Backup.objects.for_organization(actor.organization).filter(IS_MANAGED, cluster=cluster)
        self._backups = list(rows.exclude(state=BackupState.REMOVED).order_by("-number"))
        self._cluster = cluster
        self._now = database_now()
        self._expiries = self._estimate_expiries()
        self._chain_starts: dict[UUID, datetime] = {}
        self._is_store_down = False

    def find_before(self, time: datetime) -> Remains:
        """Return what may have data that the cluster had until this time."""
        pinned = self._find_later_pins(time)
        older = [it.pk for it in self._backups if it.taken_at <= time or it in (pinned or ())]
        expiries = [self._expiries[it] for it in older if it in self._expiries]
        archived_until = time + timedelta(days=self._cluster.archive_days) + _CLEANUP_DELAY
        unlisted = select_taken_numbers(self._lost_numbers or (), time)
        if self._cluster.archive_days and archived_until > self._now:
            archive = [archived_until]
        elif unlisted:
            # The cleanup that is due will list these backups, and not delete them.
            archive = []
        else:
            archive = [self._now + _CLEANUP_DELAY] if pinned is None or self._awaits_cleanup(time) else []
        to_delete = [it for it in older if it not in self._expiries]
        return Remains(max([*expiries, *archive], default=None), len(expiries), to_delete, len(unlisted))

    def _find_later_pins(self, time: datetime) -> list[Backup] | None:
        """Return the later pinned times that build on a chain from before this time, or None if the store fails."""
        found = []
        for pin in sorted((it for it in self._backups if it.as_of and it.as_of > time), key=lambda it: it.taken_at):
            if (began_at := self._read_chain_start(pin)) is None:
                return None
            if began_at > time:
                break
            found.append(pin)
        return found

    def _read_chain_start(self, pin: Backup) -> datetime | None:
        if pin.pk not in self._chain_starts and not self._is_store_down:
            try:
                self._chain_starts[pin.pk] = _open_archive(self._cluster).find_backup_start(pin.number)
            except Temporary, Permanent:
                self._is_store_down = True
        return self._chain_starts.get(pin.pk)

    def _awaits_cleanup(self, time: datetime) -> bool:
        """Without an archive, a cleanup is scheduled only while something is left to delete."""
        if not self._cluster.archive_days:
            return self._cluster.cleanup_due_at is not None
        if self._cluster.cleanup_error or (self._archive_start and self._archive_start <= time):
            return True
        return self._lost_numbers is None or any(number in PINNED_NUMBERS for number in self._lost_numbers)

    @cached_property
    def _lost_numbers(self) -> set[int] | None:
        """The stored backups that a restored database lacks until the next cleanup, or None if the store fails."""
        if not self._cluster.archive_days and self._cluster.cleanup_due_at is None:
            return set()
        try:
            return _open_archive(self._cluster).list_backups() - {it.number for it in self._backups}
        except Temporary, Permanent:
            return None

    @cached_property
    def _archive_start(self) -> datetime | None:
        try:
            return _open_archive(self._cluster).find_oldest_start()
        except Temporary, Permanent:
            return EPOCH

    def _estimate_expiries(self) -> dict[UUID, datetime]:
        """Follow the rules of `surplus_backups`."""
        cluster, now = self._cluster, self._now
        expiries = {it.pk: now + _CLEANUP_DELAY for it in self._backups if _is_leaving(it)}
        kept = [it for it in self._backups if not _is_leaving(it)]
        _, tested = max(((it.verified_at, it.pk) for it in kept if it.verified_at), default=(None, None))
        scheduled = [it for it in kept if it.reason == BackupReason.SCHEDULED and cluster.backup_every_hours]
        for newer, backup in enumerate(scheduled):
            if backup.pk != tested:
                hours = max(cluster.backups_kept - newer, 1) * cluster.backup_every_hours
                expiries[backup.pk] = now + timedelta(hours=hours)
        return expiries
