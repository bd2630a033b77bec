"""Celery entry points. A message only signals that work is due; it never says what to do."""

from __future__ import annotations

import logging
from uuid import UUID

from celery import shared_task
from celery.signals import celeryd_after_setup
from django.db import DatabaseError, InterfaceError

from provisioning import reconciler, workqueue
from provisioning.reconciler import periodic
from tenants.db_errors import is_unavailable

logger = logging.getLogger(__name__)


@shared_task(name=workqueue.RECONCILE, acks_late=False)
def reconcile(cluster_id: str) -> None:
    """Reconcile all due clusters in fair order. The id does not select one; see `workqueue.notify`."""
    workqueue.clear_pending()
    try:
        is_more_due = reconciler.process_due()
    except Exception as error:
        if not is_unavailable(error):
            raise
        # Failing the task would log a traceback for every message during the outage.
        logger.warning("database unavailable; the clock process will notify workers when it is back")
        return
    if is_more_due:
        workqueue.notify(UUID(cluster_id))


@celeryd_after_setup.connect
def check_for_stale_database(**_: object) -> None:
    """Compare the region records before the first reconciliation: a stale database must not cause any action."""
    try:
        periodic.sync_region_records()
    except DatabaseError, InterfaceError:
        # Reconciliations also fail until the database is back, and the clock process keeps repeating this check.
        logger.warning("database not available yet")
