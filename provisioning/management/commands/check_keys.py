"""Say what still needs an earlier key."""

from __future__ import annotations

from typing import Any

from django.core.management.base import BaseCommand, CommandError

from provisioning.models import Region
from provisioning.monitoring.keys import KeyState, report_keys
from provisioning.services.stores import store_keys


class Command(BaseCommand):
    """Must run as `flowplane_system`."""

    help = "List the nodes, backups and credentials that still need an earlier key. Fail if a needed key is missing."

    def handle(self, *args: Any, **options: Any) -> None:
        """Print the report."""
        # The clock process may be down, or may still have the earlier settings.
        for slug in Region.objects.values_list("slug", flat=True):
            store_keys.note_key(slug)
        reports = report_keys()
        for report in reports:
            self.stdout.write(f"{report.kind} {report.fingerprint}: {report.state}")
            for need in report.needs:
                self.stdout.write(f"  {need}")
        if any(report.state is KeyState.MISSING for report in reports):
            raise CommandError("A needed key is missing. Put it back after the current one, and restart Flowplane.")
