"""Find out which master keys and which authority each cluster needs, and have changed keys delivered."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import asdict, replace
from datetime import timedelta
from functools import cached_property
from uuid import UUID

from django.conf import settings
from django.db.models import Exists, F, Func, IntegerField, OuterRef, Q, QuerySet, Subquery
from django.db.models.functions import Now

from provisioning import executor, trust, workqueue
from provisioning.backends.base import HasCertificates, HasStartKeys
from provisioning.backends.engine.stores.archive import LogArchive
from provisioning.backends.engine.stores.encryption import derive_key_id
from provisioning.backends.engine.stores.manifests import EPOCH, MILLISECOND
from provisioning.domain.cells import cell_of
from provisioning.domain.enums import BackupState
from provisioning.domain.key_uses import KeyHolder, KeyUse
from provisioning.domain.releases import Feature, supports
from provisioning.domain.spec import Lifecycle
from provisioning.models import IS_MANAGED, Backup, Cluster, ClusterKeys
from provisioning.services.fleet_pass import FleetPass
from tenants.db_time import database_now
from tenants.tokens.fingerprints import fingerprint_of, list_master_fingerprints

# This also limits the reconciliations that a rotation causes.
CLUSTERS_PER_PASS = 25
CHECK_INTERVAL = timedelta(hours=24)
# While running nodes are changing their key, which normally takes at most `CHANGE_TIME`.
CHANGE_INTERVAL = timedelta(seconds=10)
CHANGE_TIME = timedelta(minutes=10)
# After a failure, and while something that a person can hasten needs an earlier key.
RECHECK_INTERVAL = timedelta(minutes=2)
# While only backups and restore points do.
EXPIRY_INTERVAL = timedelta(hours=1)


def map_key_ids(cluster_id: UUID) -> dict[str, str]:
    """Return each configured master key's fingerprint by the id of this cluster's key. The first one encrypts."""
    return {derive_key_id(key, cluster_id): fingerprint_of(key) for key in settings.MASTER_KEYS}


def list_authorities() -> list[str]:
    """Return the fingerprints of the configured certificate authorities, beginning with the one that signs."""
    return trust.list_fingerprints(trust.read_certificates(settings.CA_CERT_FILE))


def select_attempted() -> QuerySet[ClusterKeys]:
    """Select the records that the clock process has looked at with the present settings."""
    return ClusterKeys.objects.filter(configured=list_master_fingerprints(), configured_authority=_find_authority())


def select_with_data() -> QuerySet[Cluster]:
    """Select the clusters that may have encrypted data. Backups and restore points outlive their cluster."""
    has_points = Q(deleted_at__gt=Now() - F("archive_days") * timedelta(days=1))
    has_data = Q(deleted_at=None) | has_points | Exists(_completed_backups())
    return Cluster.objects.filter(IS_MANAGED, has_data, drill_of=None)


def check_due() -> None:
    """Check the clusters that are due. A region that fails is skipped for the rest of this pass."""
    ClusterKeys.objects.exclude(cluster__in=select_with_data()).delete()
    fleet = FleetPass()
    for row in query_due()[:CLUSTERS_PER_PASS]:
        record = _begin_check(row)
        if fleet.skips(row):
            continue
        with fleet.visit(row) as outcome:
            _KeyCheck(row, record).run()
        if outcome.error:
            # Later than the skipped clusters, so that a fault of its own does not keep them from being checked.
            ClusterKeys.objects.filter(pk=row.pk).update(due_at=Now() + 2 * RECHECK_INTERVAL)


def check_before_sleep(row: Cluster) -> None:
    """Record a node's new key, because the clock process may miss the minute for which a rotation has woken it."""
    if (record := ClusterKeys.objects.filter(cluster=row).first()) and record.list_uses(KeyHolder.NODE):
        _KeyCheck(row, record).renew_nodes()


def _find_authority() -> str:
    return next(iter(list_authorities()), "")


def _completed_backups() -> QuerySet[Backup]:
    return Backup.objects.filter(cluster=OuterRef("pk"), state=BackupState.COMPLETED)


def query_due() -> QuerySet[Cluster]:
    """Return the clusters whose keys are due for a check, beginning with those that have waited longest."""
    count = _completed_backups().values(count=Func("pk", function="COUNT", output_field=IntegerField()))
    has_new_backup = Exists(_completed_backups().filter(finished_at__gt=OuterRef("needed_keys__checked_at")))
    has_fewer_backups = Q(needed_keys__backup_count__gt=Subquery(count))
    is_due = ~Exists(select_attempted().filter(cluster=OuterRef("pk"), due_at__gt=Now()))
    # After a failure, a change of the backups must not make the cluster due again at once.
    is_resting = Q(needed_keys__due_at__gt=Now() + 2 * RECHECK_INTERVAL)
    rows = select_with_data().filter(is_due | is_resting & (has_fewer_backups | has_new_backup))
    return rows.select_related("region", "size").order_by(F("needed_keys__attempted_at").asc(nulls_first=True))


def _begin_check(row: Cluster) -> ClusterKeys:
    configured = list_master_fingerprints()
    authority = _find_authority()
    record, _ = ClusterKeys.objects.get_or_create(
        cluster=row, defaults={"configured": configured, "configured_authority": authority}
    )
    record.attempted_at = database_now()
    if (record.configured, record.configured_authority) != (configured, authority):
        record.configured = configured
        record.configured_authority = authority
        record.checked_at = None
        record.changed_at = record.attempted_at
        if row.lifecycle == Lifecycle.RUNNING:
            # A reconciliation renews the nodes' keys and certificate, and the next one may be hours away.
            workqueue.enqueue(row.pk)
    record.due_at = record.attempted_at + RECHECK_INTERVAL
    record.save()
    return record


class _KeyCheck:
    """One look at a cluster's nodes and its folder in the store."""

    def __init__(self, row: Cluster, record: ClusterKeys) -> None:
        self._row = row
        self._record = record
        self._now = record.attempted_at
        self._backend = executor.backend_of(row.region_id, row.region.backend)
        self._configured = map_key_ids(row.pk)
        self._current = next(iter(self._configured))
        self._is_running = row.lifecycle == Lifecycle.RUNNING
        self._reloads_keys = supports(row.release_id, Feature.SEALING_KEY_FILE)

    def renew_nodes(self) -> None:
        """Ask only the node, and leave the store to a full check, which is due at once."""
        if self._has_outdated_node and self._ask_node(0) == [self._current]:
            node = replace(KeyUse(KeyHolder.NODE, 0, self._current), fingerprint=self._configured[self._current])
            uses = [node, *(use for use in self._record.list_uses() if use.holder != KeyHolder.NODE)]
            ClusterKeys.objects.filter(pk=self._record.pk).update(uses=list(map(asdict, uses)), due_at=Now())

    def run(self) -> None:
        record = self._record
        record.authority = self._read_authority()
        if executor.store_of(self._row.region_id):
            self._check_master_keys()
        record.needs_restart = self._has_outdated_node and not self._reloads_keys
        record.checked_at = self._now
        record.due_at = self._now + self._choose_interval()
        record.save()
        if self._is_running and (self._has_old_certificate or (self._has_outdated_node and self._reloads_keys)):
            # During a rollout of Flowplane, a worker with the earlier keys may have done the first reconciliation.
            workqueue.enqueue(self._row.pk)

    @cached_property
    def _archive(self) -> LogArchive:
        return LogArchive(self._backend.bucket(), self._row.pk)

    @property
    def _has_outdated_node(self) -> bool:
        uses = self._record.list_uses(KeyHolder.NODE)
        return {use.number for use in uses} != {use.number for use in uses if use.key_id == self._current}

    @property
    def _has_old_certificate(self) -> bool:
        record = self._record
        return bool(record.configured_authority) and record.authority not in ("", record.configured_authority)

    def _read_authority(self) -> str:
        """A stopped cluster needs no authority, because it gets a new certificate at its start."""
        if not self._is_running or not isinstance(self._backend, HasCertificates):
            return ""
        if self._row.region.unreachable_since is not None:
            return self._record.authority
        chain = trust.list_fingerprints(self._backend.read_chain(self._row.pk).decode(errors="replace"))
        return chain[-1] if chain else ""

    def _check_master_keys(self) -> None:
        record = self._record
        releases = dict(self._row.backups.filter(state=BackupState.COMPLETED).values_list("number", "release"))
        numbers = [number for number, release in releases.items() if supports(release, Feature.ENCRYPTED_SETTINGS)]
        # The nodes come first: once they have the new key, nothing that they store later needs an earlier one.
        nodes = list(self._check_nodes())
        erasures = [KeyUse(KeyHolder.ERASURES, 0, key_id) for key_id in sorted(self._archive.list_erasure_keys())]
        found = [*nodes, *erasures, *self._check_backups(numbers), *self._check_points()]
        # A key that was removed keeps its fingerprint, so that the operator learns which one to put back.
        known = {use.key_id: use.fingerprint for use in record.list_uses()} | self._configured
        uses = [replace(use, fingerprint=known.get(use.key_id, "")) for use in found]
        record.uses = [asdict(use) for use in uses]
        record.fingerprints = sorted({use.fingerprint for use in uses})
        record.backup_count = len(releases)

    def _choose_interval(self) -> timedelta:
        holders = {use.holder for use in self._record.list_uses() if use.key_id != self._current}
        if self._has_old_certificate:
            holders.add(KeyHolder.NODE)
        if not holders:
            return CHECK_INTERVAL
        if self._row.deleted_at or holders <= {KeyHolder.BACKUP, KeyHolder.UNREAD_BACKUP, KeyHolder.POINTS}:
            return EXPIRY_INTERVAL
        if self._is_running and self._now - self._record.changed_at < CHANGE_TIME:
            return CHANGE_INTERVAL
        return RECHECK_INTERVAL

    def _check_nodes(self) -> Iterator[KeyUse]:
        if self._row.deleted_at or not supports(self._row.release_id, Feature.ENCRYPTED_SETTINGS):
            return
        for node_id in range(self._row.size.nodes):
            key_ids = self._ask_node(node_id)
            if key_ids is None:
                # A node that nothing is known of may have been started with any of the keys.
                key_ids = self._list_known(KeyHolder.NODE, node_id) or list(self._configured)
            yield from (KeyUse(KeyHolder.NODE, node_id, key_id) for key_id in key_ids)

    def _ask_node(self, node_id: int) -> list[str] | None:
        row = self._row
        if not self._is_running or row.region.unreachable_since is not None:
            return None
        figures = self._backend.read_figures(row.pk, node_id, cell_of(row.size, node_id))
        if self._reloads_keys or figures.uptime_ms is None or not isinstance(self._backend, HasStartKeys):
            return figures.sealing_key_ids
        # An earlier release does not report its keys, and has those from the time of its start.
        key_id = self._backend.read_start_key(row.pk, node_id, figures.uptime_ms * MILLISECOND)
        return [key_id] if key_id else None

    def _check_backups(self, numbers: list[int]) -> Iterator[KeyUse]:
        for number in sorted(numbers):
            key_ids = self._list_known(KeyHolder.BACKUP, number) or self._archive.list_backup_keys(number)
            holder = KeyHolder.BACKUP
            if key_ids is None:
                holder = KeyHolder.UNREAD_BACKUP
                key_ids = frozenset((*self._list_known(holder, number), *self._configured))
            yield from (KeyUse(holder, number, key_id) for key_id in sorted(key_ids))

    def _check_points(self) -> Iterator[KeyUse]:
        if not self._row.archive_days:
            return
        kept_from = self._now - timedelta(days=self._row.archive_days)
        times = {use.key_id: EPOCH + use.number * MILLISECOND for use in self._record.list_uses(KeyHolder.POINTS)}
        times |= self._archive.find_point_keys(not_before=max([kept_from, *times.values()]))
        for key_id, time in times.items():
            if time >= kept_from:
                yield KeyUse(KeyHolder.POINTS, (time - EPOCH) // MILLISECOND, key_id)

    def _list_known(self, holder: KeyHolder, number: int) -> list[str]:
        return [use.key_id for use in self._record.list_uses(holder) if use.number == number]
