"""Server-level steps of a restore: create a new database, check for connections, and swap the databases."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Any

import psycopg
from django.db import connection as django_connection
from psycopg import errors, sql
from psycopg.pq import TransactionStatus

from config.archive import InstallationBackupError
from config.checks.postgres_version import OLDEST_MAJOR
from config.connections.database import to_libpq

# Every server has this database, and no application uses it.
MAINTENANCE_DATABASE = "postgres"
# config/sql/roles.sql creates it on managed servers.
TEMPLATE_DATABASE = "flowplane_template"
# PostgreSQL's limit is 63 bytes, and the longest suffix takes 25.
MAX_NAME_LENGTH = 38
# A closed connection stays visible for a moment, longer on a busy server. PostgreSQL waits just as long when it renames
# a database.
DISCONNECT_SECONDS = 5.0

# The processes that use each role, so that an error can say what to stop.
PROCESSES = {
    "flowplane_app": "web",
    "flowplane_system": "worker, clock or watch",
    "flowplane_owner": "a command such as migrate",
}


@dataclass(frozen=True)
class DatabaseServer:
    """The owner role's connection to the maintenance database. It holds the restore lock.

    Attributes:
        current_name: the name of Flowplane's database.
        new_name: the name under which its replacement is prepared.
    """

    connection: psycopg.Connection[Any]
    current_name: str

    @property
    def new_name(self) -> str:
        return f"{self.current_name}_restoring"

    @property
    def major(self) -> int:
        """The server's major version."""
        return self.connection.info.server_version // 10000

    def has_current_database(self) -> bool:
        """Return whether there is a database to replace."""
        return bool(self._query("SELECT FROM pg_database WHERE datname = %s", self.current_name))

    def require_no_connections(self) -> None:
        """Raise an error that lists the connections to the current database, if any are still open after 5 s."""
        deadline = time.monotonic() + DISCONNECT_SECONDS
        while connections := self._describe_connections():
            if time.monotonic() < deadline:
                time.sleep(0.1)
                continue
            raise InstallationBackupError(
                f"Connected to {self.current_name}: {', '.join(connections)}. Stop these processes, or use --force to "
                "terminate their connections. They then continue with the restored database."
            )

    def _describe_connections(self) -> list[str]:
        """Describe the open connections: the role, the processes that use it, and the server's process ids."""
        rows = self._query(
            "SELECT usename, coalesce(nullif(application_name, ''), host(client_addr), 'local'),"
            " string_agg(pid::text, ' ' ORDER BY pid) FROM pg_stat_activity"
            " WHERE datname = %s AND usename IS NOT NULL GROUP BY 1, 2 ORDER BY 1, 2",
            self.current_name,
        )
        return [
            f"{role} ({PROCESSES.get(role, 'not a Flowplane process')}; {client}, pid {pids})"
            for role, client, pids in rows
        ]

    @contextlib.contextmanager
    def new_database(self) -> Iterator[None]:
        """Create an empty database that only the owner can connect to. Drop it afterwards unless it was swapped in.

        A database that a killed restore left under that name is dropped first.
        """
        self._drop(self.new_name)
        try:
            self._create_new_database()
            yield
        finally:
            with self._with_usable_connection() as server:
                server._drop(server.new_name)

    @contextlib.contextmanager
    def _with_usable_connection(self) -> Iterator[DatabaseServer]:
        """Yield this server, with a new connection if an interrupt closed the current one or left it mid-query."""
        if self.connection.info.transaction_status is TransactionStatus.IDLE:
            yield self
            return
        with _connect(django_connection.settings_dict) as fresh:
            yield replace(self, connection=fresh)

    def _create_new_database(self) -> None:
        """Create the database as config/sql/roles.sql does, but without granting access yet."""
        has_template = self._query("SELECT FROM pg_database WHERE datname = %s", TEMPLATE_DATABASE)
        template = TEMPLATE_DATABASE if has_template else "template0"
        try:
            self._execute("CREATE DATABASE {} TEMPLATE {} ENCODING 'UTF8'", self.new_name, template)
        except errors.ObjectInUse as error:
            raise InstallationBackupError(
                f"Close the connections to the database {template}, and try again."
            ) from error
        except errors.InsufficientPrivilege as error:
            raise InstallationBackupError(
                f"flowplane_owner may not create a database ({error.diag.message_primary}). Ask the administrator to "
                "run `flowplane database roles --apply URL` again."
            ) from error
        self._execute("REVOKE ALL ON DATABASE {} FROM PUBLIC", self.new_name)
        with psycopg.connect(**{**to_libpq(django_connection.settings_dict), "dbname": self.new_name}) as created:
            query = "SELECT pg_has_role(nspowner, 'USAGE') FROM pg_namespace WHERE nspname = 'public'"
            if created.execute(query).fetchone() == (False,):
                raise InstallationBackupError(
                    "On this server, flowplane_owner does not own the schema of a new database. Ask the administrator "
                    "to run `flowplane database roles --apply URL` again."
                )

    def swap(self, *, terminate_connections: bool, keep: bool) -> str:
        """Replace the current database with the new one, by renaming both in one transaction.

        Return the name under which the previous database is kept. With `keep=False`, drop it and return "".

        Raises:
            InstallationBackupError: a client is still connected. Nothing was changed.
        """
        previous = (
            f"{self.current_name}_replaced_{datetime.now(UTC):%Y%m%d%H%M%S}" if self.has_current_database() else ""
        )
        self._execute("GRANT CONNECT ON DATABASE {} TO flowplane_app, flowplane_system", self.new_name)
        try:
            with self.connection.transaction():
                if terminate_connections:
                    # No need to wait: the rename blocks new connections, and waits 5 s for open ones to close.
                    self._query(
                        "SELECT pg_terminate_backend(pid) FROM pg_stat_activity"
                        " WHERE datname = %s AND usename IS NOT NULL",
                        self.current_name,
                    )
                if previous:
                    self._execute("ALTER DATABASE {} RENAME TO {}", self.current_name, previous)
                self._execute("ALTER DATABASE {} RENAME TO {}", self.new_name, self.current_name)
        except (errors.ObjectInUse, errors.InsufficientPrivilege) as error:
            self.require_no_connections()
            raise InstallationBackupError(
                f"The restored database could not be swapped in: {error.diag.message_primary}."
            ) from error
        if previous and not keep:
            self._drop(previous)
        return previous if keep else ""

    def _drop(self, database: str) -> None:
        """Drop a database, after terminating the connections that a killed restore left in it.

        WITH (FORCE) would need an extra privilege to stop an autovacuum. A plain DROP does not (PostgreSQL 16).
        """
        try:
            self._terminate_and_drop(database)
        except errors.ObjectInUse:
            # An interrupt may have left a connection half open, which showed only after the others were terminated.
            self._terminate_and_drop(database)

    def _terminate_and_drop(self, database: str) -> None:
        self._query(
            "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = %s AND usename = current_user",
            database,
        )
        self._execute("DROP DATABASE IF EXISTS {}", database)

    def _execute(self, statement: str, *names: str) -> None:
        self.connection.execute(sql.SQL(statement).format(*map(sql.Identifier, names)))

    def _query(self, statement: str, *values: object) -> list[tuple[Any, ...]]:
        return self.connection.execute(statement, values).fetchall()


@contextlib.contextmanager
def database_server() -> Iterator[DatabaseServer]:
    """Connect to the configured server's maintenance database and take the restore lock.

    Raises:
        InstallationBackupError: the connection failed, another restore is running, the server is too old, or the
            database name is too long.
    """
    address = django_connection.settings_dict
    name = address["NAME"]
    if len(name) > MAX_NAME_LENGTH:
        raise InstallationBackupError(
            f"The database name {name} is too long for a restore. The limit is {MAX_NAME_LENGTH} characters."
        )
    with _connect(address) as connection:
        server = DatabaseServer(connection, name)
        if server.major < OLDEST_MAJOR:
            raise InstallationBackupError(
                f"The server is PostgreSQL {server.major}; restoring needs {OLDEST_MAJOR} or newer."
            )
        lock = "SELECT pg_try_advisory_lock(hashtext(%s))"
        if connection.execute(lock, [f"flowplane.restore.{name}"]).fetchone() != (True,):
            raise InstallationBackupError(f"Another restore of {name} is running.")
        yield server


def _connect(address: dict[str, Any]) -> psycopg.Connection[Any]:
    parameters = {**to_libpq(address), "dbname": MAINTENANCE_DATABASE, "application_name": "flowplane restore"}
    try:
        return psycopg.connect(autocommit=True, **parameters)
    except psycopg.OperationalError as error:
        raise InstallationBackupError(
            f"{address['USER']} cannot connect to the database {MAINTENANCE_DATABASE}, which a restore needs "
            f"({str(error).strip()})."
        ) from error
