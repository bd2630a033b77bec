"""Read clusters, operations and the catalogue. Another organization's object is "not found", never "forbidden"."""

from __future__ import annotations

from provisioning.selectors.alerts import gets_alert_mails
from provisioning.selectors.archives import (
    ArchiveSource,
    PointInTime,
    RestorableRange,
    archive_source,
    deleted_archive_sources,
    open_archive,
    point_in_time,
    restorable_range,
)
from provisioning.selectors.backups import BackupDetail, backup, backups_of
from provisioning.selectors.clusters import (
    ClusterDetail,
    DrillResult,
    cluster,
    cluster_names,
    clusters_of,
    clusters_with_ids,
    load_channels,
    phase_of,
    with_operation,
)
from provisioning.selectors.deletion_limit import unrequested_deletions
from provisioning.selectors.desired_state import desired_of, last_observed, ref_of
from provisioning.selectors.erased_backups import revives_erased_data
from provisioning.selectors.operations import (
    OperationDetail,
    StepDetail,
    baselines_of,
    operation,
    operations_across_organizations,
    operations_of,
)
from provisioning.selectors.options import Catalogue, catalogue, downgrades_of, regions, sizes_for, sizes_on_new_engine
from provisioning.selectors.reconcile_input import (
    ReconcileInput,
    build_reconcile_input,
    due_clusters,
    load_reconcile_input,
)
from provisioning.selectors.situations import (
    latest_rollout,
    load_backup_situation,
    load_situation,
    operation_situation_of,
)

__all__ = [
    "ArchiveSource",
    "BackupDetail",
    "Catalogue",
    "ClusterDetail",
    "DrillResult",
    "OperationDetail",
    "PointInTime",
    "ReconcileInput",
    "RestorableRange",
    "StepDetail",
    "archive_source",
    "backup",
    "backups_of",
    "baselines_of",
    "build_reconcile_input",
    "catalogue",
    "cluster",
    "cluster_names",
    "clusters_of",
    "clusters_with_ids",
    "deleted_archive_sources",
    "desired_of",
    "downgrades_of",
    "due_clusters",
    "gets_alert_mails",
    "last_observed",
    "latest_rollout",
    "load_backup_situation",
    "load_channels",
    "load_reconcile_input",
    "load_situation",
    "open_archive",
    "operation",
    "operation_situation_of",
    "operations_across_organizations",
    "operations_of",
    "phase_of",
    "point_in_time",
    "ref_of",
    "regions",
    "restorable_range",
    "revives_erased_data",
    "sizes_for",
    "sizes_on_new_engine",
    "unrequested_deletions",
    "with_operation",
]
