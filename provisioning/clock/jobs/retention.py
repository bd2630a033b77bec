"""The periodic jobs that delete old rows. docs/admin/retention.md lists the periods."""

from __future__ import annotations

from datetime import timedelta

from billing.services.collecting import collection
from provisioning.clock.declaration import PeriodicJob
from provisioning.services import old_records
from tenants import idempotency
from tenants.services import retention
from tenants.services.webhooks import delivery as webhooks

JOBS = (
    PeriodicJob(
        name="expired_rows",
        purpose="Deletes expired sessions, invitations, mails and the like.",
        run=retention.delete_expired,
        interval=timedelta(minutes=5),
        time_limit=timedelta(minutes=10),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="webhook_logs",
        purpose="Deletes all but each webhook’s newest deliveries.",
        run=webhooks.trim_logs,
        interval=timedelta(minutes=5),
        time_limit=timedelta(minutes=10),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="payment_events",
        purpose="Deletes the ids of the payment provider’s old events.",
        run=collection.delete_old_events,
        interval=timedelta(minutes=5),
        time_limit=timedelta(minutes=10),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="idempotency_keys",
        purpose="Deletes expired idempotency keys.",
        run=idempotency.delete_expired,
        interval=timedelta(hours=1),
        time_limit=timedelta(minutes=10),
        may_run_on_stale_database=True,
    ),
    # The review of a restored database needs its history.
    PeriodicJob(
        name="old_records",
        purpose="Deletes history after the periods that an operator has chosen.",
        run=old_records.delete_old_records,
        has_work=old_records.has_period,
        interval=timedelta(minutes=5),
        time_limit=timedelta(minutes=30),
    ),
)
