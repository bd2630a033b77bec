"""Restore an installation's backup into a new database, which then replaces the current one.

Every step that can fail runs in the new database: loading, counting rows, migrating and `after_restore`. One final
transaction renames both databases. If the restore is killed, processes find either the old database or the new one,
never a mix.
"""

from __future__ import annotations

import contextlib
import logging
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from django.conf import settings
from django.core.management import call_command
from django.db import connection, transaction
from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.migrations.loader import MigrationLoader

from common.key_lists import split_keys
from config import archive
from config.archive import ArchiveManifest, InstallationBackupError
from config.recovery import installation
from config.recovery.database_server import DatabaseServer, database_server
from config.recovery.postgres_tools import find_tools
from provisioning.services import stale_database
from tenants import audit
from tenants.actor import SYSTEM

logger = logging.getLogger(__name__)


@dataclass(frozen=True)
class RestoreResult:
    """The result of a restore.

    Attributes:
        replaced: the name under which the previous database is kept, or "" if it was missing or empty.
        notes: messages about secrets in the backup that differ from the configured ones.
    """

    manifest: ArchiveManifest
    seconds: float
    replaced: str = ""
    notes: tuple[str, ...] = ()


def after_restore(connection: BaseDatabaseWrapper, manifest: ArchiveManifest) -> None:
    """Prepare a restored database before any Flowplane process sees it. Add further such steps here.

    Called once per restore, as the owner, in a transaction on Django's default connection. That connection points at
    the restored database, which is migrated but not yet renamed. Raise `InstallationBackupError` to abort the restore.
    Change nothing outside this database: a restore test also calls this function.
    """
    with connection.cursor() as cursor:
        cursor.execute("SELECT extract(epoch FROM statement_timestamp() - %s)::bigint", [manifest.created_at])
        (age_seconds,) = cursor.fetchone()
    audit.record_about(
        SYSTEM,
        action="installation.restored",
        target_kind="backup",
        target_id=manifest.archive_id,
        changes={"created_at": (None, manifest.created_at), "age_seconds": (None, age_seconds)},
    )
    # Do not rely on a region to detect this: all regions may be unreachable.
    stale_database.mark_stale()


def restore(path: Path, identity: Path, *, force: bool = False) -> RestoreResult:
    """Replace the configured database with a backup. The previous database is kept under another name.

    Args:
        force: terminate the connections of running processes. They reconnect to the restored database.

    Raises:
        InstallationBackupError: the backup file, the settings, the server or running processes prevent the restore.
            Nothing was changed.
        OSError: if it concerns a CA file, the database has already been replaced. Run the restore again.
    """
    started = time.monotonic()
    with database_server() as server:
        is_replacing = _has_data(server)
        if not force:
            server.require_no_connections()
        with _restore_into_new_database(server, path, identity, is_replacing=is_replacing) as (manifest, secrets):
            replaced = server.swap(terminate_connections=force, keep=is_replacing)
    # Only after the swap: until then the restore can be refused, and must leave nothing behind.
    notes = _install_secrets(secrets)
    return RestoreResult(manifest, time.monotonic() - started, replaced, notes)


def rehearse(path: Path, identity: Path) -> RestoreResult:
    """Test a restore: run every step except the swap, then drop the new database. Processes can keep running.

    The test is recorded in the current database's audit trail. Raises the same errors as `restore`.
    """
    started = time.monotonic()
    with database_server() as server:
        has_data = _has_data(server)
        with _restore_into_new_database(server, path, identity, is_replacing=has_data) as (manifest, _secrets):
            seconds = time.monotonic() - started
    if has_data:
        audit.record_about(
            SYSTEM,
            action="installation.restore_rehearsed",
            target_kind="backup",
            target_id=manifest.archive_id,
            changes={"created_at": (None, manifest.created_at), "seconds": (None, round(seconds))},
        )
    logger.info("restore test passed", extra={"seconds": round(seconds, 1)})
    return RestoreResult(manifest, seconds)


def _has_data(server: DatabaseServer) -> bool:
    """Return whether the current database has users or organizations. Leaves no connection open."""
    if not server.has_current_database():
        return False
    with _use_database(server.current_name), connection.cursor() as cursor:
        cursor.execute("SELECT to_regclass('public.tenants_user') IS NOT NULL")
        if cursor.fetchone() == (False,):
            return False
        cursor.execute("SELECT EXISTS (SELECT FROM tenants_user) OR EXISTS (SELECT FROM tenants_organization)")
        return bool(cursor.fetchone()[0])


@contextlib.contextmanager
def _restore_into_new_database(
    server: DatabaseServer, path: Path, identity: Path, *, is_replacing: bool
) -> Iterator[tuple[ArchiveManifest, Mapping[str, bytes]]]:
    """Restore the backup into the database `server.new_name`. Drop it afterwards unless it was swapped in."""
    tools = find_tools(settings.POSTGRES_BIN, server_major=server.major)
    with contextlib.ExitStack() as stack:
        with archive.open_archive(path, archive.read_private_keys(identity)) as source:
            manifest, secrets = source.manifest, source.secrets
            _require_compatible(manifest, server)
            _require_same_keys(manifest, secrets, is_replacing=is_replacing)
            stack.enter_context(server.new_database())
            tools.restore_dump({**connection.settings_dict, "NAME": server.new_name}, source.dump())
        # The backup file is fully verified only at this point.
        with _use_database(server.new_name):
            _finish(manifest)
        yield manifest, secrets


@contextlib.contextmanager
def _use_database(database: str) -> Iterator[None]:
    """Point Django's connection at another database within the block. The connection is closed before and after."""
    connection.close()
    current = connection.settings_dict["NAME"]
    connection.settings_dict["NAME"] = database
    try:
        yield
    finally:
        connection.close()
        connection.settings_dict["NAME"] = current


def _finish(manifest: ArchiveManifest) -> None:
    """Verify the row counts and migrate the schema to this version."""
    rows = installation.rows_by_table()
    if rows != dict(manifest.rows):
        differing = sorted(table for table in {*rows, *manifest.rows} if rows.get(table) != manifest.rows.get(table))
        raise InstallationBackupError(
            f"The row counts of the restored tables {', '.join(differing)} differ from the backup's manifest."
        )
    call_command("migrate", interactive=False, verbosity=0)
    with transaction.atomic():
        after_restore(connection, manifest)
    # A dump contains no statistics, and the first queries after an outage should not be the slowest.
    with connection.cursor() as cursor:
        cursor.execute("ANALYZE " + ", ".join(f'public."{table}"' for table in installation.tables()))


# --- Compatibility checks --------------------------------------------------------------------------------------------


def _require_compatible(manifest: ArchiveManifest, server: DatabaseServer) -> None:
    """Reject a backup from a newer schema or a newer PostgreSQL version."""
    loader = MigrationLoader(None)
    known = {f"{app}.{name}" for app, name in loader.disk_migrations}
    known |= {f"{app}.{name}" for squashed in loader.disk_migrations.values() for app, name in squashed.replaces}
    if unknown := sorted(set(manifest.migrations) - known):
        raise InstallationBackupError(
            f"The backup is from a newer Flowplane ({manifest.version}, commit {manifest.commit or 'unknown'}): this "
            f"one does not know {', '.join(unknown)}. Restore it with that version or a later one."
        )
    if manifest.postgres_major > server.major:
        raise InstallationBackupError(
            f"The backup is from PostgreSQL {manifest.postgres_major}, but this server runs {server.major}. Use a "
            "server that is at least as new."
        )


def _require_same_keys(manifest: ArchiveManifest, secrets: Mapping[str, bytes], *, is_replacing: bool) -> None:
    """Require the keys for the backup's encrypted and hashed values, without which the database is unusable."""
    current = installation.current_secrets()
    missing = []
    if not installation.master_keys_of(secrets) <= installation.master_keys_of(current):
        missing.append("MASTER_KEYS")
    if _lacks_key("credential_pepper", secrets, current):
        missing.append("CREDENTIAL_PEPPER")
    if not missing:
        return
    remedy = (
        "extract its secrets with `flowplane archive secrets --from FILE --identity FILE --to FOLDER`, point "
        + " and ".join(f"FLOWPLANE_{name}_FILE" for name in missing)
        + " at them, and retry"
    )
    if is_replacing:
        raise InstallationBackupError(
            f"The backup is from another installation ({manifest.installation}), or from before a key change: the "
            f"settings do not contain its {' and '.join(missing)}, and the current database has data. If it is the "
            f"right backup, {remedy} (old keys can be listed after the current ones)."
        )
    raise InstallationBackupError(f"The settings do not contain the backup's {' and '.join(missing)} yet: {remedy}.")


def _lacks_key(name: str, secrets: Mapping[str, bytes], current: Mapping[str, bytes]) -> bool:
    return not set(split_keys(secrets[name].decode())) <= set(split_keys(current[name].decode()))


def _install_secrets(secrets: Mapping[str, bytes]) -> tuple[str, ...]:
    """Write missing CA files. Return a message for each configured secret that differs from the backup."""
    notes = []
    if _lacks_key("secret_key", secrets, installation.current_secrets()):
        notes.append("The configured SECRET_KEY differs from the backup's, so all users must sign in again.")
    if not _install_authority(secrets):
        notes.append(
            f"{settings.CA_CERT_FILE} contains a different CA than the backup, and was kept. Existing clients and "
            "engines trust the backup's CA, which `flowplane archive secrets` extracts."
        )
    return tuple(notes)


def _install_authority(secrets: Mapping[str, bytes]) -> bool:
    """Write the missing CA files. Return False and write nothing if an existing file belongs to another CA."""
    files = installation.authority_files()
    current = {name: path.read_bytes() for name, path in files.items() if path.exists()}
    if any(current[name] != secrets[name] for name in current):
        return False
    for name in files.keys() - current.keys():
        mode = 0o644 if name == installation.AUTHORITY_CERTIFICATE else 0o600
        archive.write_file(files[name], secrets[name], mode=mode)
    return True
