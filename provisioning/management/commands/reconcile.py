"""Reconcile one cluster manually, or preview its next action."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django.core.management.base import BaseCommand, CommandError, CommandParser

from provisioning import reconciler, workqueue
from provisioning.errors import Unmanaged
from provisioning.forecast import list_steps


class Command(BaseCommand):
    """For operators with a shell."""

    help = "Reconcile one cluster now, in this process."

    def add_arguments(self, parser: CommandParser) -> None:
        """Accept the cluster's id and `--dry-run`."""
        parser.add_argument("cluster_id", type=UUID)
        parser.add_argument("--dry-run", action="store_true", help="preview the next steps and change nothing")

    def handle(self, *args: Any, cluster_id: UUID, dry_run: bool, **options: Any) -> None:
        """Print what was or would be done."""
        if not dry_run:
            workqueue.enqueue(cluster_id, is_manual=True)
            self.stdout.write(f"{reconciler.reconcile(cluster_id)} actions started")
            return
        try:
            inputs, observed, action = reconciler.preview_action(cluster_id)
        except Unmanaged as error:
            raise CommandError(error.message) from error
        self.stdout.write(f"desired:  {inputs.desired}\nobserved: {observed}\nnext:     {action or 'none'}")
        self.stdout.write("steps:    " + (" -> ".join(list_steps(inputs.desired, observed)) or "none"))
