"""Routes for clusters, backups, operations and the catalogue, under /api/v1/."""

from __future__ import annotations

from django.urls import include, path

from provisioning.api import (
    archives,
    backups,
    budgets,
    buying,
    closures,
    files,
    former,
    maintenance,
    moves,
    suspension_schedules,
    views,
)
from provisioning.api.audit import AuditDownloadView, AuditEventsView
from provisioning.api.costs import ClusterCostView
from provisioning.api.departures import DeparturesView, DepartureView, SettlementView
from provisioning.api.notices import NoticesView
from provisioning.api.view.metrics import MetricsTargetsView

_CLUSTER = "clusters/<uuid:cluster_id>"
_CREDENTIAL = f"{_CLUSTER}/credentials/<uuid:credential_id>"

urlpatterns = [
    *closures.routes("organizations/current", "organization"),
    *closures.routes("me", "account"),
    path("audit-events", AuditEventsView.as_view()),
    path("audit-events.csv", AuditDownloadView.as_view()),
    path("billing/budget/simulation", budgets.BudgetSimulationView.as_view()),
    path("billing/budget/answer", budgets.BudgetAnswerView.as_view()),
    path("billing/card", buying.CardView.as_view()),
    path("billing/offer", buying.PublicOfferView.as_view()),
    path("billing/plan", buying.PlanView.as_view()),
    path("billing/terms", buying.TermsView.as_view()),
    path("catalogue", views.CatalogueView.as_view(), name="catalogue"),
    path("departures", DeparturesView.as_view()),
    path("departures/<uuid:departure_id>", DepartureView.as_view()),
    path("departures/<uuid:departure_id>/settlement", SettlementView.as_view()),
    path("metrics/targets", MetricsTargetsView.as_view()),
    path("notices", NoticesView.as_view(), name="notices"),
    *(path(f"trust/{view.file_name}", view.as_view()) for view in files.TRUST_VIEWS),
    path("clusters", views.ClustersView.as_view(), name="clusters"),
    path(_CLUSTER, views.ClusterView.as_view(), name="cluster"),
    path(f"{_CLUSTER}/cost", ClusterCostView.as_view()),
    path(f"{_CLUSTER}/suspend", views.SuspendView.as_view(), name="cluster-suspend"),
    path(f"{_CLUSTER}/resume", views.ResumeView.as_view(), name="cluster-resume"),
    path(f"{_CLUSTER}/maintenance-window", maintenance.MaintenanceWindowView.as_view()),
    path(f"{_CLUSTER}/maintenance", maintenance.ClusterMaintenanceView.as_view()),
    path(f"{_CLUSTER}/maintenance/<uuid:maintenance_id>/apply", maintenance.ApplyMaintenanceView.as_view()),
    path(f"{_CLUSTER}/maintenance/<uuid:maintenance_id>/postpone", maintenance.PostponeMaintenanceView.as_view()),
    path(
        f"{_CLUSTER}/sleep-calendar",
        suspension_schedules.SuspensionScheduleView.as_view(),
        name="cluster-sleep-calendar",
    ),
    path(f"{_CLUSTER}/restore", views.RestoreView.as_view(), name="cluster-restore"),
    path(f"{_CLUSTER}/revoke-access", views.RevokeAccessView.as_view(), name="cluster-revoke-access"),
    path(f"{_CLUSTER}/resize", views.ResizeView.as_view(), name="cluster-resize"),
    path(f"{_CLUSTER}/expand-disk", views.ExpandDiskView.as_view(), name="cluster-expand-disk"),
    path(f"{_CLUSTER}/move", moves.MoveView.as_view(), name="cluster-move"),
    path(f"{_CLUSTER}/recover", moves.RecoverView.as_view(), name="cluster-recover"),
    path(f"{_CLUSTER}/upgrade", views.UpgradeView.as_view(), name="cluster-upgrade"),
    path(f"{_CLUSTER}/downgrade", views.DowngradeView.as_view(), name="cluster-downgrade"),
    path(f"{_CLUSTER}/start-on-new-engine", former.StartOnNewEngineView.as_view(), name="cluster-start-on-new-engine"),
    path(f"{_CLUSTER}/stop-former-engine", former.StopFormerEngineView.as_view(), name="cluster-stop-former-engine"),
    path(f"{_CLUSTER}/delete-former-data", former.DeleteFormerDataView.as_view(), name="cluster-delete-former-data"),
    path(f"{_CLUSTER}/backups", backups.ClusterBackupsView.as_view(), name="cluster-backups"),
    path(f"{_CLUSTER}/restore-backup", backups.RestoreBackupView.as_view(), name="cluster-restore-backup"),
    path(f"{_CLUSTER}/archive", archives.ArchiveView.as_view(), name="cluster-archive"),
    path(f"{_CLUSTER}/restore-to-time", archives.RestoreToTimeView.as_view(), name="cluster-restore-to-time"),
    path(f"{_CLUSTER}/operations", views.ClusterOperationsView.as_view(), name="cluster-operations"),
    path(f"{_CLUSTER}/env-file", files.EnvironmentFileView.as_view(), name="cluster-env-file"),
    path(f"{_CLUSTER}/credentials", views.CredentialsView.as_view(), name="cluster-credentials"),
    path(_CREDENTIAL, views.CredentialView.as_view(), name="cluster-credential"),
    path(f"{_CREDENTIAL}/secrets", views.SecretsView.as_view(), name="cluster-credential-secrets"),
    path(f"{_CREDENTIAL}/secrets/<uuid:secret_id>", views.SecretView.as_view(), name="cluster-credential-secret"),
    path(f"{_CLUSTER}/view/", include("provisioning.api.view.urls")),
    path("backups", backups.BackupsView.as_view(), name="backups"),
    path("backups/<uuid:backup_id>", backups.BackupView.as_view(), name="backup"),
    path("backups/<uuid:backup_id>/drill", backups.DrillView.as_view(), name="backup-drill"),
    path("operations", views.OperationsView.as_view(), name="operations"),
    path("operations/<uuid:operation_id>", views.OperationView.as_view(), name="operation"),
    path("operations/<uuid:operation_id>/retry", views.RetryView.as_view(), name="operation-retry"),
    path("operations/<uuid:operation_id>/cancel", views.CancelView.as_view(), name="operation-cancel"),
    path("operations/<uuid:operation_id>/force", views.ForceView.as_view(), name="operation-force"),
]
