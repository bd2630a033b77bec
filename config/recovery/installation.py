"""The state that an installation's backup must contain: the secrets in its settings, and its database rows."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from django.conf import settings
from django.db import connection
from psycopg import sql

from config.archive import InstallationBackupError

# This role owns all tables, so row-level security hides nothing from it.
OWNER = "flowplane_owner"
AUTHORITY_CERTIFICATE, AUTHORITY_KEY = "ca.pem", "ca.key"
# Name in the backup -> setting. METRICS_TOKEN, BACKUP_S3_SECRET_KEY and the database and mail passwords are left out:
# each is shared with another system, and can be replaced on both sides without loss.
_SECRET_SETTINGS = {"secret_key": "SECRET_KEY", "credential_pepper": "CREDENTIAL_PEPPER", "master_keys": "MASTER_KEYS"}


def current_secrets() -> dict[str, bytes]:
    """Return the configured secrets by their names in a backup. Missing files are skipped."""
    texts = {name: getattr(settings, setting) for name, setting in _SECRET_SETTINGS.items()}
    texts["secret_key"] = [settings.SECRET_KEY, *settings.SECRET_KEY_FALLBACKS]
    values = {name: (text if isinstance(text, str) else ",".join(text)).encode() for name, text in texts.items()}
    files = {name: path.read_bytes() for name, path in authority_files().items() if path.exists()}
    return {**values, **files}


def authority_files() -> Mapping[str, Path]:
    """Return the configured paths of the CA certificate and key."""
    return {AUTHORITY_CERTIFICATE: settings.CA_CERT_FILE, AUTHORITY_KEY: settings.CA_KEY_FILE}


def master_keys_of(secrets: Mapping[str, bytes]) -> set[str]:
    """Return the keys that decrypt the database's encrypted values."""
    return {key.strip() for key in secrets["master_keys"].decode().split(",")}


def require_owner() -> None:
    """Require the owner role, because row-level security hides rows from other roles."""
    if connection.settings_dict["USER"] != OWNER:
        raise InstallationBackupError(
            f"Run this as {OWNER}: FLOWPLANE_DATABASE_URL names {connection.settings_dict['USER']}."
        )


def applied_migrations() -> tuple[str, ...]:
    """Return the applied migrations as sorted `app.name` strings. Two statements."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT to_regclass('public.django_migrations') IS NULL")
        if cursor.fetchone()[0]:
            raise InstallationBackupError("The database is empty: it was never migrated.")
        cursor.execute("SELECT app || '.' || name FROM django_migrations ORDER BY 1")
        return tuple(name for (name,) in cursor.fetchall())


def tables() -> list[str]:
    """Return all table names, including those of third-party apps. One statement."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT tablename FROM pg_tables WHERE schemaname = 'public' ORDER BY 1")
        return [name for (name,) in cursor.fetchall()]


def rows_by_table() -> dict[str, int]:
    """Return the row count of each table. One statement per table."""
    counts = {}
    with connection.cursor() as cursor:
        for table in tables():
            cursor.execute(sql.SQL("SELECT count(*) FROM public.{}").format(sql.Identifier(table)))
            counts[table] = cursor.fetchone()[0]
    return counts
