"""A database server with an installation, and helpers to back it up, restore it and compare its databases."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from uuid import uuid4

import psycopg
from psycopg import sql

from embedded import keyring
from embedded.setup import CHECKOUT
from embedded.supervision import SKIP_CHECKS
from tests.config.in_process import run_command
from tools.testbench import Testbench

# The cluster columns that a restore changes, to pause it, fence earlier reconciliations and look for lost backups.
PAUSE_COLUMNS = ["hold", "due_at", "lease_epoch", "lease_expires_at", "cleanup_due_at"]
# The tables that a restore changes, to record its audit event, mark the database as stale and end all logins.
CHANGED_TABLES = {"tenants_auditevent", "provisioning_cluster", "provisioning_installation", "tenants_login"}

CASTS = re.compile(r"::(character varying|text)(\[\])?|[()]")


@dataclass(frozen=True)
class CommandResult:
    status: int
    output: str


class Installation:
    """A migrated database with users and clusters, its secrets, and helpers to run commands."""

    def __init__(self, bench: Testbench) -> None:
        self.bench = bench
        self.files = bench.home.root
        self.recipient = keyring.ensure_backup_identity(bench.home)
        self.identity = keyring.backup_identity_file(bench.home)

    def environment(self, role: str = "owner", **overrides: str) -> dict[str, str]:
        """Return a process environment. An override such as `MASTER_KEYS_FILE=...` replaces a setting."""
        return {
            **self.bench.environment(role),
            **{f"FLOWPLANE_{name}": value for name, value in overrides.items()},
        }

    def start(self, *arguments: str | Path, role: str = "owner", **overrides: str) -> subprocess.Popen[str]:
        """Start a management command. tests/command/test_wheel.py runs a backup with Django's checks."""
        flags = [] if arguments[0] == "shell" else [SKIP_CHECKS]
        return subprocess.Popen(
            [sys.executable, "manage.py", *map(str, arguments), *flags],
            cwd=CHECKOUT,
            env=self.environment(role, **overrides),
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def run(self, *arguments: str | Path, role: str = "owner", **overrides: str) -> CommandResult:
        """Run a management command in this process."""
        return CommandResult(*run_command(list(map(str, arguments)), self.environment(role, **overrides)))

    def run_process(self, *arguments: str | Path, role: str = "owner", **overrides: str) -> CommandResult:
        """Run a management command to completion, in a process of its own."""
        with self.start(*arguments, role=role, **overrides) as process:
            output = process.communicate()[0]
        assert "Traceback" not in output, output
        return CommandResult(process.returncode, output)

    def run_script(self, script: str) -> subprocess.CompletedProcess[str]:
        """Run Python code in a new process, with the same settings as a command."""
        return subprocess.run(
            [sys.executable, "-c", script],
            cwd=CHECKOUT,
            env={**self.environment(), "DJANGO_SETTINGS_MODULE": "config.settings"},
            capture_output=True,
            text=True,
            check=False,
        )

    def new_path(self) -> Path:
        """Return an unused file name."""
        return self.files / f"{uuid4().hex[:8]}.age"

    def back_up(self, **overrides: str) -> Path:
        """Create a backup file and delete its audit event."""
        path = self.new_path()
        result = self.run("installation_backup", "--to", path, "--recipient", self.recipient, **overrides)
        assert result.status == 0, result.output
        self.delete_audit_events("installation.backed_up")
        return path

    def delete_audit_events(self, action: str) -> None:
        with self.connect() as connection:
            connection.execute("DELETE FROM tenants_auditevent WHERE action = %s", [action])

    def restore_arguments(self, path: Path, *flags: str) -> tuple[str | Path, ...]:
        return ("installation_restore", "--from", path, "--identity", self.identity, *flags)

    def connect(self, role: str = "postgres", database: str = "flowplane") -> psycopg.Connection[Any]:
        """Open an autocommit connection."""
        address = f"host={self.bench.home.postgres} user={role} dbname={database}"
        return psycopg.connect(address, autocommit=True, application_name="the test")

    def query(self, statement: str, *values: object, role: str = "postgres", database: str = "flowplane") -> list[Any]:
        """Run a query and return its rows."""
        with self.connect(role, database) as connection:
            return connection.execute(statement, values or None).fetchall()

    def checksums(self, database: str = "flowplane") -> dict[str, tuple[int, str]]:
        """Return the row count and a content hash of every table."""
        checksums = {}
        with self.connect(database=database) as connection:
            for (table,) in connection.execute("SELECT tablename FROM pg_tables WHERE schemaname = 'public'"):
                statement = sql.SQL("SELECT count(*), md5(string_agg(t::text, '|' ORDER BY t::text)) FROM {} t")
                row = connection.execute(statement.format(sql.Identifier(table))).fetchone()
                assert row is not None
                checksums[table] = row
        return checksums

    def clusters(self, database: str = "flowplane") -> list[Any]:
        """Return all cluster rows without the columns that pausing changes."""
        statement = "SELECT to_jsonb(c) - %s::text[] FROM provisioning_cluster c ORDER BY id"
        return self.query(statement, PAUSE_COLUMNS, database=database)

    def pause_state(self, database: str = "flowplane") -> list[Any]:
        """Return the distinct pause reasons, and whether the database is marked as stale."""
        return self.query(
            "SELECT array(SELECT DISTINCT hold FROM provisioning_cluster),"
            " EXISTS (SELECT FROM provisioning_installation WHERE set_back_at IS NOT NULL)",
            database=database,
        )

    def schema(self, database: str = "flowplane") -> str:
        """Return the schema as SQL, including owners, grants, default privileges, policies and triggers."""
        argv = [str(self.bench.binaries.postgres / "pg_dump"), "--schema-only", "--username=postgres", database]
        env = {"PGHOST": str(self.bench.home.postgres), "PATH": os.environ["PATH"]}
        result = subprocess.run(argv, env=env, capture_output=True, text=True, check=True)
        # Each dump has a random restrict key, and a restore changes how casts in conditions are printed.
        lines = (line for line in result.stdout.splitlines() if "restrict " not in line)
        return "\n".join(CASTS.sub("", line) for line in lines)

    def databases(self) -> set[str]:
        """Return the names of all databases except the built-in ones."""
        return {name for (name,) in self.query("SELECT datname FROM pg_database")} - {
            "postgres",
            "template0",
            "template1",
        }

    def drop(self, *names: str) -> None:
        with self.connect(database="postgres") as connection:
            for name in names:
                connection.execute(sql.SQL("DROP DATABASE IF EXISTS {} WITH (FORCE)").format(sql.Identifier(name)))
