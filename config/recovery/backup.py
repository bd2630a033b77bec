"""Write a backup of this installation: database, secrets and manifest in one encrypted file."""

from __future__ import annotations

import contextlib
import subprocess
import uuid
from collections.abc import Iterator, Sequence
from datetime import datetime
from pathlib import Path

from django.conf import settings
from django.db import connection, transaction

from common import __version__
from config import archive
from config.archive import ArchiveManifest, InstallationBackupError
from config.checks.postgres_version import server_major
from config.recovery import installation
from config.recovery.postgres_tools import find_tools
from tenants import audit
from tenants.actor import SYSTEM

CHECKOUT = Path(__file__).resolve().parents[2]


def back_up(path: Path, recipients: Sequence[str]) -> tuple[ArchiveManifest, int]:
    """Write and verify a new backup file. Return its manifest and its size in bytes.

    The dump and the manifest's row counts come from the same snapshot. Other processes keep working.

    Raises:
        InstallationBackupError: the file exists, a tool, key or privilege is missing, or pg_dump failed.
        OSError: the file could not be written. No partial file remains.
    """
    keys = archive.parse_public_keys(recipients)
    installation.require_owner()
    secrets = _secrets()
    tools = find_tools(settings.POSTGRES_BIN, server_major=server_major())
    with _snapshot() as (name, taken_at):
        manifest = _manifest(taken_at, tuple(secrets))
        with tools.stream_dump(connection.settings_dict, name) as dump:
            size = archive.write(path, manifest, secrets, dump, recipients=keys, check=tools.check)
    return manifest, size


def record_backup(manifest: ArchiveManifest, size_bytes: int) -> None:
    """Record the backup in the audit trail, from which `/metrics` reports the age of the newest one."""
    audit.record_about(
        SYSTEM,
        action="installation.backed_up",
        target_kind="backup",
        target_id=manifest.archive_id,
        changes={"created_at": (None, manifest.created_at), "size_bytes": (None, size_bytes)},
    )


def _secrets() -> dict[str, bytes]:
    secrets = installation.current_secrets()
    for name, path in installation.authority_files().items():
        if name not in secrets:
            raise InstallationBackupError(
                f"{path} is missing. A backup without it could not restore this installation."
            )
    return secrets


@contextlib.contextmanager
def _snapshot() -> Iterator[tuple[str, datetime]]:
    """Export a snapshot for pg_dump. Yield its name and the database time."""
    with transaction.atomic(), connection.cursor() as cursor:
        cursor.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ READ ONLY")
        # The server may terminate idle transactions, and this one is idle while pg_dump runs.
        cursor.execute("SET LOCAL idle_in_transaction_session_timeout = 0")
        cursor.execute("SELECT pg_export_snapshot(), statement_timestamp()")
        name, taken_at = cursor.fetchone()
        yield name, taken_at


def _manifest(taken_at: datetime, secrets: tuple[str, ...]) -> ArchiveManifest:
    return ArchiveManifest(
        archive_id=str(uuid.uuid4()),
        installation=settings.PUBLIC_URL,
        created_at=taken_at,
        version=__version__,
        commit=read_commit(CHECKOUT),
        postgres_major=server_major(),
        migrations=installation.applied_migrations(),
        rows=installation.rows_by_table(),
        secrets=secrets,
    )


def read_commit(folder: Path) -> str:
    """Return the folder's commit, or "" if it is not the top of a checkout or git is missing or fails."""
    with contextlib.suppress(OSError):
        # Left to search, git would find any repository that contains an installed wheel.
        argv = ["git", f"--git-dir={folder / '.git'}", "rev-parse", "--verify", "HEAD"]
        return subprocess.run(argv, capture_output=True, text=True, check=False).stdout.strip()
    return ""
