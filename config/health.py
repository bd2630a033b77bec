"""How the installation answers "are you alive?" and "are you getting anywhere?".

`/healthz` is about this process alone. `/readyz` is about progress: a control plane whose processes all run but that
does no work is not ready.
"""

from __future__ import annotations

from dataclasses import dataclass
from threading import Event

from django.db import DatabaseError, connection, transaction
from django.db.migrations.executor import MigrationExecutor
from django.db.models import (
    Count,
    DurationField,
    ExpressionWrapper,
    Min,
    Model,
    QuerySet,
)
from django.db.models.functions import Now
from django.http import HttpRequest, HttpResponse, HttpResponsePermanentRedirect, JsonResponse
from django.middleware.common import CommonMiddleware
from django.views.decorators.cache import never_cache
from django.views.decorators.http import require_safe

from provisioning import selectors, wakeups
from provisioning.models import Cluster, Region
from provisioning.placement import minute
from provisioning.services import installation
from tenants import mail
from tenants.scoping import as_system

# The clock takes a turn itself when it is 15 s overdue; eight times that means that nobody does.
MAX_OVERDUE_TURN_SECONDS = 120.0

# A mail is tried again after a minute at first; five minutes without any being sent means that none goes out.
MAX_UNSENT_MAIL_SECONDS = 300.0

# Set for good once this process has seen every migration applied: they stay so, and the plan costs many statements.
_all_applied = Event()


@dataclass(frozen=True, slots=True)
class Check:
    """One answer of the readiness page."""

    is_ok: bool
    message: str

    def to_dict(self) -> dict[str, object]:
        """As the page shows it."""
        return {"ok": self.is_ok, "message": self.message}


class HostCheckMiddleware(CommonMiddleware):
    """Django's check of ALLOWED_HOSTS, except where probes and Prometheus ask a process by its own address."""

    def process_request(self, request: HttpRequest) -> HttpResponsePermanentRedirect | None:
        """Skip the check on pages that build no link from the Host."""
        return None if request.path in ("/healthz", "/readyz", "/metrics") else super().process_request(request)


@require_safe
@never_cache
@transaction.non_atomic_requests
def healthz(request: HttpRequest) -> HttpResponse:
    """This process answers. Touches nothing else."""
    return JsonResponse({"ok": True})


@require_safe
@never_cache
@transaction.non_atomic_requests
def readyz(request: HttpRequest) -> HttpResponse:
    """Whether work gets done, check by check; 503 when it does not. Six statements."""
    checks = run_checks()
    is_ok = all(check.is_ok for check in checks.values())
    body = {"ok": is_ok, "checks": {name: check.to_dict() for name, check in checks.items()}}
    return JsonResponse(body, status=200 if is_ok else 503)


def run_checks() -> dict[str, Check]:
    """All checks by name; the later ones are left out when the database does not answer."""
    try:
        with transaction.atomic():
            as_system()
            migrations = _check_migrations()
            if not migrations.is_ok:
                return {"database": Check(True, "The database answers."), "migrations": migrations}
            return {
                "database": Check(True, "The database answers."),
                "migrations": migrations,
                "turns": _check_turns(),
                "mail": _check_mail(),
                "installation": _check_installation(),
                "broker": _check_broker(),
                "regions": _check_regions(),
            }
    except DatabaseError:
        return {"database": Check(False, "The database does not answer. Look at PostgreSQL's own log.")}


def _check_migrations() -> Check:
    if pending := _pending_migrations():
        return Check(False, f"{pending} database migrations are missing. Run manage.py migrate as the owner role.")
    return Check(True, "All migrations are applied.")


def _pending_migrations() -> int:
    """How many migrations this code brings that the database lacks; applied ones stay so and are asked for once."""
    if _all_applied.is_set():
        return 0
    executor = MigrationExecutor(connection)
    pending = len(executor.migration_plan(executor.loader.graph.leaf_nodes()))
    if not pending:
        _all_applied.set()
    return pending


def _check_turns() -> Check:
    _, seconds = measure_wait(Cluster.objects.filter(due_at__lte=Now()), "due_at")
    if seconds > MAX_OVERDUE_TURN_SECONDS:
        return Check(
            False,
            f"An engine cluster has waited {seconds:.0f} s for its turn, {MAX_OVERDUE_TURN_SECONDS:.0f} s at most. "
            "Look whether the worker and the clock run.",
        )
    return Check(True, f"No engine cluster waits longer than {MAX_OVERDUE_TURN_SECONDS:.0f} s for its turn.")


def _check_mail() -> Check:
    _, seconds = measure_wait(mail.backlog(), "created_at")
    if seconds > MAX_UNSENT_MAIL_SECONDS:
        return Check(
            False,
            f"A mail has waited {seconds:.0f} s to be sent ({MAX_UNSENT_MAIL_SECONDS:.0f} s is the most). "
            "Look at the mail server and the worker's log.",
        )
    return Check(True, f"No mail waits longer than {MAX_UNSENT_MAIL_SECONDS:.0f} s to be sent.")


def _check_installation() -> Check:
    """Never a reason to be down: what is held back waits for an operator, and everything else goes on."""
    if installation.is_set_back():
        return Check(
            True,
            "This database is an older copy than a region has seen: clusters that differ, and all removals, wait for "
            "an operator. See “Installations” on the operator site.",
        )
    return Check(True, "No region has seen a later database than this.")


def _check_broker() -> Check:
    """Redis only speeds work up, so its outage is reported and fails nothing."""
    if wakeups.is_broker_reachable():
        return Check(True, "Redis answers.")
    return Check(
        True, "Redis does not answer, so the clock works alone and more slowly. The worker's log has the cause."
    )


def _check_regions() -> Check:
    """Never a reason to be down either: the other regions are served, and engines of a silent one go on."""
    unusual, ages = [], []
    for region in selectors.regions():
        age = wakeups.watch_age_seconds(region.slug)
        if why := _what_is_unusual(region, age):
            unusual.append(f"{region.slug}: {why}")
        elif age is not None:
            ages.append(f"{region.slug} {age:.0f} s ago")
    said = f"Not as usual: {'; '.join(unusual)}." if unusual else "Every region answers."
    return Check(True, f"{said} Last heard: {', '.join(ages)}." if ages else said)


def _what_is_unusual(region: Region, watch_age_seconds: float | None) -> str:
    if region.maintenance_since is not None:
        return f"in maintenance since {minute(region.maintenance_since)}"
    if region.silent_since is not None:
        return f"no answer since {minute(region.silent_since)}"
    if watch_age_seconds is None:
        return "nobody hears of its changes, which are found by looking, minutes later"
    return ""


def measure_wait(rows: QuerySet[Model], time_field: str) -> tuple[int, float]:
    """How many rows wait, and for how many seconds the oldest has. One statement."""
    age = ExpressionWrapper(Now() - Min(time_field), output_field=DurationField())
    found = rows.aggregate(count=Count("pk"), age=age)
    return found["count"], max(0.0, found["age"].total_seconds()) if found["age"] else 0.0
