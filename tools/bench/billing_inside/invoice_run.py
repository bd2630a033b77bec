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

from embedded.database import superuser_address
from embedded.errors import SetupError
from embedded.home import Home
from embedded.setup import CHECKOUT
from embedded.supervision import SKIP_CHECKS
from tools.bench.seeds.billing import fill, forget_run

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
_LAST_TABLE = "billing_unannouncedinvoice"


@dataclass(frozen=True)
class RunResult:
    """What the runs left behind. `cpu_seconds` is that of the runs, without PostgreSQL."""

    invoices: int
    in_sequence: int
    lines: int
    digest: str
    seconds: float
    cpu_seconds: float


def compare_runs(home: Home, environment: Mapping[str, str], *, organizations: int) -> tuple[RunResult, RunResult]:
    """Seed the bench's database. Return the result of one run, and of three runs on the same usage with a kill."""
    with psycopg.connect(superuser_address(home), dbname="flowplane", autocommit=True) as database:
        fill(database, organizations)
        alone = _run(database, environment, is_disturbed=False)
        forget_run(database)
        return alone, _run(database, environment, is_disturbed=True)


def _run(database: Connection, environment: Mapping[str, str], *, is_disturbed: bool) -> RunResult:
    expected_codes = [-signal.SIGKILL, 0, 0] if is_disturbed else [0]
    names = [f"run-{index}" for index in range(len(expected_codes))]
    started, before = time.monotonic(), os.times()
    with ExitStack() as running, database.transaction():
        if is_disturbed:
            # This stops a run at the worst moment: it has numbered its invoices, and has not committed them.
            database.execute(f"LOCK {_LAST_TABLE} IN SHARE MODE")
        children = {name: running.enter_context(_start(environment, name)) for name in names}
        if is_disturbed:
            _kill_blocked(database, children)
    seconds, after = time.monotonic() - started, os.times()
    if (codes := sorted(child.returncode for child in children.values())) != expected_codes:
        raise SetupError(f"The invoice runs ended with the exit codes {codes}.")
    cpu_seconds = after.children_user + after.children_system - before.children_user - before.children_system
    ((invoices, in_sequence, lines, digest),) = database.execute(_SUMMARY)
    return RunResult(invoices, in_sequence, lines, digest, seconds, cpu_seconds)


def _start(environment: Mapping[str, str], name: str) -> subprocess.Popen[bytes]:
    variables = {**environment, "PGAPPNAME": name, "FLOWPLANE_BILLING_REVIEW_HOURS": "0"}
    argv = [sys.executable, "manage.py", "run_invoices", SKIP_CHECKS]
    return subprocess.Popen(argv, cwd=CHECKOUT, env=variables, stdout=subprocess.DEVNULL)


def _kill_blocked(database: Connection, children: Mapping[str, subprocess.Popen[bytes]]) -> None:
    waiting = "SELECT pid FROM pg_locks WHERE relation = %s::regclass AND NOT granted"
    while any(child.poll() is None for child in children.values()):
        if backend := database.execute(waiting, [_LAST_TABLE]).fetchone():
            ((name,),) = database.execute("SELECT application_name FROM pg_stat_activity WHERE pid = %s", backend)
            children[name].kill()
            children[name].wait()
            return
        time.sleep(0.05)
