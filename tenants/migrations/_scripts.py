"""Runs the SQL files that `make migrations` writes beside a migration. Migrations use this, so it must not change."""

from __future__ import annotations

from pathlib import Path

from django.db import migrations


def run_scripts(migration_file: str) -> migrations.RunSQL:
    """Return an operation that runs the migration's `.sql` file, and its `.reverse.sql` file on the way back."""
    path = Path(migration_file)
    forward = path.with_suffix(".sql").read_text(encoding="utf-8")
    reverse = path.with_suffix(".reverse.sql").read_text(encoding="utf-8")
    return migrations.RunSQL([forward], [reverse])
