"""The clock process's part: stop and delete what a move has left in a region that the cluster is not in."""

from __future__ import annotations

import logging
from contextlib import suppress
from dataclasses import replace
from datetime import timedelta
from typing import Any

from django.db import transaction
from django.db.models import Q, QuerySet
from django.db.models.functions import Now

from common.errors import ControlPlaneError
from provisioning import executor, workqueue
from provisioning import selectors as read
from provisioning.backends.engine.stores.copying import CopyUnfinished, FolderCopy
from provisioning.domain.enums import OPEN_STATES, BackupReason, BackupState
from provisioning.domain.spec import Lifecycle
from provisioning.models import Move, Region
from provisioning.models.stores import FolderRole
from provisioning.selectors.moves import bucket_of
from provisioning.services import deletion_reports, orphans
from provisioning.services.moves.address import publish_address, write_owner
from tenants.db_time import database_now
from tenants.periodic import claim_each, isolating

logger = logging.getLogger(__name__)

# A lost region's disks may have work that no archive has.
KEPT_AFTER_RECOVERY = timedelta(days=7)
# The cleanup of the new store waits for the old one, which may be lost for good.
MAX_STORE_WAIT = timedelta(days=7)
CLAIM_TTL = timedelta(minutes=2)
POLL_INTERVAL = timedelta(seconds=2)
RETRY_DELAY = timedelta(seconds=30)
COPY_SECONDS = 5.0
MOVES_PER_PASS = 200

_IS_GONE = Q(cluster__deleted_at__isnull=False)
_NEEDS_RECORD = Q(published_name=None) | (_IS_GONE & ~Q(published_name=""))
_HAS_ENGINE_WORK = Q(
    Q(kept_until=None) | Q(kept_until__lte=Now()) | _IS_GONE,
    has_old_engine=True,
    old_region__unreachable_since=None,
    old_region__maintenance_since=None,
)


def query_due() -> QuerySet[Move]:
    """Return the moves that have such work now."""
    return Move.objects.filter(
        _HAS_ENGINE_WORK | _NEEDS_RECORD | Q(needs_copy=True),
        Q(switched_at__isnull=False) | ~Q(operation__state__in=OPEN_STATES),
        due_at__lte=Now(),
        cluster__pause_reason="",
    )


def clear_due() -> None:
    """Do the next piece of that work for each move. The parts are independent, because a region may be lost in part."""
    # The cluster's fencing token is read with the flags, so it is older than that of any later move to that region.
    due = query_due().select_related("cluster__region", "old_region", "operation").order_by("due_at")
    for move in claim_each(due.all, "due_at", CLAIM_TTL, limit=MOVES_PER_PASS):
        error_message = ""
        for part in (_publish, _clear_engine, _copy_rest):
            with isolating(move.cluster) as outcome:
                try:
                    part(move)
                except ControlPlaneError as error:
                    error_message = error.message
            if outcome.error:
                error_message = "An unexpected error occurred. See the clock process’s log."
        _save(move, error_message=error_message, due_at=Now() + (RETRY_DELAY if error_message else POLL_INTERVAL))


def _save(move: Move, **fields: Any) -> None:
    Move.objects.filter(pk=move.pk).update(**fields)


def _publish(move: Move) -> None:
    if Move.objects.filter(_NEEDS_RECORD, pk=move.pk).exists():
        publish_address(move.cluster_id)


def _clear_engine(move: Move) -> None:
    if not Move.objects.filter(_HAS_ENGINE_WORK, pk=move.pk).exists():
        return
    row, backend = move.cluster, executor.backend_of(move.old_region_id, move.old_region.backend)
    is_wanted = row.deleted_at is None and move.kept_until is None
    if is_wanted and move.is_recovery:
        # The manifest must not say that this is the current placement.
        stopped = read.desired_of(row, lifecycle=Lifecycle.SUSPENDED)
        stopped = replace(stopped, manifest={**stopped.manifest, "placement": "0"})
        observed = backend.observe(stopped)
        if running := [node.node_id for node in observed.nodes if node.running]:
            backend.stop(stopped, running, fencing_token=row.fencing_token)
        else:
            if observed.has_reservation:
                backend.end_reservation(stopped, fencing_token=row.fencing_token)
            Move.objects.filter(pk=move.pk, kept_until=None).update(kept_until=Now() + KEPT_AFTER_RECOVERY)
    elif move.operation.state not in OPEN_STATES:
        # Only its owner may delete a former engine's data, so that becomes an orphan.
        is_kept = row.deleted_at is None and backend.former.observe(row.pk).locations
        if is_kept or backend.delete(row.pk, fencing_token=row.fencing_token):
            _record_engine_gone(move)


@transaction.atomic
def _record_engine_gone(move: Move) -> None:
    # A delayed request may have frozen the engine after its move was abandoned.
    workqueue.enqueue(move.cluster_id)
    _save(move, has_old_engine=False)
    if move.backup and not move.is_recovery:
        # Only the final backup of the last completed move stays.
        first = move.backup.number
        outdated = Q(number__lte=first) if move.switched_at else Q(number__in=(first, first + 1))
        backups = move.cluster.backups.filter(outdated, reason=BackupReason.FOR_MOVE, state=BackupState.COMPLETED)
        backups.update(state=BackupState.REMOVING)


def _copy_rest(move: Move) -> None:
    """Copy all but the erasures, of which the new store may have later ones. `store_upkeep` deletes the old folder."""
    row = move.cluster
    if not move.needs_copy:
        return
    try:
        if row.deleted_at is None or not deletion_reports.is_purged(row):
            source = bucket_of(move.old_region, is_second_site=move.reads_second_site)
            FolderCopy(source, bucket_of(row.region), row.pk, COPY_SECONDS).copy_data()
    except CopyUnfinished:
        return
    except ControlPlaneError:
        if move.step_since + MAX_STORE_WAIT > database_now():
            raise
        logger.error("gave up on the store of region %s", move.old_region_id, extra={"cluster_id": row.pk})
    row.folders.filter(role=FolderRole.SECOND_SITE).update(complete_at=None, due_at=Now())
    orphans.request_cleanup(row.pk)
    _save(move, needs_copy=False)


def query_lacking_owner() -> QuerySet[Move]:
    """Return the recoveries of which the old engine's store does not know yet."""
    return Move.objects.filter(needs_owner=True, has_old_engine=True, cluster__deleted_at=None)


def write_due_owners() -> None:
    """Fence through the stores that answer again. One that does not is no error, because it was declared lost."""
    for region in Region.objects.filter(pk__in=query_lacking_owner().values("old_region")):
        with isolating(region), suppress(ControlPlaneError):
            bucket = bucket_of(region)
            for move in query_lacking_owner().filter(old_region=region):
                write_owner(bucket, move.cluster_id, move.number)
                _save(move, needs_owner=False)
