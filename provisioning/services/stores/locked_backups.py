"""Tell a backup whose master key is missing from one that is whole, and from one that is damaged."""

from __future__ import annotations

from common.errors import Permanent, Temporary
from provisioning import executor
from provisioning import selectors as read
from provisioning.backends.engine.stores.archive import LogArchive
from provisioning.domain.key_uses import KeyHolder
from provisioning.domain.operator_notes import with_note
from provisioning.domain.spec import RestoreFault
from provisioning.models import Backup, Cluster, ClusterKeys
from provisioning.services.outcomes import ReconcileResult
from provisioning.services.stores.cluster_keys import map_key_ids

KEY_MISSING = with_note(
    "This backup's settings or erasures are encrypted with a master key that Flowplane no longer has. The backup "
    "works again once an operator has put that key back.",
    "`flowplane manage check_keys` names the key. Add it to FLOWPLANE_MASTER_KEYS.",
)
_NOT_CHECKED = "The backup store did not say which keys this backup needs. Try again later."


def check_keys(inputs: read.ReconcileInput, result: ReconcileResult) -> ReconcileResult:
    """Fail a restore test whose copy lacks its settings, and name a missing key as the cause of a failed restore.

    An engine starts without the settings that it cannot decrypt, because that is better than nothing in a recovery.
    """
    row = inputs.row
    would_pass = result.passes_restore_test(inputs)
    if not (would_pass or result.restore_fault is RestoreFault.BACKUP_UNUSABLE) or row.data_source is None:
        return result
    try:
        if _lacks_key(row, row.data_source, counts_settings=would_pass):
            return result.as_failed_restore(KEY_MISSING, RestoreFault.KEY_MISSING)
    except Temporary, Permanent:
        if would_pass:
            return result.as_failed_restore(_NOT_CHECKED, RestoreFault.STORE_UNAVAILABLE)
    return result


def _lacks_key(row: Cluster, backup: Backup, *, counts_settings: bool) -> bool:
    archive = LogArchive(executor.backend_of(row.region_id, row.region.backend).bucket(), backup.cluster_id)
    needed = archive.list_erasure_keys()
    if counts_settings:
        key_ids = archive.list_backup_keys(backup.number)
        needed |= _recall_keys(backup) if key_ids is None else key_ids
    return not needed.issubset(map_key_ids(backup.cluster_id))


def _recall_keys(backup: Backup) -> frozenset[str]:
    """Return the keys that a backup may need according to the last check of its cluster."""
    records = ClusterKeys.objects.filter(cluster=backup.cluster_id)
    uses = (use for record in records for use in record.list_uses() if use.number == backup.number)
    return frozenset(use.key_id for use in uses if use.holder in (KeyHolder.BACKUP, KeyHolder.UNREAD_BACKUP))
