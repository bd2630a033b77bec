"""The clock process, which runs periodic tasks instead of `celery beat`. Several instances may run."""

from __future__ import annotations

import logging
import signal
import threading
import time
from collections.abc import Callable
from typing import Any

from django.conf import settings
from django.core.management.base import BaseCommand
from django.db import close_old_connections, connection

from billing.services.accounts import store_default_currency
from billing.services.collecting import arrears, collection, receivables
from billing.services.invoicing import exchange_rates, invoice_mails, invoices, vat_checks
from billing.services.usage import backup_storage, rollup
from common import pulse
from provisioning.monitoring import edges, keys, readings, revenue, stores, survey
from provisioning.monitoring.status import recording, static_copy
from provisioning.reconciler import engine_access
from provisioning.reconciler.periodic import (
    DuePoller,
    clean_up_regions,
    clean_up_store,
    find_retained_volumes,
    publish_keys,
    sync_region_records,
    take_inventories,
)
from provisioning.services import old_records, stale_database, store_usage
from provisioning.services.closing import progress as closing
from provisioning.services.cluster import automatic_growth, automatic_restarts, automatic_suspensions, schedules
from provisioning.services.maintenance.periodic import run_maintenance
from provisioning.services.maintenance.waves.planning import start_for_end_of_support
from provisioning.services.moves import remains
from provisioning.services.notifications import alert_mails, notice_mails
from provisioning.services.operator import draining, lost_regions
from provisioning.services.operator.sanctions import cases
from provisioning.services.releases import release_checks
from provisioning.services.self_tests import runs as self_tests
from provisioning.services.stores import (
    backup_damage,
    cluster_keys,
    store_cleanup,
    store_keys,
    store_sites,
    store_upkeep,
)
from provisioning.sql import is_unavailable
from provisioning.workflows import task_mails
from tenants import idempotency, mail
from tenants import services as tenancy
from tenants.db_time import database_now
from tenants.services import retention, revocations
from tenants.services.webhooks import delivery as webhooks
from tenants.tokens.keys import has_new_signing_key

logger = logging.getLogger(__name__)

TICK_SECONDS = 1.0
MAIL_EVERY_SECONDS = 5.0
WEBHOOKS_EVERY_SECONDS = 2.0
MOVES_EVERY_SECONDS = 5.0
REVOCATIONS_EVERY_SECONDS = 3.0
EXPIRIES_EVERY_SECONDS = 20.0
TOKEN_KEYS_EVERY_SECONDS = 2.0
KEYS_EVERY_SECONDS = 10.0
REGION_RECORD_EVERY_SECONDS = 10.0
CLEANUP_EVERY_SECONDS = 10.0
STORE_CLEANUP_EVERY_SECONDS = 10.0
STORES_EVERY_SECONDS = 10.0
STORE_WORK_EVERY_SECONDS = 5.0
SCHEDULES_EVERY_SECONDS = 30.0
RESTARTS_EVERY_SECONDS = 20.0
GROWTH_EVERY_SECONDS = 20.0
SUSPENSIONS_EVERY_SECONDS = 10.0
MAINTENANCE_EVERY_SECONDS = 10.0
SELF_TESTS_EVERY_SECONDS = 10.0
SUPPORT_EVERY_SECONDS = 300.0
INVENTORY_EVERY_SECONDS = 60.0
BACKUP_CHECKS_EVERY_SECONDS = 60.0
# This lists whole objects, while the inventory lists only metadata.
VOLUMES_EVERY_SECONDS = 300.0
ALERTS_EVERY_SECONDS = 30.0
TASK_MAILS_EVERY_SECONDS = 10.0
INVOICES_EVERY_SECONDS = 60.0
EXCHANGE_RATES_EVERY_SECONDS = 900.0
RECEIVABLES_EVERY_SECONDS = 30.0
PAYMENTS_EVERY_SECONDS = 2.0
DEBTS_EVERY_SECONDS = 10.0
CASES_EVERY_SECONDS = 30.0
UNCOVERED_EVERY_SECONDS = 900.0
STORE_USAGE_EVERY_SECONDS = 30.0
ROLLUP_EVERY_SECONDS = 300.0
LOGS_EVERY_SECONDS = 2.0
STATUS_EVERY_SECONDS = 10.0
STATUS_COPY_EVERY_SECONDS = 60.0
REVENUE_EVERY_SECONDS = 300.0
RETENTION_EVERY_SECONDS = 300.0
IDEMPOTENCY_EVERY_SECONDS = 3600.0

# All tasks fail in an outage, and one line for each tick is enough.
_has_logged_outage = threading.Event()


class Command(BaseCommand):
    """Run until stopped."""

    help = "Run periodic tasks: poll for due clusters and mail, and keep the regions' token keys current."

    def handle(self, *args: Any, **options: Any) -> None:
        """Tick until SIGTERM or SIGINT. A failed task is logged, and retried at its next interval."""
        stop = threading.Event()
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, lambda *_: stop.set())
        poller = DuePoller()
        tasks: list[tuple[float, Callable[[], object]]] = [
            # This runs first, because a stale database must not change anything.
            (REGION_RECORD_EVERY_SECONDS, sync_region_records),
            (TICK_SECONDS, lambda: poller.poll(now=time.monotonic())),
            (MAIL_EVERY_SECONDS, tenancy.send_overdue_mail),
            (MAIL_EVERY_SECONDS, BackgroundTask(notice_mails.queue_due_mails, is_due=notice_mails.has_due)),
            (MAIL_EVERY_SECONDS, BackgroundTask(mail.deliver_bulk, is_due=mail.has_due_bulk)),
            (REVOCATIONS_EVERY_SECONDS, BackgroundTask(engine_access.deliver_due, is_due=engine_access.has_due)),
            (EXPIRIES_EVERY_SECONDS, BackgroundTask(revocations.revoke_expired, is_due=_may_revoke_expired)),
            (KEYS_EVERY_SECONDS, publish_keys),
            (TOKEN_KEYS_EVERY_SECONDS, _publish_new_keys),
            (KEYS_EVERY_SECONDS, BackgroundTask(cluster_keys.check_due)),
            (keys.INTERVAL.total_seconds(), BackgroundTask(keys.keep_database_check)),
            (CLEANUP_EVERY_SECONDS, clean_up_regions),
            (MOVES_EVERY_SECONDS, BackgroundTask(lost_regions.recover_due, is_due=lost_regions.has_due)),
            (MOVES_EVERY_SECONDS, BackgroundTask(remains.clear_due, is_due=remains.has_due)),
            (MOVES_EVERY_SECONDS, BackgroundTask(remains.write_due_owners, is_due=remains.has_due_owners)),
            (SCHEDULES_EVERY_SECONDS, draining.plan_moves),
            (STORE_CLEANUP_EVERY_SECONDS, BackgroundTask(clean_up_store, is_due=store_cleanup.has_due)),
            (STORE_USAGE_EVERY_SECONDS, BackgroundTask(store_usage.measure_due_folders, is_due=backup_storage.has_due)),
            (BACKUP_CHECKS_EVERY_SECONDS, BackgroundTask(backup_damage.check_due, is_due=backup_damage.has_due)),
            (VOLUMES_EVERY_SECONDS, BackgroundTask(find_retained_volumes)),
            (STORES_EVERY_SECONDS, BackgroundTask(stores.StoreWatch())),
            (STORE_WORK_EVERY_SECONDS, BackgroundTask(store_keys.renew_due, is_due=store_keys.has_due)),
            (STORE_WORK_EVERY_SECONDS, BackgroundTask(store_upkeep.work_due, is_due=store_upkeep.has_due)),
            (TICK_SECONDS, BackgroundTask(store_sites.update_due, is_due=store_sites.has_due)),
            (ROLLUP_EVERY_SECONDS, BackgroundTask(rollup.roll_up_final_periods, is_due=_may_roll_up)),
            (RESTARTS_EVERY_SECONDS, automatic_restarts.restart_outdated),
            (GROWTH_EVERY_SECONDS, BackgroundTask(automatic_growth.grow_due, is_due=automatic_growth.has_due)),
            (SCHEDULES_EVERY_SECONDS, schedules.start_due_backups),
            (SCHEDULES_EVERY_SECONDS, schedules.start_due_drills),
            (ALERTS_EVERY_SECONDS, alert_mails.enqueue_unobserved),
            (ALERTS_EVERY_SECONDS, alert_mails.queue_due_mails),
            (TASK_MAILS_EVERY_SECONDS, BackgroundTask(task_mails.check_due, is_due=task_mails.has_due)),
            (
                SUSPENSIONS_EVERY_SECONDS,
                BackgroundTask(automatic_suspensions.run_due, is_due=automatic_suspensions.has_due),
            ),
            (MAINTENANCE_EVERY_SECONDS, BackgroundTask(run_maintenance)),
            (MAINTENANCE_EVERY_SECONDS, BackgroundTask(release_checks.verify_due, is_due=release_checks.has_due)),
            (SELF_TESTS_EVERY_SECONDS, BackgroundTask(self_tests.run_queued, is_due=self_tests.has_queued)),
            (INVENTORY_EVERY_SECONDS, BackgroundTask(self_tests.end_abandoned, is_due=self_tests.has_abandoned)),
            (SUPPORT_EVERY_SECONDS, start_for_end_of_support),
            (INVENTORY_EVERY_SECONDS, schedules.fail_timed_out_drills),
            (INVENTORY_EVERY_SECONDS, take_inventories),
            (INVOICES_EVERY_SECONDS, store_default_currency),
            (INVOICES_EVERY_SECONDS, BackgroundTask(_run_invoices, is_due=are_invoices_due)),
            (INVOICES_EVERY_SECONDS, BackgroundTask(_check_vat_ids, is_due=_are_vat_checks_due)),
            (EXCHANGE_RATES_EVERY_SECONDS, BackgroundTask(exchange_rates.fetch_due, is_due=exchange_rates.has_due)),
            (MAIL_EVERY_SECONDS, invoice_mails.queue_due_mails),
            (RECEIVABLES_EVERY_SECONDS, review_receivables),
            (PAYMENTS_EVERY_SECONDS, BackgroundTask(_collect_payments, is_due=are_payments_due)),
            # Apart from the next three, so that no slow server delays the end of a suspension.
            (DEBTS_EVERY_SECONDS, BackgroundTask(cases.review_debts, is_due=cases.is_needed)),
            (UNCOVERED_EVERY_SECONDS, BackgroundTask(cases.review_uncovered, is_due=cases.has_work)),
            (CASES_EVERY_SECONDS, BackgroundTask(cases.review_clusters, is_due=cases.has_work)),
            (CASES_EVERY_SECONDS, BackgroundTask(cases.advance_due, is_due=cases.has_work)),
            (survey.INTERVAL.total_seconds(), BackgroundTask(survey.keep_survey)),
            (survey.INTERVAL.total_seconds(), BackgroundTask(readings.read_due)),
            (survey.INTERVAL.total_seconds(), BackgroundTask(edges.keep_edge_states)),
            (LOGS_EVERY_SECONDS, BackgroundTask(readings.read_requested, is_due=readings.has_requests)),
            (STATUS_EVERY_SECONDS, BackgroundTask(recording.record_status, is_due=recording.is_due)),
            (STATUS_COPY_EVERY_SECONDS, BackgroundTask(static_copy.StatusCopier())),
            (REVENUE_EVERY_SECONDS, BackgroundTask(revenue.keep_revenue)),
            (CLEANUP_EVERY_SECONDS, BackgroundTask(closing.advance_due, is_due=closing.has_due)),
            (WEBHOOKS_EVERY_SECONDS, BackgroundTask(webhooks.deliver_due, is_due=webhooks.has_due)),
            (RETENTION_EVERY_SECONDS, webhooks.trim_logs),
            (RETENTION_EVERY_SECONDS, collection.delete_old_events),
            (RETENTION_EVERY_SECONDS, retention.delete_expired),
            (RETENTION_EVERY_SECONDS, BackgroundTask(old_records.delete_old_records, is_due=old_records.has_period)),
            (IDEMPOTENCY_EVERY_SECONDS, idempotency.delete_expired),
        ]
        due = [0.0] * len(tasks)
        while not stop.is_set():
            _has_logged_outage.clear()
            for index, (interval, task) in enumerate(tasks):
                if stop.is_set():  # the supervisor will not wait for all remaining tasks
                    break
                if time.monotonic() >= due[index]:
                    due[index] = time.monotonic() + interval
                    _run_task(task)
                    # Also after a failure: restarting this process would not fix a database or region outage.
                    pulse.write_heartbeat(settings.PULSE_FILE)
            stop.wait(TICK_SECONDS)


class BackgroundTask:
    """A periodic task that may take long. It runs in a thread with its own connection, one run at a time."""

    def __init__(self, task: Callable[[], object], *, is_due: Callable[[], bool] = lambda: True) -> None:
        self._task, self._is_due = task, is_due
        self._thread: threading.Thread | None = None

    def __call__(self) -> None:
        """Start a run, unless one is in progress or there is nothing to do."""
        if (self._thread is None or not self._thread.is_alive()) and self._is_due():
            # A daemon, because its work is claimed in the database and may be cut off at any point.
            self._thread = threading.Thread(target=self._run, name="background-task", daemon=True)
            self._thread.start()

    def _run(self) -> None:
        try:
            _run_task(self._task)
        finally:
            connection.close()


def _publish_new_keys() -> None:
    """After a withdrawal, engines refuse every new token until they have the new key."""
    if has_new_signing_key(seconds=KEYS_EVERY_SECONDS):
        publish_keys()


def are_invoices_due() -> bool:
    """Return whether the invoice run has work. A stale database may lack usage, and must close no period."""
    return invoices.has_due(now=database_now()) and not stale_database.is_stale()


def _run_invoices() -> None:
    invoices.run_invoices(now=database_now())


def _are_vat_checks_due() -> bool:
    return vat_checks.has_due(now=database_now())


def _check_vat_ids() -> None:
    vat_checks.check_due(now=database_now())


def _may_revoke_expired() -> bool:
    """A stale database may not know that a credential was extended."""
    return revocations.has_expired() and not stale_database.is_stale()


def _may_roll_up() -> bool:
    return rollup.has_due() and not stale_database.is_stale()


def review_receivables() -> None:
    """Take in new invoices, and warn of overdue ones. A stale database may lack their payments."""
    if not stale_database.is_stale():
        now = database_now()
        receivables.take_in_invoices(now=now)
        arrears.warn_of_arrears(now=now)


def are_payments_due() -> bool:
    """Return whether a card may need a charge or a refund. A stale database may lack a bank transfer."""
    return collection.has_due_payers() and not stale_database.is_stale()


def _collect_payments() -> None:
    collection.collect_due(now=database_now())


def _run_task(task: Callable[[], object]) -> None:
    close_old_connections()
    try:
        task()
    except Exception as error:  # error boundary: one failing task must not stop the process
        if not is_unavailable(error):
            logger.exception("periodic task failed")
        elif not _has_logged_outage.is_set():
            _has_logged_outage.set()
            # No traceback, because an outage may last for hours.
            logger.warning("periodic task failed, database unavailable: %s", " ".join(str(error).split()))
