"""`/metrics`: this process's request durations, and row counts at the time of the scrape."""

from __future__ import annotations

import secrets
from collections.abc import Callable, Iterator
from ipaddress import ip_address

from django.conf import settings
from django.db.models import Count, DurationField, ExpressionWrapper, Max, Min, Q
from django.db.models.functions import Now
from django.http import HttpRequest, HttpResponse
from django.views.decorators.cache import never_cache
from django.views.decorators.gzip import gzip_page
from django.views.decorators.http import require_safe
from prometheus_client import CONTENT_TYPE_LATEST, REGISTRY, CollectorRegistry, generate_latest
from prometheus_client.core import GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from common.errors import NotPermitted
from config.monitoring.health import measure_wait
from provisioning import workqueue
from provisioning.clock.states import load_job_states
from provisioning.domain.enums import OPEN_STATES, BackupState, OrphanState, PauseReason
from provisioning.models import Backup, Cluster, Operation, OperationStep, Orphan, Region
from provisioning.models.condition_filters import IS_AVAILABLE, IS_STALLED
from provisioning.monitoring import installation
from provisioning.monitoring.operator_alerts import OPERATOR_ALERTS
from provisioning.monitoring.survey import load_survey
from provisioning.services import stale_database
from tenants import mail
from tenants.scoping import as_system


@gzip_page
@require_safe
@never_cache
def metrics(request: HttpRequest) -> HttpResponse:
    """Return this process's histograms and the row counts in the Prometheus text format.

    Sixteen statements, and one Redis request per region. While the clock process is down, also those of a survey.
    """
    _require_scraper(request)
    as_system()
    rows = CollectorRegistry(auto_describe=False)
    rows.register(RowCounts())
    return HttpResponse(generate_latest(REGISTRY) + generate_latest(rows), content_type=CONTENT_TYPE_LATEST)


def _require_scraper(request: HttpRequest) -> None:
    """Require the metrics token or, if none is configured, a request from this machine."""
    if settings.METRICS_TOKEN:
        header = request.headers.get("Authorization", "")
        if not secrets.compare_digest(header.encode(), f"Bearer {settings.METRICS_TOKEN}".encode()):
            raise NotPermitted("Metrics require the bearer token set in FLOWPLANE_METRICS_TOKEN.")
    elif not _is_local(request):
        raise NotPermitted(
            "Without FLOWPLANE_METRICS_TOKEN, metrics are only served to this machine. Set it and send it as a "
            "bearer token."
        )


def _is_local(request: HttpRequest) -> bool:
    # A proxy on this machine forwards requests from anywhere.
    is_forwarded = any(name in request.headers for name in ("X-Forwarded-For", "Forwarded", "X-Real-IP"))
    return not is_forwarded and ip_address(request.META["REMOTE_ADDR"]).is_loopback


class RowCounts(Collector):
    """Counts rows at scrape time, so the metrics show current state rather than event totals."""

    def collect(self) -> Iterator[Metric]:
        """Yield each metric family."""
        for family in _FAMILIES:
            yield from family()


def _clusters() -> Iterator[Metric]:
    family = GaugeMetricFamily(
        "flowplane_clusters",
        "Engine clusters by desired state, whether their engine reports itself healthy, and whether they are stalled.",
        labels=["lifecycle", "available", "stalled"],
    )
    rows = (
        Cluster.objects.managed()
        .annotate(is_available=IS_AVAILABLE, is_stalled=IS_STALLED)
        .values("lifecycle", "is_available", "is_stalled")
        .annotate(count=Count("pk"))
        .order_by("lifecycle", "is_available", "is_stalled")
    )
    for row in rows:
        labels = [row["lifecycle"], str(row["is_available"]).lower(), str(row["is_stalled"]).lower()]
        family.add_metric(labels, row["count"])
    yield family


def _operations() -> Iterator[Metric]:
    family = GaugeMetricFamily("flowplane_operations", "Operations by kind and state.", labels=["kind", "state"])
    rows = Operation.objects.values("kind", "state").annotate(count=Count("pk")).order_by("kind", "state")
    for row in rows:
        family.add_metric([row["kind"], row["state"]], row["count"])
    yield family


def _steps() -> Iterator[Metric]:
    family = GaugeMetricFamily(
        "flowplane_operation_step_seconds",
        "Age of the oldest step in progress, by step. For example, remove grows while a namespace is stuck.",
        labels=["step"],
    )
    age = ExpressionWrapper(Now() - Min("started_at"), output_field=DurationField())
    in_progress = OperationStep.objects.filter(
        operation__state__in=OPEN_STATES, started_at__isnull=False, finished_at__isnull=True
    )
    for row in in_progress.values("kind").annotate(age=age).order_by("kind"):
        family.add_metric([row["kind"]], row["age"].total_seconds())
    yield family


def _reconciliations() -> Iterator[Metric]:
    count, seconds = measure_wait(Cluster.objects.filter(due_at__lte=Now()), "due_at")
    yield GaugeMetricFamily("flowplane_turns_overdue", "Engine clusters due for reconciliation.", value=count)
    yield GaugeMetricFamily("flowplane_turns_overdue_seconds", "Longest wait of a cluster that is due.", value=seconds)


def _mail() -> Iterator[Metric]:
    unsent = mail.backlog()
    count, seconds = measure_wait(unsent, "created_at")
    yield GaugeMetricFamily("flowplane_mail_unsent", "Mails waiting for a working mail server.", value=count)
    yield GaugeMetricFamily("flowplane_mail_unsent_seconds", "Age of the oldest unsent mail.", value=seconds)


def _backups() -> Iterator[Metric]:
    states = (BackupState.PENDING, BackupState.COMPLETED, BackupState.FAILED, BackupState.REMOVING)
    age = ExpressionWrapper(Now() - Max("finished_at", filter=Q(as_of=None)), output_field=DurationField())
    rows = (
        Backup.objects.filter(state__in=states).values("state").annotate(count=Count("pk"), age=age).order_by("state")
    )
    family = GaugeMetricFamily("flowplane_backups", "Existing and pending backups by state.", labels=["state"])
    newest = GaugeMetricFamily(
        "flowplane_backup_newest_seconds",
        "Age of the newest completed backup of any cluster; no sample if there is none. Other clusters may still "
        "lack backups: see flowplane_backups_overdue.",
    )
    for row in rows:
        family.add_metric([row["state"]], row["count"])
        if row["state"] == BackupState.COMPLETED and row["age"] is not None:
            newest.add_metric([], row["age"].total_seconds())
    yield family
    yield newest


def _overdue_backups() -> Iterator[Metric]:
    count, seconds = measure_wait(Cluster.objects.backup_overdue(), "newest_at")
    yield GaugeMetricFamily(
        "flowplane_backups_overdue",
        "Running engine clusters with a backup schedule and no completed backup within two periods. A cluster "
        "without backups counts from its creation, so a new schedule shows here until its first backup completes.",
        value=count,
    )
    yield GaugeMetricFamily(
        "flowplane_backups_overdue_seconds",
        "Longest time that an overdue cluster has gone without a backup, since its newest backup or its creation.",
        value=seconds,
    )


def _paused_clusters() -> Iterator[Metric]:
    family = GaugeMetricFamily("flowplane_clusters_held", "Paused engine clusters by reason.", labels=["hold"])
    rows = (
        Cluster.objects.managed()
        .exclude(pause_reason=PauseReason.NONE.value)
        .values("pause_reason")
        .annotate(count=Count("pk"))
    )
    counts = {row["pause_reason"]: row["count"] for row in rows}
    for reason in PauseReason:
        if reason is not PauseReason.NONE:
            family.add_metric([reason.value], counts.get(reason.value, 0))
    yield family


def _orphans() -> Iterator[Metric]:
    unresolved = Orphan.objects.filter(ended_at=None)
    counts = unresolved.aggregate(
        found=Count("pk", filter=Q(state=OrphanState.FOUND)),
        missing=Count("pk", filter=Q(state=OrphanState.MISSING)),
        removing=Count("pk", filter=Q(state=OrphanState.REMOVING)),
    )
    yield GaugeMetricFamily(
        "flowplane_leftovers_waiting",
        "Orphans that were found in a region and wait for an operator.",
        value=counts["found"],
    )
    yield GaugeMetricFamily(
        "flowplane_clusters_missing",
        "Clusters that have existed in a region and still should, but that an inventory did not find.",
        value=counts["missing"],
    )
    yield GaugeMetricFamily("flowplane_leftovers_removing", "Orphans being deleted.", value=counts["removing"])


def _installation() -> Iterator[Metric]:
    yield GaugeMetricFamily(
        "flowplane_installation_set_back",
        "1 if the database is stale (a region has seen a newer one), until an operator acknowledges it.",
        value=int(stale_database.is_stale()),
    )


def _regions() -> Iterator[Metric]:
    clusters = GaugeMetricFamily(
        "flowplane_region_clusters", "Engine clusters in a region, whatever their state.", labels=["region", "state"]
    )
    limit = GaugeMetricFamily(
        "flowplane_region_max_clusters", "A region's cluster limit; no sample if it has none.", labels=["region"]
    )
    unreachable = GaugeMetricFamily(
        "flowplane_region_silent_seconds",
        "How long a region has been unreachable for the clock process; 0 if it is reachable.",
        labels=["region"],
    )
    watched = GaugeMetricFamily(
        "flowplane_region_watched",
        "1 if the watch process had an update from a region within the last minute; 0 also while Redis is unavailable.",
        labels=["region"],
    )
    watch_age = GaugeMetricFamily(
        "flowplane_region_watch_age_seconds",
        "Time since the watch process was last up to date with a whole region; no sample if it is not watched.",
        labels=["region"],
    )
    for region in Region.objects.annotate(now=Now()).order_by("slug"):
        age = workqueue.watch_age_seconds(region.slug)
        watched.add_metric([region.slug], int(age is not None))
        if age is not None:
            watch_age.add_metric([region.slug], age)
        clusters.add_metric([region.slug, region.state.value], region.cluster_count)
        if region.max_clusters is not None:
            limit.add_metric([region.slug], region.max_clusters)
        since = region.unreachable_since
        unreachable.add_metric([region.slug], (region.now - since).total_seconds() if since else 0.0)
    yield clusters
    yield limit
    yield unreachable
    yield watched
    yield watch_age


def _own_backup() -> Iterator[Metric]:
    yield GaugeMetricFamily(
        "flowplane_installation_backup_seconds",
        "Age of the newest backup of Flowplane itself; +Inf if there is none, so that an alert on the age also fires.",
        value=installation.measure_backup_seconds(),
    )


def _authority() -> Iterator[Metric]:
    yield GaugeMetricFamily(
        "flowplane_ca_expiry_seconds",
        "Time until the certificate authority of all engines expires; 0 if its certificate cannot be read.",
        value=installation.measure_authority_seconds(),
    )


def _periodic_jobs() -> Iterator[Metric]:
    # Prometheus keeps the label `job` for itself.
    problems = GaugeMetricFamily(
        "flowplane_periodic_job_problem",
        "1 while a periodic job is overdue, hung or failing, or leaves due work undone; `problem` says which.",
        labels=["name", "problem"],
    )
    successes = GaugeMetricFamily(
        "flowplane_periodic_job_last_success_timestamp_seconds",
        "When a periodic job last ran without a failure; no sample if it never has.",
        labels=["name"],
    )
    failures = GaugeMetricFamily(
        "flowplane_periodic_job_last_failure_timestamp_seconds",
        "When a periodic job last failed, with the failure's code; no sample if it never has.",
        labels=["name", "code"],
    )
    for state in load_job_states().states:
        name, record = state.job.name, state.record
        problems.add_metric([name, state.problem or ""], int(state.problem is not None))
        if record and record.succeeded_at is not None:
            successes.add_metric([name], record.succeeded_at)
        if record and record.failed_at is not None:
            failures.add_metric([name, record.failure_code], record.failed_at)
    yield problems
    yield successes
    yield failures


def _survey() -> Iterator[Metric]:
    survey = load_survey()
    alerts = GaugeMetricFamily(
        "flowplane_concerns",
        "What calls for an operator: the tiles of the operator site.",
        labels=["concern", "region"],
    )
    for name, alert in OPERATOR_ALERTS.items():
        for region in survey.regions if alert.region_path else [""]:
            alerts.add_metric([name, region], survey.counts[name].get(region, 0))
    yield alerts
    for name, resource, unit in (
        ("flowplane_region_memory_bytes", "memory_mib", 2**20),
        ("flowplane_region_cpu_cores", "cpu_millis", 0.001),
    ):
        text = "A region's total (if known), what its clusters' sizes allot, and what their nodes use."
        family = GaugeMetricFamily(name, text, labels=["region", "kind"])
        for region, figures in survey.regions.items():
            family.add_metric([region, "allotted"], figures[resource] * unit)
            family.add_metric([region, "used"], figures[f"used_{resource}"] * unit)
            if total := figures[f"total_{resource}"]:
                family.add_metric([region, "total"], total * unit)
        yield family
    releases = GaugeMetricFamily("flowplane_release_clusters", "Engine clusters by release.", labels=["release"])
    for release, count in survey.releases.items():
        releases.add_metric([release], count)
    yield releases


_FAMILIES: tuple[Callable[[], Iterator[Metric]], ...] = (
    _clusters,
    _operations,
    _steps,
    _reconciliations,
    _mail,
    _backups,
    _overdue_backups,
    _paused_clusters,
    _orphans,
    _installation,
    _regions,
    _own_backup,
    _authority,
    _periodic_jobs,
    _survey,
)
