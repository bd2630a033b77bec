"""Tell a backup whose master key is missing from one that is whole, and from one that is damaged."""

from __future__ import annotations

from dataclasses import replace

from common.errors import Permanent, Temporary
from provisioning import executor
from provisioning import selectors as read
from provisioning.backends.engine.stores.archive import LogArchive
from provisioning.domain.enums import OperationKind
from provisioning.domain.operator_notes import with_note
from provisioning.domain.spec import RestoreFault
from provisioning.errors import RestoreFailed
from provisioning.models import Backup, Cluster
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
    is_test = row.drill_of_id is not None and inputs.situation.operation == OperationKind.CREATE
    would_pass = is_test and result.is_complete
    if not (would_pass or result.restore_fault is RestoreFault.BACKUP_UNUSABLE) or row.data_source is None:
        return result
    try:
        if _lacks_key(row, row.data_source, counts_settings=would_pass):
            return _as_failed(result, KEY_MISSING, RestoreFault.KEY_MISSING)
    except (Temporary, Permanent):
        if would_pass:
            return _as_failed(result, _NOT_CHECKED, RestoreFault.STORE_UNAVAILABLE)
    return result


def _lacks_key(row: Cluster, backup: Backup, *, counts_settings: bool) -> bool:
    archive = LogArchive(executor.backend_of(row.region_id, row.region.backend).bucket(), backup.cluster_id)
    needed = archive.list_erasure_keys()
    if counts_settings:
        needed |= archive.list_backup_keys(backup.number)
    return not needed.issubset(map_key_ids(backup.cluster_id))


def _as_failed(result: ReconcileResult, message: str, fault: RestoreFault) -> ReconcileResult:
    return replace(
        result,
        observed=result.observed and replace(result.observed, restore_fault=fault),
        error_code=RestoreFailed.code,
        error_message=message,
        is_permanent=result.is_permanent or result.is_complete,
        is_settled=False,
    )
