"""The periodic jobs that queue and send mails and webhooks."""

from __future__ import annotations

from datetime import timedelta

from billing.services.invoicing import invoice_mails
from provisioning.clock.declaration import PeriodicJob
from provisioning.services.notifications import alert_mails, notice_mails
from provisioning.workflows import task_mails
from tenants import mail
from tenants import services as tenancy
from tenants.services.webhooks import delivery as webhooks

JOBS = (
    PeriodicJob(
        name="overdue_mails",
        purpose="Sends the mails that no worker has sent.",
        run=tenancy.send_overdue_mail,
        query_due=mail.query_overdue,
        interval=timedelta(seconds=5),
        time_limit=timedelta(minutes=5),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="bulk_mails",
        purpose="Sends the mails that go to many people at once.",
        run=mail.deliver_bulk,
        query_due=mail.query_due_bulk,
        max_wait=timedelta(hours=24),
        interval=timedelta(seconds=5),
        time_limit=timedelta(minutes=5),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="notice_mails",
        purpose="Queues the mails about service notices.",
        run=notice_mails.queue_due_mails,
        query_due=notice_mails.query_due,
        interval=timedelta(seconds=5),
        time_limit=timedelta(minutes=10),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="invoice_mails",
        purpose="Queues the mails about final invoices and credit notes.",
        run=invoice_mails.queue_due_mails,
        query_due=invoice_mails.query_due,
        max_wait=timedelta(hours=6),
        interval=timedelta(seconds=5),
        time_limit=timedelta(minutes=5),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="alert_observations",
        purpose="Has idle clusters observed whose alerts somebody gets by mail.",
        run=alert_mails.enqueue_unobserved,
        interval=timedelta(seconds=30),
        time_limit=timedelta(minutes=2),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="alert_mails",
        purpose="Queues the mails about clusters that need attention.",
        run=alert_mails.queue_due_mails,
        query_due=alert_mails.query_due,
        interval=timedelta(seconds=30),
        time_limit=timedelta(minutes=2),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="task_mails",
        purpose="Reads the counters of user tasks, and queues the mails about new ones.",
        run=task_mails.check_due,
        query_due=task_mails.query_due,
        interval=timedelta(seconds=10),
        time_limit=timedelta(minutes=2),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="webhooks",
        purpose="Sends the messages of organizations’ webhooks.",
        run=webhooks.deliver_due,
        query_due=webhooks.query_due,
        interval=timedelta(seconds=2),
        time_limit=timedelta(minutes=2),
        may_run_on_stale_database=True,
    ),
)
