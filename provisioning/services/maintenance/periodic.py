"""The periodic task. Each step is a transaction that compares rows, so it may be repeated or cut off anywhere."""

from __future__ import annotations

from datetime import datetime

from provisioning.services import stale_database
from provisioning.services.maintenance import due, mails
from tenants.db_time import database_now


def run_maintenance(now: datetime | None = None) -> None:
    """Record results, queue mails and start what is due, unless the database is stale."""
    if stale_database.is_stale():
        return
    now = now or database_now()
    due.record_results(now)
    mails.queue_due_mails(now)
    due.start_due(now)
