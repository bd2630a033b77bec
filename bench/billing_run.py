"""Invoices the last month with real processes, once undisturbed, and once with three runs of which one is killed."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from collections.abc import Mapping
from contextlib import ExitStack
from dataclasses import dataclass
from typing import Any

import psycopg

from embedded.errors import SetupError
from embedded.setup import CHECKOUT
from embedded.supervision import SKIP_CHECKS

Connection = psycopg.Connection[Any]

# Everything but the times of the run itself, and the lines' surrogate keys.
_SUMMARY = """
SELECT count(*), count(*) FILTER (WHERE number = 'INV-' || lpad(rank::text, 6, '0')), coalesce(sum(lines), 0)::int,
    encode(sha256(convert_to(string_agg(digest, '' ORDER BY number), 'UTF8')), 'hex')
FROM (
    SELECT number, row_number() OVER (ORDER BY number) AS rank, lines,
        md5((to_jsonb(invoice) - 'created_at' - 'review_until')::text || content) AS digest
    FROM billing_invoice AS invoice, LATERAL (
        SELECT count(*) AS lines, string_agg((to_jsonb(line) - 'id')::text, '' ORDER BY position) AS content
        FROM billing_invoiceline AS line WHERE invoice_id = invoice.id
    ) AS own
) AS invoices
"""
# The run that has written invoices, and has not committed them.
_FIND_WRITER = """
SELECT application_name FROM pg_locks JOIN pg_stat_activity USING (pid)
WHERE relation = 'billing_invoice'::regclass AND mode = 'RowExclusiveLock' AND application_name LIKE 'run-%'
"""


@dataclass(frozen=True)
class RunResult:
    """What the runs left behind. `cpu_seconds` is that of the runs, without PostgreSQL."""

    invoices: int
    in_sequence: int
    lines: int
    digest: str
    seconds: float
    cpu_seconds: float


def run_undisturbed(database: Connection, environment: Mapping[str, str]) -> RunResult:
    """Run the command once. `database` is a superuser's connection in autocommit mode."""
    return _run(database, environment, runs=1, kill_after=None)


def run_with_kill(database: Connection, environment: Mapping[str, str], *, kill_after: int) -> RunResult:
    """Start three runs, and kill one in the middle of a transaction once `kill_after` invoices are drafted."""
    return _run(database, environment, runs=3, kill_after=kill_after)


def _run(database: Connection, environment: Mapping[str, str], *, runs: int, kill_after: int | None) -> RunResult:
    started, before = time.monotonic(), os.times()
    with ExitStack() as stack:
        children = {f"run-{index}": stack.enter_context(_start(environment, f"run-{index}")) for index in range(runs)}
        if kill_after is not None:
            _kill_writer(database, children, kill_after)
    seconds, after = time.monotonic() - started, os.times()
    codes = sorted(child.returncode for child in children.values())
    if codes != ([0] * runs if kill_after is None else [-signal.SIGKILL, *[0] * (runs - 1)]):
        raise SetupError(f"The invoice runs ended with the unexpected exit codes {codes}.")
    cpu_seconds = after.children_user + after.children_system - before.children_user - before.children_system
    ((invoices, in_sequence, lines, digest),) = database.execute(_SUMMARY)
    return RunResult(invoices, in_sequence, lines, digest, seconds, cpu_seconds)


def _start(environment: Mapping[str, str], name: str) -> subprocess.Popen[bytes]:
    variables = {**environment, "PGAPPNAME": name, "FLOWPLANE_BILLING_REVIEW_HOURS": "0"}
    argv = [sys.executable, "manage.py", "run_invoices", SKIP_CHECKS]
    return subprocess.Popen(argv, cwd=CHECKOUT, env=variables, stdout=subprocess.DEVNULL)


def _kill_writer(database: Connection, children: Mapping[str, subprocess.Popen[bytes]], kill_after: int) -> None:
    while any(child.poll() is None for child in children.values()):
        is_time = database.execute("SELECT 1 FROM billing_invoice OFFSET %s LIMIT 1", [kill_after - 1]).fetchone()
        if is_time and (writer := database.execute(_FIND_WRITER).fetchone()):
            children[str(writer[0])].kill()
            return
        time.sleep(0.02)
