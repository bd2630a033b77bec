"""The periodic jobs of billing. A stale database may lack usage, payments and holds, so few of them run on it."""

from __future__ import annotations

from datetime import timedelta

from django.db.models.functions import Now

from billing.services import budget_evaluation
from billing.services.accounts import store_default_currency
from billing.services.collecting import arrears, collection, receivables
from billing.services.invoicing import exchange_rates, invoices, vat_checks
from billing.services.usage import rollup
from provisioning.clock.declaration import PeriodicJob
from provisioning.services.cluster import automatic_suspensions
from provisioning.services.operator.sanctions import cases
from tenants.db_time import database_now

JOBS = (
    PeriodicJob(
        name="default_currency",
        purpose="Stores the default currency for organizations that have none.",
        run=store_default_currency,
        interval=timedelta(minutes=1),
        time_limit=timedelta(minutes=5),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="invoices",
        purpose="Drafts the invoices of ended months, and finalizes them after their review.",
        run=lambda: invoices.run_invoices(now=database_now()),
        has_work=lambda: invoices.has_due(now=database_now()),
        query_due=lambda: invoices.list_due(now=database_now()),
        interval=timedelta(minutes=1),
        time_limit=timedelta(minutes=30),
    ),
    PeriodicJob(
        name="vat_checks",
        purpose="Confirms VAT IDs with VIES.",
        run=lambda: vat_checks.check_due(now=database_now()),
        query_due=lambda: vat_checks.query_due(now=Now()),
        max_wait=timedelta(hours=6),
        interval=timedelta(minutes=1),
        time_limit=timedelta(minutes=5),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="exchange_rates",
        purpose="Fetches the exchange rates that draft invoices lack.",
        run=exchange_rates.fetch_due,
        query_due=exchange_rates.list_due,
        max_wait=timedelta(hours=6),
        interval=timedelta(minutes=15),
        time_limit=timedelta(minutes=5),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="receivables",
        purpose="Books new invoices and credit notes as receivables.",
        run=lambda: receivables.take_in_invoices(now=database_now()),
        query_due=receivables.query_new,
        max_wait=timedelta(hours=6),
        interval=timedelta(seconds=30),
        time_limit=timedelta(minutes=10),
    ),
    PeriodicJob(
        name="overdue_invoices",
        purpose="Warns organizations of their overdue invoices.",
        run=lambda: arrears.warn_of_arrears(now=database_now()),
        query_due=lambda: arrears.query_due(Now()),
        interval=timedelta(seconds=30),
        time_limit=timedelta(minutes=10),
    ),
    PeriodicJob(
        name="payments",
        purpose="Charges cards and refunds, through the payment provider.",
        run=lambda: collection.collect_due(now=database_now()),
        query_due=lambda: collection.query_due(Now()),
        max_wait=timedelta(hours=6),
        interval=timedelta(seconds=2),
        time_limit=timedelta(minutes=10),
    ),
    PeriodicJob(
        name="budgets",
        purpose="Compares budgets with what is spent and forecast.",
        run=lambda: automatic_suspensions.evaluate_due_budgets(now=database_now()),
        query_due=lambda: budget_evaluation.query_due(Now()),
        interval=timedelta(seconds=10),
        time_limit=timedelta(minutes=10),
    ),
    PeriodicJob(
        name="usage_rollup",
        purpose="Replaces the usage of final months with its sums by day.",
        run=rollup.roll_up_final_periods,
        query_due=rollup.query_due,
        max_wait=timedelta(hours=6),
        interval=timedelta(minutes=5),
        time_limit=timedelta(minutes=30),
    ),
    # Apart from the next three, so that no slow server delays the end of a suspension.
    PeriodicJob(
        name="debts",
        purpose="Opens a case for each new debtor, and ends those of organizations that have paid.",
        run=cases.review_debts,
        has_work=cases.is_needed,
        interval=timedelta(seconds=10),
        time_limit=timedelta(minutes=10),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="uncovered_usage",
        purpose="Opens a case for each organization that uses more than it may without a card.",
        run=cases.review_uncovered,
        has_work=cases.is_needed,
        interval=timedelta(minutes=15),
        time_limit=timedelta(minutes=30),
    ),
    PeriodicJob(
        name="unused_clusters",
        purpose="Opens a case for each unused cluster on the free plan.",
        run=cases.review_clusters,
        has_work=cases.is_needed,
        interval=timedelta(seconds=30),
        time_limit=timedelta(minutes=5),
    ),
    PeriodicJob(
        name="cases",
        purpose="Takes the next step in each case of debt or of an unused cluster.",
        run=cases.advance_due,
        query_due=cases.query_due,
        interval=timedelta(seconds=30),
        time_limit=timedelta(minutes=10),
    ),
)
