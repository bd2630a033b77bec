"""Say which steps of the release's upgrade checklist concern this installation."""

from __future__ import annotations

from typing import Any

from django.core.management.base import BaseCommand

from common import __version__
from provisioning.monitoring.upgrade_steps import UPGRADE_STEPS


class Command(BaseCommand):
    """Must run as `flowplane_system`, on a database that this release has migrated. It changes nothing."""

    help = "List what the upgrade checklist of this release concerns in this installation."

    def handle(self, *args: Any, **options: Any) -> None:
        """Print each step with its findings."""
        for step in UPGRADE_STEPS:
            concerned = step.find_concerned()
            self.stdout.write(f"{step.title}: {step.advice if concerned else 'none found.'}")
            for line in concerned:
                self.stdout.write(f"  {line}")
        self.stdout.write(f"This command checks no other step. The checklist is in docs/releases/{__version__}.md.")
