"""Stop every engine on this machine. Data and desired state are kept."""

from __future__ import annotations

from typing import Any

from django.conf import settings
from django.core.management.base import BaseCommand

from provisioning.backends.local.stop_all import stop_all


class Command(BaseCommand):
    """Needs no database, so that it works when everything else is down."""

    help = "Stop every local engine. Stop the worker, clock and watch processes first, or the engines will restart."
    requires_system_checks: list[str] = []

    def handle(self, *args: Any, **options: Any) -> None:
        """Stop the engines, one region at a time."""
        for region_home in sorted(settings.HOME_DIR.glob("*")):
            stop_all(region_home)
