"""Run the invoice run once. It is a command of provisioning, which knows whether the database is stale."""

from __future__ import annotations

from typing import Any

from django.core.management.base import BaseCommand, CommandError

from billing.services.invoicing import exchange_rates, invoices, vat_checks
from provisioning.services import stale_database
from tenants.db_time import database_now


class Command(BaseCommand):
    """For operators with a shell. The clock process does the same by itself."""

    help = "Draft the invoices of months that have ended, and finalize those whose review has ended."

    def handle(self, *args: Any, **options: Any) -> None:
        """Print what this run did. Other runs may be in progress."""
        if stale_database.is_stale():
            raise CommandError("The database is stale. Acknowledge that on the operator site first.")
        drafted = invoices.draft_due_invoices(now=database_now())
        exchange_rates.fetch_due()
        vat_checks.check_due(now=database_now())
        # The time is read again. Without a review, this run then also takes the drafts of one that started after it.
        finalized = invoices.finalize_invoices(now=database_now())
        self.stdout.write(f"{drafted} drafted, {finalized} finalized")
