"""The sources of notifications. To add a kind, write a function and list it in `SOURCES`."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from datetime import timedelta
from typing import Any

from django.db.models import QuerySet
from django.db.models.functions import Coalesce
from django.urls import reverse
from django.utils import timezone
from django.utils.timesince import timeuntil

from billing.selectors.service import query_unaccepted_rules
from console.labels import operation_title
from console.notifications import billing
from console.notifications.notification import SHOWN_FOR, Notification, Source
from provisioning.domain.enums import BackupState, OperationState
from provisioning.domain.operator_notes import without_notes
from provisioning.domain.verdicts import Verdict
from provisioning.selectors import OperationDetail, notices
from provisioning.selectors.alerts import list_subscriptions_with_work
from provisioning.selectors.maintenance import list_announced
from provisioning.selectors.sanctions import query_unused
from provisioning.selectors.service_notices import current_notices
from tenants.actor import Actor
from tenants.joint_reads import read_together
from tenants.roles import Permission
from tenants.selectors import expiring_credentials
from tenants.services.departures import departures_of

EXPIRY_WARNING = timedelta(days=14)


def _service_notices(actor: Actor) -> Iterator[Notification]:
    for notice in current_notices(actor):
        text = notice.updates[0].text if notice.updates else notice.row.text
        yield Notification(f"announcement/{notice.path}{text}", notice.title, notice.mark, notice.path, text)


def _clusters_with_alerts(actor: Actor) -> Iterator[Notification]:
    for row in notices.clusters_with_alerts(actor):
        url = reverse("console:view_attention", args=[row.pk])
        yield Notification(f"attention/{row.pk}/{row.attention}", f"{row.name} has a problem", "waits", url)


def waiting_tasks(actor: Actor) -> Iterator[Notification]:
    """Yield the clusters that have work for a subscriber. It is the only source that reaches a task worker."""
    for row in list_subscriptions_with_work(actor):
        url = reverse("console:view_tasks", args=[row.cluster_id])
        yield Notification(
            f"tasks/{row.cluster_id}/{row.counter}", f"{row.cluster.name} has tasks for you", "waits", url
        )


def _operations(actor: Actor) -> Iterator[Notification]:
    for operation in notices.notable_operations(actor, SHOWN_FOR):
        if operation.state == OperationState.FAILED:
            yield _describe_operation(operation, "has failed", "stops")
        elif operation.state == OperationState.SUCCEEDED and notices.is_growth(operation):
            yield _describe_operation(operation, "is complete. The cluster has grown by itself", "done")
        elif operation.state == OperationState.SUCCEEDED:
            yield _describe_operation(operation, "is complete", "done")
        elif operation.verdict is Verdict.NEEDS_YOU:
            yield _describe_operation(operation, "needs your action", "waits")


def _describe_operation(operation: OperationDetail, outcome: str, mark: str) -> Notification:
    return Notification(
        f"operation/{operation.id}/{operation.state}/{operation.attempts}",
        f"{operation.cluster_name}: “{operation_title(operation)}” {outcome}",
        mark,
        reverse("console:operation", args=[operation.id]),
        operation.error_message,
        operation.finished_at,
    )


def _failed_backups(actor: Actor) -> Iterator[Notification]:
    for row, failed_at in notices.failed_backups(actor, SHOWN_FOR):
        what = "a backup" if row.state == BackupState.FAILED else "a restore test"
        title, url = f"{row.cluster.name}: {what} has failed", reverse("console:backup", args=[row.pk])
        yield Notification(
            f"backup/{row.pk}/{failed_at}", title, "stops", url, without_notes(row.error_message), failed_at
        )


def _pending_maintenance(actor: Actor) -> Iterator[Notification]:
    for row in list_announced(actor):
        url = reverse("console:cluster_maintenance", args=[row.cluster_id])
        key, title = f"maintenance/{row.pk}/{row.is_reminded}", f"{row.cluster.name}: maintenance is planned"
        yield Notification(key, title, "", url, f"{row}.")


def _expiring_credentials(actor: Actor) -> Iterator[Notification]:
    for row, expires_at in expiring_credentials(actor, ahead=EXPIRY_WARNING, behind=SHOWN_FOR):
        key, name = f"credential/{row.pk}/{expires_at}", f"The credential “{row.name}”"
        if row.audience_id:
            url = reverse("console:credential", args=[row.audience_id, row.pk])
        else:
            url = reverse("console:api_credential", args=[row.pk])
        if expires_at > timezone.now():
            yield Notification(key, f"{name} expires in {timeuntil(expires_at)}", "waits", url)
        else:
            yield Notification(f"{key}/expired", f"{name} has expired", "stops", url, at=expires_at)


def _query_last_departure(actor: Actor) -> QuerySet[Any]:
    rows = departures_of(actor).alias(opened_at=Coalesce("reopened_at", "created_at"))
    return rows.filter(opened_at__gt=timezone.now() - SHOWN_FOR).order_by("-opened_at")[:1]


def _describe_departure(_actor: Actor, row: Any) -> Notification:
    url = reverse("console:departures")
    if row.reopened_at:
        title, text = f"A restore may have given tasks back to {row.email}", "Settle the reopened departures again."
        return Notification(f"departure/{row.pk}/{row.reopened_at}", title, "waits", url, text, row.reopened_at)
    title, text = f"{row.email} has left", "Hand over or revoke the tasks and credentials of former members."
    return Notification(f"departure/{row.pk}", title, "waits", url, text, row.created_at)


def _describe_blocked_growth(_actor: Actor, row: Any) -> Notification:
    # Another obstacle is news, and so is the same one after the cluster has grown.
    key = f"growth/{row.pk}/{row.size_id}/{row.expanded_disk_mib}/{sorted(row.growth_obstacles.items())}"
    url = reverse("console:cluster_size", args=[row.pk])
    return Notification(key, f"{row.name} cannot grow", "waits", url, " ".join(row.growth_warnings))


# These need one query each, and share a statement, because every page asks for its notifications.
_JOINT_SOURCES: tuple[
    tuple[Callable[[Actor], QuerySet[Any]], Callable[[Actor, Any], Notification], Permission], ...
] = (
    (_query_last_departure, _describe_departure, Permission.MEMBERS_WRITE),
    (query_unaccepted_rules, billing.describe_new_terms, Permission.PLAN_WRITE),
    (query_unused, billing.describe_unused, Permission.CLUSTERS_READ),
    (notices.query_blocked_growth, _describe_blocked_growth, Permission.CLUSTERS_READ),
)


def _read_joint_sources(actor: Actor) -> Iterator[Notification]:
    queries = {describe: query(actor) for query, describe, needed in _JOINT_SOURCES if needed in actor.permissions}
    for describe, rows in zip(queries, read_together(*queries.values()), strict=True):
        yield from (describe(actor, row) for row in rows)


# Each source, with the permission that its reader needs.
SOURCES: tuple[tuple[Source, Permission], ...] = (
    (_service_notices, Permission.ORGANIZATION_READ),
    (_clusters_with_alerts, Permission.WORKFLOWS_READ),
    (waiting_tasks, Permission.TASKS_WORK),
    (_operations, Permission.CLUSTERS_READ),
    (_failed_backups, Permission.CLUSTERS_READ),
    (_pending_maintenance, Permission.CLUSTERS_READ),
    (_expiring_credentials, Permission.CREDENTIALS_READ),
    (billing.account_status, Permission.ORGANIZATION_READ),
    (billing.fired_thresholds, Permission.BILLING_READ),
    (billing.price_increases, Permission.BILLING_READ),
    (billing.new_invoices, Permission.BILLING_READ),
)


def notifications_for(actor: Actor) -> list[Notification]:
    """Return what still lasts, and then what has happened, the newest first."""
    found = [it for source, permission in SOURCES if permission in actor.permissions for it in source(actor)]
    found += _read_joint_sources(actor)
    return sorted(found, key=lambda it: (it.at is not None, -it.at.timestamp() if it.at else 0))
