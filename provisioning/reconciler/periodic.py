"""The periodic jobs that poll for due clusters, and keep regions in sync.

Several clock processes may run, because they claim all work in the database.
"""

from __future__ import annotations

import logging
import math
import threading
import time
from collections.abc import Callable
from datetime import timedelta
from typing import ClassVar
from uuid import UUID

from kombu.exceptions import OperationalError

from common.errors import ControlPlaneError, Permanent, Temporary
from provisioning import executor, reconciler, workqueue
from provisioning import selectors as read
from provisioning.backends.base import CanSleep, ClusterBackend, FoundCluster
from provisioning.backends.engine.stores.bucket import Bucket
from provisioning.backends.engine.stores.cleanup import MAX_EXPIRED, CleanupPlan, StoreFolder
from provisioning.backends.engine.stores.store import NoBackupStore, StoreClient
from provisioning.domain.enums import OrphanKind
from provisioning.domain.spec import BackupRef
from provisioning.errors import RegionUnreachable
from provisioning.models import Backup, Cluster, Orphan, Region
from provisioning.services import backups, orphans, regions, retained_volumes, stale_database
from provisioning.services.fleet_pass import FleetPass
from provisioning.services.operator.lost_withdrawals import list_withdrawals, repeat_withdrawals
from provisioning.services.stores import lost_backups, store_cleanup
from tenants import tokens
from tenants.db_time import database_now
from tenants.periodic import checkpoint, isolating
from tenants.periodic.progress import log_failure
from tenants.tokens.keys import has_new_signing_key

logger = logging.getLogger(__name__)


# One tick reads at most this many due rows, so its cost is constant.
BATCH = 100

# Each message makes a worker process all due clusters. A few occupy every worker, and more would only queue up.
MAX_NOTIFICATIONS = 8

# The minimum interval between notifications for the same due cluster.
RENOTIFY_SECONDS = 5.0

# If a cluster is this overdue, its message was lost or no worker is listening. The clock process then reconciles it.
TAKE_OVER_SECONDS = 15.0

# The time for such reconciliations between two polls.
TAKE_OVER_SLICE_SECONDS = 1.0

# How long the clock process waits for a region: for an ordinary call, and for a full inventory.
REGION_TIMEOUT_SECONDS = 5.0
INVENTORY_TIMEOUT_SECONDS = 60.0

KEYS_INTERVAL_SECONDS = 10.0

REMOVALS_PER_PASS = 20
REMOVAL_TTL = timedelta(minutes=2)

# Higher than any token that claims will reach, so that no reconciliation can act after this removal.
FINAL_FENCING_TOKEN = 2**62

CLEANUPS_PER_PASS = 200
# An engine gives up an upload long before this.
LONGEST_UPLOAD = timedelta(days=1)

BACKUPS_OF_ADOPTABLE = (
    "The backups are kept, because this cluster was also found in the region {}, where it can still be adopted. Adopt "
    "or delete that orphan. This entry then closes automatically."
)


class DuePoller:
    """Notifies workers of due clusters. It remembers recent notifications to avoid flooding the broker."""

    def __init__(self) -> None:
        self._notified_at: dict[UUID, float] = {}

    def poll(self, *, now: float) -> int:
        """Poll once and return the number of due rows. `now` is monotonic seconds. An idle poll is one query.

        If a cluster is long overdue or the broker is down, reconcile in this process, in fair order.
        """
        with reconciler.tracking_outage():
            due = read.due_clusters(BATCH)
        self._notified_at = {pk: at for pk, at in self._notified_at.items() if now - at < RENOTIFY_SECONDS}
        is_notified = self._notify([pk for pk, overdue_seconds in due if overdue_seconds <= TAKE_OVER_SECONDS], now)
        is_long_overdue = any(overdue_seconds > TAKE_OVER_SECONDS for _, overdue_seconds in due)
        if not is_notified or is_long_overdue:
            reconciler.process_due(seconds=TAKE_OVER_SLICE_SECONDS)
        return len(due)

    def _notify(self, cluster_ids: list[UUID], now: float) -> bool:
        """Notify workers of clusters without a recent notification. Return False if the broker is unreachable."""
        unnotified = [cluster_id for cluster_id in cluster_ids if cluster_id not in self._notified_at]
        try:
            for cluster_id in unnotified[:MAX_NOTIFICATIONS]:
                workqueue.notify(cluster_id)
        except OperationalError:
            logger.warning("broker unreachable; reconciling in the clock process")
            return False
        self._notified_at |= dict.fromkeys(unnotified, now)
        return True


def sync_region_records() -> None:
    """Sync the database sequence number with every region, and detect a stale database or an unreachable region.

    Nothing is written to the regions while the installation is idle.

    Clock processes and workers run this first, because a stale database must not cause any action.
    """
    sequences = {}
    for region, response in call_regions(read.regions(), lambda backend: backend.read_region_record()):
        if isinstance(response, Exception):
            _record_unreachable(region, response)
            continue
        with isolating(region):
            regions.record_reachable(region)
            if stale_database.detect_stale(region, response, repeat_withdrawals):
                logger.error("the database is stale according to region %s; reconciliation is paused", region.slug)
            sequences[region.slug] = response.get("beat")
            _record_abilities(region)
    sequence = stale_database.advance_sequence()
    # Never overwrite a record we could not read: it may be the only proof that this database is stale.
    behind = [region for region in _writable_regions() if sequences.get(region.slug, sequence) != sequence]
    if not behind:
        return
    record = stale_database.build_region_record(sequence, [region.slug for region in behind])
    record["withdrawals"] = list_withdrawals(
        stale_database.CREDENTIAL_HISTORY, limit=stale_database.MAX_RECORDED_CREDENTIALS
    )
    for region, error in call_regions(behind, lambda backend: backend.write_region_record(record)):
        with isolating(region):
            _raise_if_error(error)


def _record_abilities(region: Region) -> None:
    backend = executor.backend_of(region.slug, region.backend)
    regions.record_releases(region, backend.installed_releases())
    if isinstance(backend, CanSleep):
        regions.record_waker(region, is_lacking=not backend.can_wake())


def list_due_removals() -> list[UUID]:
    """Return the ids of the first backups and orphans that `clean_up_regions` would delete."""
    skipped = _unwritable_slugs()
    due_backups = backups.due_removals(REMOVALS_PER_PASS, excluded_regions=skipped)
    due_orphans = orphans.query_due().exclude(region__in=skipped).values_list("pk", flat=True)
    return [*(backup.pk for backup in due_backups), *due_orphans[:REMOVALS_PER_PASS]]


def clean_up_regions() -> None:
    """Delete the backups and orphans that are due for removal.

    Deletions run one at a time, so that a region that has failed can be skipped for the rest of the pass.
    Otherwise the pass would wait for each of its deletions.
    """
    fleet = FleetPass(paused_regions=_unwritable_slugs())
    for _ in range(REMOVALS_PER_PASS):
        due = backups.due_removals(1, excluded_regions=fleet.paused_regions)
        for backup in due:
            checkpoint()
            _remove_backup(backup, fleet)
        if not due:
            break
    for _ in range(REMOVALS_PER_PASS):
        claimed = orphans.claim_due(1, ttl=REMOVAL_TTL, excluded_regions=fleet.paused_regions)
        for orphan in claimed:
            with isolating(orphan):
                _remove_orphan(orphan, fleet)
        if not claimed:
            break


def _remove_backup(backup: Backup, fleet: FleetPass) -> None:
    """Try once to delete a backup. If it is not gone, the orphan list retries and shows any error."""
    ref = read.ref_of(backup)
    is_gone, error_message = _try_remove(backup.cluster.region, lambda backend: backend.delete_backup(ref), fleet)
    if is_gone:
        backups.record_removed(backup)
    else:
        orphans.queue_backup_removal(backup, error_message)


def _remove_orphan(orphan: Orphan, fleet: FleetPass) -> None:
    has_former_engine = orphan.kind == OrphanKind.CLUSTER and orphans.has_former_engine(orphan)
    has_unknown_backups = orphans.has_unknown_backups(orphan)
    if has_unknown_backups:
        adoptable_in = orphans.region_of_adoptable(orphan)
        if adoptable_in:
            orphans.record_removal_failure(orphan, BACKUPS_OF_ADOPTABLE.format(adoptable_in))
            return
    token = _choose_fencing_token(orphan)

    def remove(backend: ClusterBackend) -> bool:
        if orphan.kind == OrphanKind.BACKUP:
            return backend.delete_backup(BackupRef(orphan.cluster_id, int(orphan.reference)))
        if has_former_engine and not backend.former.stop(orphan.cluster_id, fencing_token=token):
            return False
        # The engine goes first, because it may still be writing its archive.
        if not backend.delete(orphan.cluster_id, fencing_token=token):
            return False
        if not has_unknown_backups:
            return True
        return _delete_store_folders(orphan, backend)

    is_gone, error_message = _try_remove(orphan.region, remove, fleet)
    if error_message:
        orphans.record_removal_failure(orphan, error_message)
    elif not is_gone:
        orphans.record_removal_progress(orphan)
    else:
        orphans.record_removed(orphan)


def _choose_fencing_token(orphan: Orphan) -> int:
    """Return the token for an orphan's removal.

    A cluster that lives in another region may move here again, which the final token would prevent.
    """
    token = Cluster.objects.live().filter(pk=orphan.cluster_id).values_list("fencing_token", flat=True).first()
    if token is None:
        return FINAL_FENCING_TOKEN
    return token


def _delete_store_folders(orphan: Orphan, backend: ClusterBackend) -> bool:
    """Delete an orphan's backups and log archive. Return whether all of them are gone."""
    buckets: list[Bucket] = []
    # The second site goes first, because no inventory would find what is left there.
    second_site = executor.second_site_of(orphan.region_id)
    if second_site:
        buckets.append(StoreClient(second_site))
    buckets.append(backend.bucket())
    return all(StoreFolder(bucket, orphan.cluster_id).delete_all() for bucket in buckets)


def _try_remove(region: Region, remove: Callable[[ClusterBackend], bool], fleet: FleetPass) -> tuple[bool, str]:
    """Run `remove` and return (is gone, error message)."""
    try:
        return remove(executor.backend_of(region.slug, region.backend)), ""
    except ControlPlaneError as error:
        logger.warning("deletion failed in region %s: %s (%s)", region.slug, error.code, error.internal)
        fleet.note_error(region.slug, error)
        return False, error.message
    except Exception:  # error boundary: one failed deletion must not block the others
        logger.exception("deletion failed in region %s", region.slug)
        return False, "An unexpected error occurred. See the clock process's log."


def clean_up_store() -> None:
    """Delete expired restore points and unused segments of the due clusters. This may take minutes.

    A region whose store fails is skipped for the rest of the pass.
    """
    fleet = FleetPass()
    for _ in range(CLEANUPS_PER_PASS):
        row = store_cleanup.claim_due(excluded_regions=fleet.paused_regions)
        if row is None:
            return
        with fleet.visit(row) as outcome:
            try:
                _clean_up_folder(row)
            except ControlPlaneError as error:
                log_failure(f"the store cleanup of cluster {row.pk}", error)
                store_cleanup.record_failure(row, error.message, is_temporary=isinstance(error, Temporary))
                fleet.note_error(row.region_id, error)
        if outcome.error:
            store_cleanup.record_failure(row, _message_of(outcome.error), is_temporary=False)


def _clean_up_folder(row: Cluster) -> None:
    inputs = store_cleanup.load_input(row)
    backend = executor.backend_of(row.region_id, row.region.backend)
    try:
        folder = StoreFolder(backend.bucket(), row.pk)
    except Permanent:  # the region has no store
        if inputs.may_have_stored:
            raise
        store_cleanup.record_result(inputs, store_cleanup.CleanupResult(CleanupPlan(), is_empty=inputs.is_final))
        return
    # A purge waits for backups that a copy is still reading.
    is_last = inputs.is_final and not inputs.has_backups
    deletes_all = is_last and inputs.is_purged
    plan = CleanupPlan()
    if not deletes_all:
        plan = folder.plan_cleanup(inputs.rules, completed=inputs.completed)
    if (deletes_all or plan.expired) and not store_cleanup.is_still_valid(inputs):
        store_cleanup.record_outdated(row)
        return
    folder.delete(plan.expired)
    lost_backups.record_lost(row, backend.archive(row.pk), plan.backup_numbers)
    if deletes_all:
        if not (folder.delete_all(MAX_EXPIRED) and folder.is_empty()):
            plan = CleanupPlan(has_more=True, has_chains=True)
    elif inputs.is_final:
        folder.abort_uploads(before=None)
    else:
        folder.abort_uploads(before=inputs.rules.now - LONGEST_UPLOAD)
    is_empty = is_last and not plan.has_more and (deletes_all or folder.is_empty())
    newest_point_at = None
    if row.deleted_at is not None and plan.has_points:
        newest_point_at = folder.newest_point_at()
    result = store_cleanup.CleanupResult(plan, is_empty=is_empty, newest_point_at=newest_point_at)
    store_cleanup.record_result(inputs, result)


def take_inventories() -> None:
    """Record orphans and missing clusters in the orphan list. This changes nothing in the regions."""
    began_at = database_now()
    for region, response in call_regions(_reachable_regions(), _take_inventory, INVENTORY_TIMEOUT_SECONDS):
        with isolating(region):
            found = orphans.add_stored(region, *_raise_if_error(response))
            # A region that is being rebuilt may respond before all of its state is back.
            if region.maintenance_since is None:
                missing = orphans.record_missing(region, found)
                if missing:
                    logger.error("%s clusters are missing from region %s", missing, region.slug)
            if new_orphans := orphans.record_found(region, found, began_at=began_at):
                logger.warning("found %s new orphans in region %s", new_orphans, region.slug)
            stale_database.follow_manifests(region, found)


def _take_inventory(backend: ClusterBackend) -> tuple[list[FoundCluster], set[UUID] | None]:
    """Return the clusters in a region, and the ids of the clusters with backups in its store.

    The ids are None if the store does not respond.
    """
    found = list(backend.inventory())
    try:
        return found, backend.bucket().cluster_ids()
    except NoBackupStore:
        return found, set()
    except Temporary as error:
        logger.warning("cannot list backups for the inventory: %s (%s)", error.message, error.internal)
        return found, None


def find_retained_volumes() -> None:
    """Record the volumes that have outlasted their claims. This changes nothing in the regions."""
    responses = call_regions(_writable_regions(), lambda backend: backend.list_volumes(), INVENTORY_TIMEOUT_SECONDS)
    for region, response in responses:
        with isolating(region):
            retained_volumes.record_found(region, _raise_if_error(response))


def publish_keys() -> None:
    """Copy the public token keys to every region, so that engines never have to request them from Flowplane.

    A region's failure is logged and does not delay the others.
    """
    jwks = tokens.engine_keys()
    # Include regions whose record cannot be read: an engine without the keys rejects every new token.
    targets = [region for region in read.regions() if region.maintenance_since is None]
    for region, response in call_regions(targets, lambda backend: backend.publish_keys(jwks)):
        # An unreachable region has an alert of its own.
        if region.unreachable_since is None:
            with isolating(region):
                _raise_if_error(response)


class KeyPublisher:
    """Publishes the token keys every `KEYS_INTERVAL_SECONDS`, and more often while one of them is new."""

    def __init__(self) -> None:
        self._published_at = -math.inf

    def is_due(self) -> bool:
        """After a withdrawal, engines refuse every new token until they have the new key."""
        if time.monotonic() - self._published_at >= KEYS_INTERVAL_SECONDS:
            return True
        return has_new_signing_key(seconds=KEYS_INTERVAL_SECONDS)

    def publish(self) -> None:
        """Publish the keys, and note the time."""
        # In whole seconds, as the clock process counts. A fraction would put off the next run by a whole interval.
        began_at = math.floor(time.monotonic())
        publish_keys()
        self._published_at = began_at


def _reachable_regions() -> list[Region]:
    """Return the reachable regions. `sync_region_records` keeps probing the others."""
    return [region for region in read.regions() if region.unreachable_since is None]


def _writable_regions() -> list[Region]:
    """Return the regions that are reachable and not in maintenance."""
    return [region for region in _reachable_regions() if region.maintenance_since is None]


def _unwritable_slugs() -> set[str]:
    return {region.slug for region in read.regions() if region.unreachable_since or region.maintenance_since}


def call_regions[Result](
    targets: list[Region], request: Callable[[ClusterBackend], Result], seconds: float = REGION_TIMEOUT_SECONDS
) -> list[tuple[Region, Result | Exception]]:
    """Call several regions in parallel, so that none delays the others. A late one counts as unreachable.

    A late call's thread runs until its own timeout. Until then, the same request is not sent to that region again.
    """
    calls = {region.slug: _RegionCall(region, request) for region in targets}
    deadline = time.monotonic() + seconds
    return [(region, calls[region.slug].result(deadline - time.monotonic())) for region in targets]


class _RegionCall[Result]:
    """One request to one region, in a daemon thread that never blocks process exit."""

    _in_flight: ClassVar[set[tuple[str, str]]] = set()

    def __init__(self, region: Region, request: Callable[[ClusterBackend], Result]) -> None:
        self._region = region
        self._request = request
        self._result: Result | Exception = RegionUnreachable("The region is not responding.")
        self._thread = threading.Thread(target=self._run, name=f"call-{region.slug}", daemon=True)
        # Keyed by request too: a region that is slow for one request may still respond to another.
        self._key = region.slug, request.__qualname__
        if self._key not in self._in_flight:
            self._in_flight.add(self._key)
            self._thread.start()

    def _run(self) -> None:
        try:
            self._result = self._request(executor.backend_of(self._region.slug, self._region.backend))
        except Exception as error:  # noqa: BLE001 - error boundary: the error is the result
            self._result = error
        finally:
            self._in_flight.discard(self._key)

    def result(self, seconds: float) -> Result | Exception:
        if self._thread.ident is not None:
            self._thread.join(max(0.0, seconds))
        return self._result


def _raise_if_error[Result](response: Result | Exception) -> Result:
    if isinstance(response, Exception):
        raise response
    return response


def _record_unreachable(region: Region, error: Exception) -> None:
    log_failure(f"reading the record of region {region.slug}", error)
    regions.record_unreachable(region.slug, _message_of(error))


def _message_of(error: Exception) -> str:
    """Return the user-facing message for a region's error."""
    if isinstance(error, ControlPlaneError):
        return error.message
    return "An unexpected error occurred. See the clock process's log."
