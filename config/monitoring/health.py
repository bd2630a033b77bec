"""Liveness and readiness endpoints.

`/healthz` checks only this process. `/readyz` checks progress: a control plane that does no work is not ready, even if
all its processes are running.
"""

from __future__ import annotations

from dataclasses import dataclass
from threading import Event

from django.db import DatabaseError, connection, transaction
from django.db.migrations.executor import MigrationExecutor
from django.db.models import Count, DurationField, ExpressionWrapper, Min, Model, QuerySet
from django.db.models.functions import Now
from django.http import HttpRequest, HttpResponse, HttpResponsePermanentRedirect, JsonResponse
from django.middleware.common import CommonMiddleware
from django.views.decorators.cache import never_cache
from django.views.decorators.http import require_safe

from provisioning import selectors, workqueue
from provisioning.clock.states import load_job_states
from provisioning.domain.placement import format_minute
from provisioning.models import Cluster, Region
from provisioning.monitoring.installation import MAX_OVERDUE_RECONCILE_SECONDS, MAX_UNSENT_MAIL_SECONDS
from provisioning.services import stale_database
from tenants import mail
from tenants.scoping import as_system

# Set once this process has seen all migrations applied. They stay applied, and checking costs many statements.
_all_applied = Event()


@dataclass(frozen=True, slots=True)
class HealthCheck:
    """The result of one readiness check."""

    is_ok: bool
    message: str

    def to_dict(self) -> dict[str, object]:
        return {"ok": self.is_ok, "message": self.message}


class HostCheckMiddleware(CommonMiddleware):
    """Django's check of ALLOWED_HOSTS, except where probes and Prometheus reach a process by its own address."""

    def process_request(self, request: HttpRequest) -> HttpResponsePermanentRedirect | None:
        """Skip the check on pages that build no link from the Host."""
        return None if request.path in ("/healthz", "/readyz", "/metrics") else super().process_request(request)


@require_safe
@never_cache
@transaction.non_atomic_requests
def healthz(request: HttpRequest) -> HttpResponse:
    """Report that this process is alive, without checking any dependency."""
    return JsonResponse({"ok": True})


@require_safe
@never_cache
@transaction.non_atomic_requests
def readyz(request: HttpRequest) -> HttpResponse:
    """Report each readiness check, with status 503 if one fails. Eight statements."""
    checks = run_checks()
    is_ok = all(check.is_ok for check in checks.values())
    body = {"ok": is_ok, "checks": {name: check.to_dict() for name, check in checks.items()}}
    return JsonResponse(body, status=200 if is_ok else 503)


def run_checks() -> dict[str, HealthCheck]:
    """Return all checks by name. If the database is unavailable, return only that check."""
    try:
        with transaction.atomic():
            as_system()
            migrations = _check_migrations()
            if not migrations.is_ok:
                return {"database": HealthCheck(True, "The database is available."), "migrations": migrations}
            return {
                "database": HealthCheck(True, "The database is available."),
                "migrations": migrations,
                "turns": _check_reconciliation(),
                "mail": _check_mail(),
                "periodic_jobs": _check_periodic_jobs(),
                "installation": _check_installation(),
                "broker": _check_broker(),
                "regions": _check_regions(),
            }
    except DatabaseError:
        return {"database": HealthCheck(False, "The database is unavailable. Check the PostgreSQL log.")}


def _check_migrations() -> HealthCheck:
    if pending := _pending_migrations():
        return HealthCheck(
            False, f"{pending} database migrations are missing. Run `flowplane database migrate` as the owner role."
        )
    return HealthCheck(True, "All migrations are applied.")


def _pending_migrations() -> int:
    """Return the number of unapplied migrations. A result of 0 is cached."""
    if _all_applied.is_set():
        return 0
    executor = MigrationExecutor(connection)
    pending = len(executor.migration_plan(executor.loader.graph.leaf_nodes()))
    if not pending:
        _all_applied.set()
    return pending


def _check_reconciliation() -> HealthCheck:
    _, seconds = measure_wait(Cluster.objects.filter(due_at__lte=Now()), "due_at")
    if seconds > MAX_OVERDUE_RECONCILE_SECONDS:
        return HealthCheck(
            False,
            f"An engine cluster has waited {seconds:.0f} s to be reconciled "
            f"(limit: {MAX_OVERDUE_RECONCILE_SECONDS:.0f} s). Check that the worker and clock processes are running.",
        )
    return HealthCheck(
        True, f"No engine cluster has waited more than {MAX_OVERDUE_RECONCILE_SECONDS:.0f} s to be reconciled."
    )


def _check_mail() -> HealthCheck:
    _, seconds = measure_wait(mail.backlog(), "created_at")
    if seconds > MAX_UNSENT_MAIL_SECONDS:
        return HealthCheck(
            False,
            f"A mail has waited {seconds:.0f} s to be sent (limit: {MAX_UNSENT_MAIL_SECONDS:.0f} s). Check the mail "
            "server and the worker's log.",
        )
    return HealthCheck(True, f"No mail has waited more than {MAX_UNSENT_MAIL_SECONDS:.0f} s to be sent.")


def _check_periodic_jobs() -> HealthCheck:
    """Fail if a whole job makes no progress. A single row may wait for its region, which fails no other check."""
    found = load_job_states()
    if found.is_clock_silent:
        return HealthCheck(False, "No clock process has reported in the last two minutes. Start one, or read its log.")
    problems = {state.job.name: state.problem for state in found.states if state.problem}
    if not problems:
        return HealthCheck(True, "All periodic jobs are working.")
    listed = ", ".join(f"{name} ({problem})" for name, problem in problems.items())
    return HealthCheck(
        not any(problem.stops_job for problem in problems.values()),
        f"These periodic jobs have a problem: {listed}. See “Periodic jobs” on the operator site.",
    )


def _check_installation() -> HealthCheck:
    """Report a stale database without failing: paused work waits for an operator, and all other work continues."""
    if stale_database.is_stale():
        return HealthCheck(
            True,
            "This database is stale: a region has seen a newer one. Clusters that differ from their desired state, "
            "and all deletions, wait for an operator. See “Installations” on the operator site.",
        )
    return HealthCheck(True, "No region has seen a newer database.")


def _check_broker() -> HealthCheck:
    """Report a Redis outage without failing, because Redis only speeds work up."""
    if problem := workqueue.find_broker_problem():
        return HealthCheck(True, f"{problem}, so the clock process does all work, more slowly. See the worker's log.")
    return HealthCheck(True, "Redis is available.")


def _check_regions() -> HealthCheck:
    """Report region problems without failing: other regions still work, and engines keep running."""
    warnings, ages = [], []
    for region in selectors.regions():
        age = workqueue.watch_age_seconds(region.slug)
        # Anybody can read this, and a reserved region's name may be its customer's.
        name = "a reserved region" if region.reserved_for else region.slug
        if warning := _region_warning(region, age):
            warnings.append(f"{name}: {warning}")
        elif age is not None:
            ages.append(f"{name} {age:.0f} s ago")
    message = f"Warnings: {'; '.join(warnings)}." if warnings else "All regions are reachable."
    return HealthCheck(True, f"{message} Last watch update: {', '.join(ages)}." if ages else message)


def _region_warning(region: Region, watch_age_seconds: float | None) -> str:
    if region.maintenance_since is not None:
        return f"in maintenance since {format_minute(region.maintenance_since)}"
    if region.unreachable_since is not None:
        return f"unreachable since {format_minute(region.unreachable_since)}"
    if watch_age_seconds is None:
        return "not watched, so polling finds its changes minutes later"
    return ""


def measure_wait(rows: QuerySet[Model], time_field: str) -> tuple[int, float]:
    """Return the number of rows and the age of the oldest in seconds. One statement."""
    age = ExpressionWrapper(Now() - Min(time_field), output_field=DurationField())
    totals = rows.aggregate(count=Count("pk"), age=age)
    return totals["count"], max(0.0, totals["age"].total_seconds()) if totals["age"] else 0.0
