"""Compare the cost of the REST API with bare REST framework views on the same rows. Prints Markdown tables.

    python -m tools.bench.api [--rows 1000000] [--pairs 9] [--creations | --beside COMMIT]

Runs a dedicated, durable PostgreSQL with one organization of `--rows` clusters. Statements are counted from the server
log. CPU is measured on direct WSGI calls (see `api_inside`). Wall time is measured through the real web process,
over plain HTTP with keep-alive. Both sides alternate in one process, with the same middleware and authentication.
"""

from __future__ import annotations

import argparse
import http.client
import json
import re
import statistics
import subprocess
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from http import HTTPStatus
from pathlib import Path
from typing import Any
from uuid import UUID, uuid4

from embedded.errors import SetupError
from embedded.setup import CHECKOUT, VENV
from provisioning.domain.releases import CURRENT_RELEASE
from tools.bench.seeds.organization import fill
from tools.bench.support.pairs import MAX_TRIES, interleaved, percentile, ratio_of
from tools.bench.support.parts import Parts
from tools.bench.support.sizes import sized
from tools.bench.support.web import LOGGED_STATEMENT, superuser, web_process
from tools.testbench import Testbench

ROWS = sized(1_000_000, tiny=150)
PAIRS = sized(9, tiny=1)
CONNECTIONS = 4
# The CPU of a read, relative to that of the commit in `--beside`.
MAX_RATIO = 1.1
COMPARED = ("clusters/{id}", "clusters", "operations", "members", "api-credentials", "audit-events")
# Requests on each connection in each round.
CREATIONS, READS, PAGES, NUMBERED_PAGES = sized((25, 60, 25, 2), tiny=(1, 1, 1, 1))
PRODUCT, BARE = "/api/v1/clusters", "/bare/clusters"
_SETTINGS = {
    "DJANGO_SETTINGS_MODULE": "tools.bench.baselines.bare_settings",
    "FLOWPLANE_API_READS": "1000000",
    "FLOWPLANE_API_WRITES": "1000000",
}


def main() -> int:
    """Fill a database, count, measure, print."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rows", type=int, default=ROWS, help="clusters of the large organization")
    parser.add_argument("--pairs", type=int, default=PAIRS, help="how often each side is measured")
    parser.add_argument("--creations", action="store_true", help="measure only creations (CPU and wall time)")
    parser.add_argument("--beside", metavar="COMMIT", help="only compare reads by token with an earlier commit's")
    options = parser.parse_args()
    parts = Parts()
    bench = Testbench()
    try:
        bench.start(durable=True)
        bench.migrate()
        figures = _Figures(bench, options.rows, options.pairs, parts)
        if options.beside:
            figures.show_beside(options.beside)
        else:
            figures.show(only_creations=options.creations)
    finally:
        bench.stop()
    parts.exit_if_failed()
    return 0


def choose_settings(tree: Path) -> dict[str, str]:
    """Return the environment for a commit's code. Release 0.3.0 has the benchmark's settings in another module."""
    if (tree / "tools/bench/bare_settings.py").exists():
        return _SETTINGS | {"DJANGO_SETTINGS_MODULE": "tools.bench.bare_settings"}
    return _SETTINGS


class _Figures:
    """Takes all measurements in sequence on one database."""

    def __init__(self, bench: Testbench, rows: int, pairs: int, parts: Parts) -> None:
        self._bench, self._rows, self._pairs = bench, rows, pairs
        self._parts = parts
        self._inputs_file = bench.home.root / "inputs.json"
        self._notes: list[str] = []
        # Each block of creations needs a fresh organization, because every creation counts the organization's clusters.
        # There are three sides, with and without Redis, and up to three tries per round.
        needed = 4 + 3 * 2 * MAX_TRIES * pairs
        callers = json.loads(self._run_inside("callers", str(needed + 2 * CONNECTIONS), role="system"))
        self._large, *self._small = callers

    def show(self, *, only_creations: bool) -> None:
        """Print the tables."""
        self._fill()
        with self._parts.measuring("statements"):
            self._count()
        print("\n### CPU of one request\n" + COST_HEAD, flush=True)
        self._print("create")
        self._bench.stop_broker()
        self._print("create-without-broker")
        self._bench.start_broker()
        if not only_creations:
            self._show_reads()
        with self._parts.measuring("wall time"):
            self._measure_wall(only_creations=only_creations)
        print("\nWarnings during the run:\n")
        for note in self._notes:
            print(f"- {note}")

    def show_beside(self, commit: str) -> None:
        """Compare reads with those of a commit, which runs on the same database as in a rolling upgrade."""
        self._fill()
        trees = {"before": self._bench.home.root / "baseline", "now": CHECKOUT}
        trees["before"].mkdir()
        archive = subprocess.check_output(["git", "archive", commit], cwd=CHECKOUT)
        subprocess.run(["tar", "-x", "-C", trees["before"]], input=archive, check=True)
        print(f"\n| read | statements | CPU, web and database | ratio, at most {MAX_RATIO} | |\n{'|---' * 5}|")
        with ExitStack() as stack:
            readers = {side: stack.enter_context(self._reader(tree)) for side, tree in trees.items()}
            for name in COMPARED:
                with self._parts.measuring(name):
                    path = "/api/v1/" + name.format(id=self._cluster)
                    before, now = (self._count_in(partial(read, path))[path].total() for read in readers.values())
                    cpu = interleaved({side: partial(read, path) for side, read in readers.items()}, self._pairs)
                    ratio = ratio_of(cpu["now"], cpu["before"])
                    excess = {"%": 100 * (ratio.median / MAX_RATIO - 1), "statements": now - before}
                    missed = " and ".join(f"{amount:.3g} {unit}" for unit, amount in excess.items() if amount > 0)
                    medians = " -> ".join(f"{statistics.median(it):.2f}" for it in cpu.values())
                    verdict = f"missed by {missed}" if missed else "met"
                    print(f"| {name} | {before} -> {now} | {medians} ms | {ratio} | {verdict} |", flush=True)

    @contextmanager
    def _reader(self, tree: Path) -> Iterator[Callable[[str], float]]:
        """Yield a function that returns the CPU milliseconds of reading a path with this tree's code."""
        program = (CHECKOUT / "tools/bench/api_inside/reader.py").read_text(encoding="utf-8")
        argv = [str(VENV / "bin" / "python"), "-c", program, str(self._inputs_file)]
        env = self._bench.environment("app") | choose_settings(tree)
        log = self._bench.home.logs / "reads"
        pipe = subprocess.PIPE
        with (
            log.open("ab") as errors,
            subprocess.Popen(argv, cwd=tree, env=env, stdin=pipe, stdout=pipe, stderr=errors, text=True) as child,
        ):

            def read(path: str) -> float:
                print(path, file=child.stdin, flush=True)
                if not (answer := child.stdout and child.stdout.readline()):
                    raise SetupError(f"Reading {path} failed:\n{log.read_text(encoding='utf-8')[-5000:]}")
                return float(answer)

            yield read

    def _show_reads(self) -> None:
        print("\n### CPU of one read request\n" + COST_HEAD, flush=True)
        self._print("read")
        print("\n### Row-level security, per statement\n", flush=True)
        self._print("row-level-security")

    def _fill(self) -> None:
        organization = UUID(self._large["organization"])
        with superuser(self._bench) as connection:
            filled, analyzed = fill(connection, organization, self._rows)
            size = connection.execute("SELECT pg_database_size('flowplane')").fetchone()
        positions = json.loads(self._run_inside("positions", str(organization), str(self._rows), role="system"))
        self._positions: dict[str, dict[str, Any]] = positions
        self._cluster = self._middle_cluster(organization)
        inputs = {
            "large": self._large,
            "callers": self._small[: -2 * CONNECTIONS],
            "cluster": self._cluster,
            "positions": positions,
            "pairs": self._pairs,
        }
        self._inputs_file.write_text(json.dumps(inputs), encoding="utf-8")
        print(
            f"{self._rows:,} clusters in one organization, {self._rows // 10:,} in others, each with an operation and "
            f"a tested backup; {size[0] / 1e6 if size else 0:,.0f} MB. Filled in {filled:.0f} s, vacuumed and analyzed "
            f"in {analyzed:.0f} s. {self._pairs} rounds of each side, interleaved.",
            flush=True,
        )

    def _middle_cluster(self, organization: UUID) -> str:
        statement = """
            SELECT id FROM provisioning_cluster WHERE organization_id = %s ORDER BY created_at LIMIT 1 OFFSET %s
        """
        with superuser(self._bench) as connection:
            row = connection.execute(statement, (organization, self._rows // 2)).fetchone()
        assert row is not None
        return str(row[0])

    def _count_in(self, run: Callable[[], object]) -> dict[str, Counter[str]]:
        log = self._bench.home.logs / "postgres.log"
        start = log.stat().st_size
        with _logging_statements(self._bench):
            run()
        return _count_statements(log.read_bytes()[start:].decode(errors="replace"))

    def _count(self) -> None:
        print("\n### Statements of one request, from the server log, without BEGIN and COMMIT\n")
        print("| request | statements | of which: health checks, savepoints, tenant scope | `count(*)` |")
        print("|---|---|---|---|")
        for name, counted in self._count_in(partial(self._run_inside, "count", str(self._inputs_file))).items():
            cells = (counted.total(), f"{counted['alive']}, {counted['savepoint']}, {counted['scope']}")
            print(f"| {name} | {cells[0]} | {cells[1]} | {counted['count'] or 'none'} |", flush=True)

    def _print(self, program: str) -> None:
        with self._parts.measuring(program):
            print(self._run_inside(program, str(self._inputs_file)).rstrip(), flush=True)

    def _run_inside(self, *arguments: str, role: str = "app") -> str:
        argv = [str(VENV / "bin" / "python"), "-m", "tools.bench.api_inside", *arguments]
        result = subprocess.run(
            argv,
            cwd=CHECKOUT,
            env=self._bench.environment(role) | _SETTINGS,
            capture_output=True,
            text=True,
            check=False,
        )
        if result.returncode:
            raise SetupError(f"tools.bench.api_inside {arguments[0]} failed:\n{result.stderr[-5000:]}")
        self._notes += [f"{arguments[0]}: {note}" for note in _summarize_warnings(result.stderr)]
        return result.stdout

    # --- Wall time ---

    def _measure_wall(self, *, only_creations: bool) -> None:
        print(f"\n### Wall time through the web process\n\n{WALL_HEAD}", flush=True)
        callers = iter([self._small[-1 - number] for number in range(2 * CONNECTIONS)])
        posts = {name: [next(callers) for _ in range(CONNECTIONS)] for name in (PRODUCT, BARE)}
        with web_process(self._bench, _SETTINGS) as port:
            self._compare(port, "create", {name: self._creations(name, posts[name]) for name in (PRODUCT, BARE)})
            if not only_creations:
                self._compare_reads(port)
        self._bench.stop_broker()
        with web_process(self._bench, _SETTINGS) as port:
            self._compare(port, "create, Redis down", {PRODUCT: self._creations(PRODUCT, posts[PRODUCT])})
        self._bench.start_broker()

    def _compare_reads(self, port: int) -> None:
        self._compare(port, "get", {name: self._gets(name) for name in (PRODUCT, BARE)})
        for connections in (1, CONNECTIONS):
            self._compare(port, "list", self._lists(connections))
        self._compare(port, "list", self._numbered())

    def _compare(self, port: int, title: str, sides: Mapping[str, _Load]) -> None:
        with self._parts.measuring(f"wall time of {title}"):
            self._print_sides(port, title, sides)

    def _print_sides(self, port: int, title: str, sides: Mapping[str, _Load]) -> None:
        """Print a row per side: percentiles over all rounds, and its medians relative to the first side's."""
        for side in sides.values():
            _run_load(port, side)  # warm up threads and connections
        rounds = interleaved({name: partial(_run_load, port, side) for name, side in sides.items()}, self._pairs)
        first = next(iter(sides))
        for name, samples in rounds.items():
            milliseconds = [seconds * 1000 for sample in samples for seconds in sample]
            medians = [statistics.median(sample) for sample in samples]
            cells = [title, name.replace(PRODUCT, "Flowplane").replace(BARE, "bare"), str(len(sides[name]()))]
            cells += [f"{percentile(milliseconds, share):.0f} ms" for share in (0.5, 0.95, 0.99)]
            cells += [
                str(len(milliseconds)),
                str(ratio_of(medians, [statistics.median(sample) for sample in rounds[first]]))
                if name != first
                else "",
            ]
            print("| " + " | ".join(cells) + " |", flush=True)

    def _creations(self, path: str, callers: Sequence[Mapping[str, str]]) -> _Load:
        def load() -> list[list[_HttpCall]]:
            return [[self._creation(path, caller) for _ in range(CREATIONS)] for caller in callers]

        return load

    def _creation(self, path: str, caller: Mapping[str, str]) -> _HttpCall:
        body = {"name": uuid4().hex, "stage": "dev", "region": "local", "plan_type": "small", "channel": "stable"}
        return _HttpCall("POST", path, caller["token"], json.dumps({**body, "release": CURRENT_RELEASE}).encode())

    def _gets(self, path: str) -> _Load:
        request = _HttpCall("GET", f"{path}/{self._cluster}", self._large["token"])
        return lambda: [[request] * READS for _ in range(CONNECTIONS)]

    def _lists(self, connections: int) -> dict[str, _Load]:
        def load(position: Mapping[str, Any]) -> list[list[_HttpCall]]:
            query = f"?cursor={position['cursor']}" if position["cursor"] else ""
            return [[_HttpCall("GET", PRODUCT + query, self._large["token"])] * PAGES for _ in range(connections)]

        return {f"{PRODUCT}, {page} page": partial(load, position) for page, position in self._positions.items()}

    def _numbered(self) -> dict[str, _Load]:
        def load(position: Mapping[str, Any]) -> list[list[_HttpCall]]:
            return [[_HttpCall("GET", f"{BARE}?page={position['number']}", self._large["token"])] * NUMBERED_PAGES]

        return {f"{BARE}, {page} page": partial(load, position) for page, position in self._positions.items()}


COST_HEAD = """
| request | side | wall | CPU, web | CPU, database backend | Flowplane : side, web CPU | Flowplane : side, total CPU |
|---|---|---|---|---|---|---|"""
WALL_HEAD = """\
| request | side | connections | p50 | p95 | p99 | requests | median : first row |
|---|---|---|---|---|---|---|---|"""


# --- Concurrent requests ---


@dataclass(frozen=True)
class _HttpCall:
    """One request on a connection."""

    method: str
    path: str
    token: str
    body: bytes | None = None

    @property
    def expected(self) -> HTTPStatus:
        """The status of a successful response."""
        if self.method == "GET":
            return HTTPStatus.OK
        return HTTPStatus.ACCEPTED if self.path.startswith(PRODUCT) else HTTPStatus.CREATED


# Returns the sequence of requests for each connection.
_Load = Callable[[], list[list[_HttpCall]]]


def _run_load(port: int, load: _Load) -> list[float]:
    """Run all connections concurrently and return the duration of each request in seconds."""
    durations: list[float] = []
    failures: list[str] = []
    queues = load()
    ready = threading.Barrier(len(queues))

    def send_all(requests: Sequence[_HttpCall]) -> None:
        connection = http.client.HTTPConnection("localhost", port, timeout=60)
        connection.connect()
        ready.wait()
        for request in requests:
            headers = {"Authorization": f"Bearer {request.token}", "Content-Type": "application/json"}
            started = time.perf_counter()
            connection.request(request.method, request.path, request.body, headers)
            response = connection.getresponse()
            body = response.read()
            durations.append(time.perf_counter() - started)
            if response.status != request.expected:
                failures.append(f"{request.method} {request.path} returned {response.status}: {body.decode()}")
        connection.close()

    threads = [threading.Thread(target=send_all, args=(requests,)) for requests in queues]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if failures or len(durations) != sum(len(requests) for requests in queues):
        raise SetupError(failures[0] if failures else "A connection broke.")
    return durations


# --- Server log ---

_MARK = re.compile(r"SELECT 'bench request: (.*)'")
_KINDS = {
    "alive": re.compile(r"SELECT 1$"),
    "savepoint": re.compile(r"(SAVEPOINT|RELEASE SAVEPOINT) "),
    "scope": re.compile(r"SELECT set_config"),
    "count": re.compile(r"SELECT COUNT\(\*\)", re.IGNORECASE),
}


def _count_statements(log: str) -> dict[str, Counter[str]]:
    """Count the statements between markers, by kind."""
    counts: dict[str, Counter[str]] = {}
    current: Counter[str] = Counter()
    for line in log.splitlines():
        if not (match := LOGGED_STATEMENT.search(line)):
            continue
        statement = match[1].strip()
        if mark := _MARK.fullmatch(statement):
            current = counts.setdefault(mark[1], Counter())
        elif statement not in ("BEGIN", "COMMIT"):
            current[next((kind for kind, pattern in _KINDS.items() if pattern.match(statement)), "other")] += 1
    counts.pop("end", None)
    return counts


@contextmanager
def _logging_statements(bench: Testbench) -> Iterator[None]:
    """Log every statement of the web process's role during the block."""
    with superuser(bench) as connection:
        connection.autocommit = True
        connection.execute("ALTER ROLE flowplane_app SET log_statement = 'all'")
        try:
            yield
        finally:
            connection.execute("ALTER ROLE flowplane_app RESET log_statement")


def _summarize_warnings(text: str) -> list[str]:
    """Return the counts of disturbed rounds and of the three most frequent warnings in a program's output."""
    logged = re.findall(r"^\S+ (?:warning|error) +(.*?)(?: \(|  |$)", text, re.MULTILINE)
    disturbed = re.findall(r"^\d+ disturbed rounds.*$", text, re.MULTILINE)
    return disturbed + [f"{times} x “{message}”" for message, times in Counter(logged).most_common(3)]


if __name__ == "__main__":
    sys.exit(main())
