"""The time and the SQL statements of each console page, through the real web process and a durable PostgreSQL.

`python -m tools.bench.console_pages` measures only this part of `make bench NAME=view`.
`--statements` adds each page's SQL.
"""

from __future__ import annotations

import argparse
import contextlib
import http.client
import json
import re
import statistics
import subprocess
import sys
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from http import HTTPStatus

from embedded.errors import SetupError
from embedded.setup import CHECKOUT, VENV
from tools.bench.support.pairs import percentile
from tools.bench.support.sizes import sized
from tools.bench.support.web import LOGGED_STATEMENT, superuser, web_process
from tools.testbench import Testbench

CLUSTERS = sized(1_000, tiny=30)
# With fewer than 21 requests, `percentile` would return the maximum as p95.
ROUNDS = sized(21, tiny=2)
GOAL_MILLISECONDS, GOAL_STATEMENTS = 100, 20

_OVERHEAD = {
    "transaction control": re.compile(r"BEGIN|COMMIT|ROLLBACK|SAVEPOINT|RELEASE"),
    "row-level security set-up": re.compile(r"SELECT set_config"),
    "connection check": re.compile(r"SELECT 1$"),
}
_CHANGE = re.compile(r"^(INSERT|UPDATE|DELETE) | FOR (NO KEY )?UPDATE\b")


@dataclass
class MeasuredPage:
    """A page's route and path, the times of its requests, and the statements of one request."""

    route: str
    path: str
    milliseconds: list[float] = field(default_factory=list)
    statements: list[str] = field(default_factory=list)

    @property
    def p95(self) -> float:
        return percentile(self.milliseconds, 0.95)

    @property
    def is_preview(self) -> bool:
        """Whether the page writes or locks rows, and rolls that back."""
        for end, sql in enumerate(self.statements):
            if sql.startswith("ROLLBACK TO "):
                start = self.statements.index(sql.removeprefix("ROLLBACK TO "))
                if any(map(_CHANGE.search, self.statements[start:end])):
                    return True
        return False

    @property
    def overhead(self) -> str:
        """How many of the statements read and write no table."""
        counts = {kind: sum(bool(pattern.match(sql)) for sql in self.statements) for kind, pattern in _OVERHEAD.items()}
        return ", ".join(f"{kind} {count}" for kind, count in counts.items())


@dataclass(frozen=True)
class PageReader:
    """A signed-in user on one connection."""

    connection: http.client.HTTPConnection
    cookie: str

    def get(self, path: str) -> int:
        """Read a page to its end and return its status, which is 405 for a route that only takes forms."""
        self.connection.request("GET", path, headers={"Cookie": self.cookie})
        response = self.connection.getresponse()
        response.read()
        if response.status not in (HTTPStatus.OK, HTTPStatus.METHOD_NOT_ALLOWED):
            raise SetupError(
                f"GET {path} returned {response.status}. Add what it needs to tools/bench/seeds/console.py."
            )
        return response.status


def measure_console(*, shows_statements: bool = False) -> list[dict[str, object]]:
    """List every page on stderr, and return the figures of the slowest one and of the one with the most statements."""
    bench = Testbench()
    try:
        bench.start(durable=True)
        bench.migrate()
        pages = _measure_pages(bench)
    finally:
        bench.stop()
    for page in pages:
        times = f"p50 {statistics.median(page.milliseconds):5.1f} ms, p95 {page.p95:5.1f} ms"
        kind = " (previews a change)" if page.is_preview else ""
        print(f"{times}, {len(page.statements):2} statements  {page.route}{kind}", file=sys.stderr)
        if shows_statements:
            print(*(f"    {sql}" for sql in page.statements), sep="\n", file=sys.stderr)
    return _figures(pages)


def _measure_pages(bench: Testbench) -> list[MeasuredPage]:
    with superuser(bench) as database:
        command = [str(VENV / "bin/python"), "-m", "tools.bench.seeds.console", database.info.dsn, str(CLUSTERS)]
    command.append(str(bench.binaries.engine))
    environment, pipe = bench.environment("system"), subprocess.PIPE
    with (
        subprocess.Popen(command, cwd=CHECKOUT, env=environment, stdin=pipe, stdout=pipe) as seeder,
        web_process(bench, {}) as port,
        contextlib.closing(http.client.HTTPConnection("localhost", port)) as connection,
    ):
        if not (seeder.stdout and (line := seeder.stdout.readline())):
            raise SetupError("The organization could not be seeded.")
        seeded = json.loads(line)
        reader = PageReader(connection, seeded["cookie"])
        # These first requests also load each page's templates.
        pages = [MeasuredPage(*entry) for entry in seeded["pages"].items() if reader.get(entry[1]) == HTTPStatus.OK]
        for page in pages * ROUNDS:
            started = time.perf_counter()
            reader.get(page.path)
            page.milliseconds.append((time.perf_counter() - started) * 1000)
        read_statements(bench, reader, pages)
    return pages


def read_statements(bench: Testbench, reader: PageReader, pages: Sequence[MeasuredPage]) -> None:
    """Request each page once more, while the server logs every statement. Nothing else uses this database."""
    with superuser(bench) as database:
        database.autocommit = True
        database.execute("ALTER SYSTEM SET log_statement = 'all'")
        database.execute("SELECT pg_reload_conf()")
        while database.execute("SHOW log_statement").fetchone() != ("all",):
            time.sleep(0.05)
    with (bench.home.logs / "postgres.log").open(encoding="utf-8", errors="replace") as log:
        for page in pages:
            log.read()
            reader.get(page.path)
            page.statements = LOGGED_STATEMENT.findall(log.read())
            # A view without a query begins no transaction.
            if "BEGIN" in page.statements and "COMMIT" not in page.statements:
                raise SetupError(f"PostgreSQL's log does not have the transaction of {page.route}.")
    if not any("COMMIT" in page.statements for page in pages):
        raise SetupError("PostgreSQL's log has no transaction of any page.")


def _figures(pages: Sequence[MeasuredPage]) -> list[dict[str, object]]:
    slowest = max(pages, key=lambda page: page.p95)
    by_statements = sorted(pages, key=lambda page: len(page.statements))
    reading = [page for page in by_statements if not page.is_preview]
    previews = ", ".join(f"`{page.route}` {len(page.statements)}" for page in by_statements if page.is_preview)
    fewest, most = reading[0], reading[-1]
    return [
        {
            "what": f"console at {CLUSTERS:,} clusters: p95 of the slowest page",
            "value": slowest.p95,
            "goal": GOAL_MILLISECONDS,
            "unit": "ms",
            "method": f"`{slowest.route}`; {len(pages)} GET pages and fragments in turn, {ROUNDS} times each, from "
            "request to last byte on one loopback connection; one cluster has an engine with the sample shop; "
            "without the pages that need a log archive, and the demo's mailbox",
        },
        {
            "what": f"console at {CLUSTERS:,} clusters: most SQL statements of a page that only reads",
            "value": len(most.statements),
            "goal": GOAL_STATEMENTS,
            "unit": "statements",
            "method": f"`{most.route}`; the same pages; every statement in PostgreSQL's log counts, including the "
            f"session's and these: {most.overhead}; the fewest are {len(fewest.statements)}; "
            f"pages that preview a change by making it and rolling it back: {previews}",
        },
    ]


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--statements", action="store_true", help="print the first line of each statement")
    print(json.dumps(measure_console(shows_statements=parser.parse_args().statements), indent=2))
