"""Back up Flowplane's own database and secrets. Engine data is backed up separately."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from django.core.management.base import BaseCommand, CommandParser

from config.management.errors import as_command_error
from config.recovery.backup import back_up, record_backup


class Command(BaseCommand):
    """Meant to run on a schedule, as `flowplane_owner`. It does not disturb running processes."""

    help = "Write one encrypted file from which this installation's database and secrets can be restored."

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--to", type=Path, required=True, metavar="FILE", help="a new file")
        parser.add_argument(
            "--recipient",
            action="append",
            required=True,
            metavar="age1...",
            help="a public key to encrypt the backup for; can be repeated",
        )

    def handle(self, *args: Any, to: Path, recipient: list[str], **options: Any) -> None:
        """Write and verify the backup, record it in the audit trail, and print a summary."""
        with as_command_error("The backup failed, and no partial file remains."):
            manifest, size_bytes = back_up(to.absolute(), recipient)
        with as_command_error(f"{to} is complete, but is missing from the audit trail and so from /metrics."):
            record_backup(manifest, size_bytes)
        self.stdout.write(f"{to}: {manifest}; {size_bytes / 1e6:.1f} MB, read back and verified.")
