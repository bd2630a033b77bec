"""The operators' alerts: everything in the fleet that an operator has to look at.

Each entry of `OPERATOR_ALERTS` gets a tile and a filter on the operator site, and a series of `flowplane_concerns`. It
also needs a rule in the chart's `alerts.yaml`. The metric's label and the filter's parameter are spelled `concern`.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

from django.db.models import Case, CharField, DateTimeField, Exists, F, Model, OuterRef, Q, QuerySet, Subquery, When
from django.db.models.fields.json import KT
from django.db.models.functions import Cast, Coalesce, Now
from django.utils.timesince import timesince

from billing.models import Invoice, NumberSeries, Payer
from billing.selectors.holds import select_for_operators
from provisioning import conditions, selectors, workqueue
from provisioning.backends.engine.node import NodeStatus
from provisioning.backends.engine.tls import CERTIFICATE_DRIFT
from provisioning.domain.availability import MAX_PLANNED_PAUSE
from provisioning.domain.enums import (
    OPEN_STATES,
    BackupState,
    ConditionStatus,
    ConditionType,
    FormerState,
    OperationState,
    OrphanState,
    StepKind,
    StepState,
    label_of,
)
from provisioning.domain.history_losses import HistoryState
from provisioning.domain.releases import version_order
from provisioning.domain.spec import Lifecycle
from provisioning.domain.verdicts import Verdict
from provisioning.errors import InMaintenance
from provisioning.models import (
    HAS_REMAINS,
    IS_MANAGED,
    Announcement,
    Backup,
    Channel,
    Cluster,
    ClusterQuerySet,
    ClusterReading,
    FleetUpgrade,
    Installation,
    Move,
    Operation,
    OperationStep,
    Orphan,
    Region,
    Release,
    SanctionCase,
)
from provisioning.models.condition_filters import IS_AVAILABLE, IS_STALLED, LACKS_NODE, has_condition
from provisioning.monitoring import capacity, installation, kept, keys, stores
from provisioning.policy.kinds import MOVE_KINDS, RELEASE_CHANGES, SIDE_KINDS
from provisioning.policy.waves import FleetState
from provisioning.selectors.backups import is_cancelled
from provisioning.services.cluster import region_settings
from tenants import mail
from tenants.models import Closure, OutgoingMail
from tenants.services import sign_in_outages

# A verdict needs an operation's steps and its organization's history, so only the oldest without an error get one.
MAX_VERDICTS = 200
RESTARTS_PER_HOUR = 3
FAILURES_IN_A_ROW = 3
EDGE_FIGURES = "edges"
_MAX_EDGE_AGE = timedelta(minutes=3)
# Half of the day for which engines can do without new keys for checking tokens.
_LONG_MAINTENANCE = timedelta(hours=12)
_HOUR, _DAY = timedelta(hours=1), timedelta(days=1)

_REGION_PATHS: dict[type[Model], str] = {
    Cluster: "region",
    Operation: "cluster__region",
    Backup: "cluster__region",
    Orphan: "region",
    Region: "slug",
}


@dataclass(frozen=True, slots=True)
class OperatorAlert:
    """A reason to look at some rows of a model. `explain` takes a cluster that `select` returned."""

    title: str
    model: type[Model]
    select: Callable[[Any], QuerySet[Any]]
    explain: Callable[[Any], str] | None = None
    is_urgent: bool = False

    @property
    def region_path(self) -> str:
        """The lookup from a row to its region, or "" if it has none."""
        return _REGION_PATHS.get(self.model, "")

    @property
    def order(self) -> str:
        """The field by which the overview takes its first rows."""
        return "created_at" if self.model in (Cluster, Operation) else "pk"


def problem_of(row: Cluster) -> str:
    """Return the message that explains why a cluster is stalled or unavailable, or "" if there is none."""
    messages = {condition.type: condition.message for condition in conditions.from_json(row.conditions)}
    return messages.get(ConditionType.STALLED) or messages.get(ConditionType.AVAILABLE, "")


def _message_of(row: Cluster, kind: ConditionType) -> str:
    return conditions.message_of(conditions.from_json(row.conditions), kind)


def _pending_action_of(row: Cluster) -> str:
    """Return what the reconciler does or waits for, or "" if the cluster is up to date."""
    return _message_of(row, ConditionType.UP_TO_DATE)


IS_UNMANAGEABLE = has_condition(ConditionType.MANAGEABLE, ConditionStatus.FALSE)


def _open_operation() -> QuerySet[Operation]:
    return Operation.objects.filter(cluster=OuterRef("pk"), state__in=OPEN_STATES)


def expected_to_serve(rows: ClusterQuerySet) -> ClusterQuerySet:
    """Select running clusters that have been healthy. Only the start of a planned pause is an exception.

    Without that exception, the overlapping restarts of a fleet upgrade would look like one long outage.
    """
    # A cluster that is being resumed has no `unavailable_since` until a worker has observed it.
    pause_start = Coalesce(OuterRef("unavailable_since"), "created_at", output_field=DateTimeField())
    pausing = _open_operation().alias(pause_start=pause_start).filter(pause_start__gt=Now() - MAX_PLANNED_PAUSE)
    is_expected = IS_AVAILABLE | Q(is_announced_unhealthy=True) | ~Exists(pausing)
    return rows.managed().filter(is_expected, lifecycle=Lifecycle.RUNNING, was_healthy=True)


def _unhealthy(rows: ClusterQuerySet) -> ClusterQuerySet:
    return expected_to_serve(rows).exclude(IS_AVAILABLE)


def _degraded(rows: ClusterQuerySet) -> ClusterQuerySet:
    """Select clusters that serve without one of their nodes. The next failure may stop them."""
    return expected_to_serve(rows).filter(LACKS_NODE, IS_AVAILABLE)


def _revocation_overdue(rows: ClusterQuerySet) -> ClusterQuerySet:
    """Select by the columns instead of the condition, so that the alert needs no worker."""
    return rows.managed().filter(
        lifecycle=Lifecycle.RUNNING,
        audience__delivery_due_at__isnull=False,
        revocation_undelivered_since__lte=Now() - conditions.MAX_REVOCATION_DELAY,
    )


def _behind_channel(rows: ClusterQuerySet) -> ClusterQuerySet:
    versions = list(Release.objects.values_list("pk", flat=True))
    is_behind = Q(pk__in=())
    for channel, default in Channel.objects.values_list("pk", "default_release"):
        earlier = [version for version in versions if version_order(version) < version_order(default)]
        is_behind |= Q(channel=channel, release__in=earlier)
    return rows.counted().filter(is_behind)


def _failing(rows: ClusterQuerySet) -> QuerySet[Cluster]:
    """Select serving clusters whose upkeep or open operation keeps failing."""
    failing = expected_to_serve(rows).filter(
        ~Exists(_open_operation().filter(error_code=InMaintenance.code)),
        IS_AVAILABLE,
        failures__gte=FAILURES_IN_A_ROW,
        pause_reason="",
    )
    return failing.annotate(operation_error=Subquery(_open_operation().values("error_message")[:1]))


def _restarting(rows: ClusterQuerySet) -> QuerySet[Cluster]:
    since = Cast(KT(f"exits__-{RESTARTS_PER_HOUR}__at"), DateTimeField())
    return rows.managed().alias(exits_since=since).filter(lifecycle=Lifecycle.RUNNING, exits_since__gt=Now() - _HOUR)


def _losing_history(rows: ClusterQuerySet) -> ClusterQuerySet:
    is_lost = has_condition(reason=HistoryState.LOST)
    return rows.managed().filter(is_lost | has_condition(reason=HistoryState.PAUSED))


def _certificate_due(rows: ClusterQuerySet) -> ClusterQuerySet:
    """Select clusters whose certificate is in its last third or damaged. Normally it is reissued within seconds."""
    drifted = rows.managed().filter(has_condition(reason="RepairDrift"))
    return drifted.filter(conditions__icontains=CERTIFICATE_DRIFT)


def _with_outdated_log_server(rows: ClusterQuerySet) -> QuerySet[Cluster]:
    """A sleeper has no process to ask, and will start the program that its release has in its region by then.

    If no cluster has reported that program, the sleeper is listed too, because nothing says that it is safe.
    """
    program = ("cluster__region", "cluster__release")
    answered = ClusterReading.objects.filter(nodes__contains=[{"status": NodeStatus.SERVING}]).exclude(read_at=None)
    newest = answered.order_by(*program, "-read_at").distinct(*program)
    of_release = ClusterReading.objects.filter(
        pk__in=newest.values("pk"), cluster__region=OuterRef("region"), cluster__release=OuterRef("release")
    )
    figures = Case(When(is_asleep=True, then=Subquery(of_release.values("nodes"))), default=F("reading__nodes"))
    running = rows.managed().filter(lifecycle=Lifecycle.RUNNING).annotate(node_figures=figures)
    is_unknown = Q(is_asleep=True) & ~Exists(of_release)
    return running.filter(Q(node_figures__contains=[{"is_log_server_outdated": True}]) | is_unknown)


def _explain_log_server(row: Any) -> str:
    if row.node_figures is None:
        return "Its log server is unknown, because it sleeps. Wake any cluster with its release and region to find out."
    node = next(node for node in row.node_figures if node.get("is_log_server_outdated"))
    if version := node.get("log_server_version"):
        return f"Its log server is nats-server {version}, which can lose acknowledged commands in a power cut."
    return "Its release came with a log server that can lose acknowledged commands in a power cut. Upgrade the cluster."


def _with_remains(rows: ClusterQuerySet) -> QuerySet[Cluster]:
    failing = Move.objects.filter(HAS_REMAINS | ~Q(published_name="")).exclude(error_message="")
    message = Subquery(failing.filter(cluster=OuterRef("pk")).values("error_message")[:1])
    return rows.filter(pk__in=failing.values("cluster")).annotate(move_error=message)


def _failed_restore_test(rows: QuerySet[Backup]) -> QuerySet[Backup]:
    """Select backups whose last test failed, until a newer one of their cluster passes a test that is later too."""
    copies = Cluster.objects.filter(drill_of=OuterRef(OuterRef("pk")), created_at__gt=OuterRef("verified_at"))
    newer = Backup.objects.filter(cluster=OuterRef("cluster"), created_at__gt=OuterRef("created_at"))
    passed = newer.filter(~Exists(copies), verified_at__isnull=False)
    failed = rows.filter(state=BackupState.COMPLETED, cluster__deleted_at=None).exclude(error_message="")
    return failed.filter(~Exists(passed))


def _stuck(rows: QuerySet[Operation]) -> QuerySet[Operation]:
    has_error = Q(state=OperationState.FAILED) | ~Q(error_code="")
    oldest = unfinished(rows).exclude(has_error).order_by("created_at").values("pk")[:MAX_VERDICTS]
    views = selectors.operations_across_organizations(Operation.objects.filter(pk__in=oldest))
    slow = [view.id for view in views if view.verdict not in (None, Verdict.PROGRESSING)]
    return unfinished(rows).filter(has_error | Q(pk__in=slow))


def _failed_today(kinds: Collection[str]) -> Callable[[QuerySet[Operation]], QuerySet[Operation]]:
    return lambda rows: rows.filter(kind__in=kinds, state=OperationState.FAILED, finished_at__gt=Now() - _DAY)


def _nearly_full(rows: QuerySet[Region]) -> QuerySet[Region]:
    sums = capacity.sum_regions()
    return rows.filter(pk__in=[row.pk for row in rows if capacity.is_nearly_full(row, sums.get(row.pk, {}))])


def _with_edge(state: str, rows: QuerySet[Region]) -> QuerySet[Region]:
    figures = kept.query_fresh(EDGE_FIGURES, _MAX_EDGE_AGE).values_list("figures", flat=True).first() or {}
    return rows.filter(pk__in=figures.get(state, ()), maintenance_since=None)


def _mailed_without_file(rows: QuerySet[Invoice]) -> QuerySet[Invoice]:
    mails = OutgoingMail.objects.filter(lacks_file=True)
    return rows.alias(key=Cast("pk", CharField())).filter(key__in=mails.values("subject_id"))


def _misplaced(rows: ClusterQuerySet) -> QuerySet[Cluster]:
    """An earlier release, as after a rollback, places clusters without regard to reservations and confinements."""
    is_misplaced = Q(pk__in=[])
    for region in Region.list_with_access():
        present = region.clusters.values_list("organization", flat=True).distinct()
        candidates = present if region.reserved_for else region.all_confined
        is_misplaced |= Q(region=region, organization__in=[key for key in candidates if not region.admits(key)])
    return rows.live().filter(is_misplaced)


def _if(is_so: Callable[[], bool]) -> Callable[[QuerySet[Any]], QuerySet[Any]]:
    return lambda rows: rows if is_so() else rows.none()


def _orphans(state: OrphanState) -> Callable[[QuerySet[Orphan]], QuerySet[Orphan]]:
    return lambda rows: rows.filter(state=state, ended_at=None)


OPERATOR_ALERTS = {
    "unhealthy": OperatorAlert("Unhealthy", Cluster, _unhealthy, problem_of, is_urgent=True),
    "data_loss": OperatorAlert(
        "Data lost on most nodes",
        Cluster,
        lambda rows: rows.managed().filter(lifecycle=Lifecycle.RUNNING, data_loss__isnull=False),
        lambda row: _message_of(row, ConditionType.AVAILABLE),
        is_urgent=True,
    ),
    "degraded": OperatorAlert(
        "Serving with an unhealthy node", Cluster, _degraded, lambda row: _message_of(row, ConditionType.NODES_HEALTHY)
    ),
    "refusing": OperatorAlert(
        "Refusing clients at a limit",
        Cluster,
        lambda rows: rows.managed().filter(has_condition(ConditionType.CLIENTS_ADMITTED)),
        lambda row: _message_of(row, ConditionType.CLIENTS_ADMITTED),
    ),
    "small_disk": OperatorAlert(
        "Disk smaller than its size",
        Cluster,
        lambda rows: rows.managed().filter(has_condition(ConditionType.DISKS_SIZED)),
        lambda row: _message_of(row, ConditionType.DISKS_SIZED),
    ),
    "stalled": OperatorAlert("Stalled", Cluster, lambda rows: rows.managed().filter(IS_STALLED), problem_of),
    "failing": OperatorAlert(
        "Repairs failing", Cluster, _failing, lambda row: row.operation_error or _pending_action_of(row)
    ),
    "restarting": OperatorAlert("Restarting often", Cluster, _restarting, lambda row: row.exits[-1]["cause"]),
    "archive": OperatorAlert(
        "Archive behind",
        Cluster,
        lambda rows: rows.managed().filter(has_condition(reason=conditions.ARCHIVE_FAILING)),
        problem_of,
        is_urgent=True,
    ),
    "management": OperatorAlert(
        "Management port unreachable",
        Cluster,
        lambda rows: rows.managed().filter(IS_UNMANAGEABLE),
        lambda row: _message_of(row, ConditionType.MANAGEABLE),
        is_urgent=True,
    ),
    "revocation": OperatorAlert(
        "Revocations not delivered",
        Cluster,
        _revocation_overdue,
        lambda _row: conditions.REVOCATION_UNDELIVERED,
        is_urgent=True,
    ),
    "history": OperatorAlert(
        "History paused or lost",
        Cluster,
        _losing_history,
        lambda row: _message_of(row, ConditionType.HISTORY_KEPT),
    ),
    "certificate": OperatorAlert("Certificate expiring", Cluster, _certificate_due, _pending_action_of),
    "cleanup": OperatorAlert(
        "Store cleanup failing", Cluster, lambda rows: rows.exclude(cleanup_error=""), lambda row: row.cleanup_error
    ),
    "second_site": OperatorAlert("Second site behind", Cluster, stores.select_lagging, lambda row: row.store_problem),
    "store": OperatorAlert(
        "Backup store keys or copies failing", Cluster, stores.select_failing, lambda row: row.store_problem
    ),
    "overdue": OperatorAlert(
        "Waiting for a control plane worker",
        Cluster,
        lambda rows: rows.filter(due_at__lt=Now() - timedelta(seconds=installation.MAX_OVERDUE_RECONCILE_SECONDS)),
        is_urgent=True,
    ),
    "held": OperatorAlert(
        "Paused",
        Cluster,
        lambda rows: rows.managed().exclude(pause_reason=""),
        lambda row: f"{label_of(row.pause_reason)}. Workers change nothing until an operator unpauses the cluster.",
        is_urgent=True,
    ),
    "backup": OperatorAlert(
        "Backup overdue",
        Cluster,
        ClusterQuerySet.backup_overdue,
        lambda row: (
            f"It has had no backup for {timesince(row.newest_at)}. One is due every {row.backup_every_hours} h."
        ),
    ),
    "behind": OperatorAlert(
        "Behind their channel",
        Cluster,
        _behind_channel,
        lambda row: f"It runs {row.release_id}. The channel “{row.channel}” is at {row.channel.default_release_id}.",
    ),
    "settings": OperatorAlert(
        "With their region’s earlier settings",
        Cluster,
        lambda rows: region_settings.select_outdated(rows.managed()),
        region_settings.explain_outdated,
    ),
    "settings_held": OperatorAlert(
        "Held back from new settings",
        Cluster,
        lambda rows: region_settings.select_held_back(rows.managed()),
        region_settings.explain_outdated,
    ),
    "former": OperatorAlert(
        "On a former engine",
        Cluster,
        lambda rows: rows.live().exclude(IS_MANAGED),
        lambda row: f"It is on {row.release_id}. Only its owner can move it to the new engine.",
    ),
    "operations": OperatorAlert("Stuck or slow operations", Operation, _stuck),
    "deadline": OperatorAlert(
        "Operations past their deadline",
        Operation,
        lambda rows: rows.filter(state__in=OPEN_STATES, deadline_at__lt=Now()),
        is_urgent=True,
    ),
    "upgrade_failed": OperatorAlert("Upgrades failed in 24 h", Operation, _failed_today(RELEASE_CHANGES)),
    "fleet_upgrade": OperatorAlert(
        "Fleet upgrade stopped or stuck",
        FleetUpgrade,
        lambda rows: rows.filter(Q(state=FleetState.STOPPED) | Q(waiting_since__lt=Now() - _DAY)),
        is_urgent=True,
    ),
    "unsupported": OperatorAlert(
        "Past their release’s support",
        Cluster,
        lambda rows: rows.counted().filter(release__supported_until__lt=Now() - _DAY),
        lambda row: f"It runs {row.release_id}.",
    ),
    "log_server": OperatorAlert("Log server outdated", Cluster, _with_outdated_log_server, _explain_log_server),
    "unverified": OperatorAlert("Regions lacking an image", Region, lambda rows: rows.exclude(unverified_releases=[])),
    "backup_failed": OperatorAlert(
        "Backups failed in 24 h",
        Backup,
        lambda rows: rows.filter(~is_cancelled(), state=BackupState.FAILED, created_at__gt=Now() - _DAY),
    ),
    "backup_damaged": OperatorAlert(
        "Backups damaged", Backup, lambda rows: rows.filter(state=BackupState.COMPLETED).exclude(damage="")
    ),
    "cluster_key": OperatorAlert(
        "Master key missing", Cluster, keys.select_lacking_key, keys.explain_lacking_key, is_urgent=True
    ),
    "database_key": OperatorAlert(
        "Key for stored secrets missing", Installation, _if(keys.is_database_key_missing), is_urgent=True
    ),
    "restore_test": OperatorAlert("Restore tests failed", Backup, _failed_restore_test),
    "move_failed": OperatorAlert("Moves failed in 24 h", Operation, _failed_today(MOVE_KINDS)),
    "move_remains": OperatorAlert("Clearing up after a move fails", Cluster, _with_remains, lambda row: row.move_error),
    "undrained": OperatorAlert(
        "Not moved by the deadline",
        Cluster,
        lambda rows: rows.named().filter(region__drain_deadline__lt=Now() - _HOUR),
        lambda _row: "Its region’s list of clusters to relocate says why.",
    ),
    "lost": OperatorAlert(
        "Lost and not recovered",
        Cluster,
        lambda rows: rows.named().filter(is_lost=True),
        lambda _row: "Its region was declared lost. An operator or its team can recover it.",
        is_urgent=True,
    ),
    "missing": OperatorAlert("Missing from their region", Orphan, _orphans(OrphanState.MISSING), is_urgent=True),
    "orphans": OperatorAlert("Orphans to decide", Orphan, _orphans(OrphanState.FOUND)),
    "removing": OperatorAlert("Orphans being deleted", Orphan, _orphans(OrphanState.REMOVING)),
    "unreachable": OperatorAlert(
        "Regions unreachable", Region, lambda rows: rows.exclude(unreachable_since=None), is_urgent=True
    ),
    "unwatched": OperatorAlert(
        "Regions not watched",
        Region,
        lambda rows: rows.filter(pk__in=[row.pk for row in rows if not workqueue.is_watched(row.pk)]),
    ),
    "edge_down": OperatorAlert("Edges down", Region, lambda rows: _with_edge("down", rows), is_urgent=True),
    "edge_crowded": OperatorAlert("Edges crowded", Region, lambda rows: _with_edge("crowded", rows)),
    "waker": OperatorAlert("Wakers failing", Region, lambda rows: _with_edge("lacks_waker", rows), is_urgent=True),
    "maintenance": OperatorAlert(
        "Regions long in maintenance",
        Region,
        lambda rows: rows.filter(maintenance_since__lt=Now() - _LONG_MAINTENANCE, lost_since=None),
    ),
    "full": OperatorAlert("Regions nearly full", Region, _nearly_full),
    "stale": OperatorAlert("Database stale", Installation, lambda rows: rows.exclude(stale_since=None), is_urgent=True),
    "own_backup": OperatorAlert(
        "Flowplane’s backup overdue",
        Installation,
        _if(lambda: installation.measure_backup_seconds() > 2 * _DAY.total_seconds()),
    ),
    "authority": OperatorAlert(
        "Certificate authority expiring",
        Installation,
        _if(lambda: installation.measure_authority_seconds() < 90 * _DAY.total_seconds()),
    ),
    "mail": OperatorAlert(
        "Mails unsent",
        OutgoingMail,
        lambda rows: rows.filter(
            pk__in=mail.backlog(), created_at__lt=Now() - timedelta(seconds=installation.MAX_UNSENT_MAIL_SECONDS)
        ),
    ),
    "broker": OperatorAlert("Redis unusable", Installation, _if(lambda: bool(workqueue.find_broker_problem()))),
    "sign_in": OperatorAlert("Company sign-in failing", Installation, _if(sign_in_outages.is_failing)),
    "closures": OperatorAlert("Closures stuck", Closure, lambda rows: rows.filter(expected_at__lt=Now() - _DAY)),
    "cases": OperatorAlert("Cases stuck", SanctionCase, lambda rows: rows.filter(waiting_since__lt=Now() - 2 * _DAY)),
    "notice": OperatorAlert("Notices to publish", Announcement, lambda rows: rows.filter(is_automatic=True)),
    "payments": OperatorAlert("Payment errors", Payer, lambda rows: rows.exclude(last_error="")),
    "invoice_files": OperatorAlert("Invoices mailed without PDF", Invoice, _mailed_without_file),
    "misplaced": OperatorAlert("In a forbidden region", Cluster, _misplaced),
    "drafts": OperatorAlert("Held draft invoices", Invoice, select_for_operators),
    "numbers": OperatorAlert("Invoice numbers to confirm", NumberSeries, lambda rows: rows.filter(is_held=True)),
}


def unfinished(rows: QuerySet[Operation]) -> QuerySet[Operation]:
    """Return open operations and failed ones that were not superseded, except deletions in their undo window."""
    later = Operation.objects.filter(cluster=OuterRef("cluster"), created_at__gt=OuterRef("created_at"))
    later = later.exclude(kind__in=SIDE_KINDS)  # a new name or a backup does not fix a failure
    has_failed = Q(~Exists(later), state=OperationState.FAILED, spec_generation=F("cluster__spec_generation"))
    window = OperationStep.objects.filter(operation=OuterRef("pk"), kind=StepKind.UNDO_WINDOW, state=StepState.RUNNING)
    in_undo_window = Q(Exists(window), error_code="", cluster__delete_after__gt=Now())
    reconciled = Cluster.objects.live().filter(IS_MANAGED | ~Q(former_engine_state=FormerState.UNTOUCHED))
    return rows.filter(Q(state__in=OPEN_STATES) | has_failed, cluster__in=reconciled).exclude(in_undo_window)
