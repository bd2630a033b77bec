"""Gives each test file a database in its first state, without a new copy where the last file has left no trace.

Most tests run in a transaction that is rolled back. A copy costs more than such a file's tests, and a new connection
has to read the catalogue again before its first queries.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

import psycopg
from django.db import connection

from embedded.database import superuser_address
from embedded.home import Home
from tools import testbench

# Rolled-back rows still take room and slow down scans, so the database is also copied after this many transactions.
MAX_TRANSACTIONS = 3000
# ANALYZE changes the tables' statistics even if its transaction is rolled back.
_READ_STATE = "SELECT pg_snapshot_xmax(pg_current_snapshot())::text::bigint, sum(reltuples) FROM pg_class"
_COUNT_LASTING = """
    SELECT count(*) FROM generate_series(%s::bigint, %s::bigint - 1) AS id
    WHERE pg_xact_status(id::text::xid8) <> 'aborted'
"""
_END_OTHER_SESSIONS = """
    SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity
    WHERE datname = 'flowplane' AND backend_type = 'client backend' AND pid NOT IN (pg_backend_pid(), %s)
"""


@dataclass
class SharedDatabase:
    """The database of a test bench. `seed` adds the rows that every file begins with."""

    home: Home
    seed: Callable[[], None]
    _first_state: tuple[int, float] | None = None

    def restore(self) -> None:
        """Return the database and the regions to their first state. Database access must be unblocked."""
        testbench.reset_regions(self.home)
        if self._is_unchanged():
            self._reset_session()
            return
        connection.close()
        testbench.reset_database(self.home)
        with self._connect() as superuser:
            # These tables are small, so the search for the best order of joins would take longer than the queries.
            superuser.execute("ALTER DATABASE flowplane SET join_collapse_limit = 1")
            # Autovacuum commits at random times, and each commit would cost a copy.
            superuser.execute("ALTER SYSTEM SET autovacuum = off")
            superuser.execute("SELECT pg_reload_conf()")
            self.seed()
            self._first_state = superuser.execute(_READ_STATE).fetchone()

    def _is_unchanged(self) -> bool:
        if self._first_state is None:
            return False
        first_transaction, first_statistics = self._first_state
        with self._connect() as superuser:
            # A thread or process that the last file has left behind could still commit.
            superuser.execute(_END_OTHER_SESSIONS, [connection.connection.info.backend_pid if _is_open() else 0])
            next_transaction, statistics = superuser.execute(_READ_STATE).fetchone()
            if statistics != first_statistics or next_transaction - first_transaction > MAX_TRANSACTIONS:
                return False
            return superuser.execute(_COUNT_LASTING, [first_transaction, next_transaction]).fetchone() == (0,)

    def _reset_session(self) -> None:
        if not _is_open():
            connection.close()
            return
        with connection.cursor() as cursor:
            cursor.execute("RESET ROLE; RESET ALL; UNLISTEN *; SELECT pg_advisory_unlock_all()")

    def _connect(self) -> psycopg.Connection:
        return psycopg.connect(superuser_address(self.home), dbname="flowplane", autocommit=True)


def _is_open() -> bool:
    """Return whether Django's connection works, and is outside a transaction."""
    if connection.connection is None or not connection.is_usable():
        return False
    return connection.connection.info.transaction_status == psycopg.pq.TransactionStatus.IDLE
