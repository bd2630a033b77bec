"""Restore Flowplane itself from a file written by `installation_backup`, or test that restore."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from django.core.management.base import BaseCommand, CommandParser

from config.management.errors import as_command_error
from config.recovery.restore import RestoreResult, rehearse, restore

# Explains the effect of `provisioning.services.stale_database.mark_stale` to the operator.
STALE_DATABASE_NOTICE = (
    "The database is marked as stale. Until an operator acknowledges this, nothing is deleted in any region. "
    "Clusters that differ from their desired state stay paused until each is reviewed. See “Installations” at "
    "/operator/."
)


class Command(BaseCommand):
    """Operators run this as `flowplane_owner`, with Flowplane's processes stopped."""

    help = "Replace this installation's database with a backup."

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--from", dest="source", type=Path, required=True, metavar="FILE", help="the backup")
        parser.add_argument(
            "--identity", type=Path, required=True, metavar="FILE", help="the private key that decrypts it"
        )
        mode = parser.add_mutually_exclusive_group()
        mode.add_argument("--force", action="store_true", help="terminate the connections of running processes")
        mode.add_argument(
            "--rehearse",
            action="store_true",
            help="test the restore without replacing the database; processes can keep running",
        )

    def handle(self, *args: Any, source: Path, identity: Path, force: bool, **options: Any) -> None:
        """Run the restore, and print the result and the next steps."""
        consequence = (
            "The restore stopped early. The database is intact. Its audit trail shows whether it is the restored one."
        )
        with as_command_error(consequence):
            result = rehearse(source, identity) if options["rehearse"] else restore(source, identity, force=force)
        self.stdout.write("\n".join(_format_result(result, rehearsed=options["rehearse"])))


def _format_result(result: RestoreResult, *, rehearsed: bool) -> list[str]:
    summary = "Restore test passed and cleaned up" if rehearsed else "Restored"
    lines = [f"{summary} in {result.seconds:.1f} s: {result.manifest}."]
    if result.replaced:
        lines.append(
            f"The previous database is kept as {result.replaced}. When you no longer need it: DROP DATABASE "
            f"{result.replaced}"
        )
    if not rehearsed:
        lines.append(STALE_DATABASE_NOTICE)
    return [*lines, *result.notes]
