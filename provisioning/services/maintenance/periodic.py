"""The periodic job. Each step is a transaction that compares rows, so it may be repeated or cut off anywhere."""

from __future__ import annotations

from datetime import datetime

from django.db import transaction

from provisioning.services.maintenance import due, mails
from provisioning.services.maintenance.waves import progress, rehearsal
from tenants.db_time import database_now


def run_maintenance(now: datetime | None = None) -> None:
    """Record results, review the fleet upgrade, queue mails and start what is due."""
    now = now or database_now()
    rehearsal.fail_crashed_copies()
    # One transaction, so that no clock process sees a failed upgrade's free place without the stop.
    with transaction.atomic():
        due.record_results(now)
        progress.advance(now)
    mails.queue_due_mails(now)
    due.start_due(now)
    rehearsal.start_rehearsals()
