"""`make bench NAME=operator`: compares the operator site's pages at 100 and at 10,000 clusters.

Both installations run at once and are asked alternately, so that other load on the machine slows both alike.
"""

from __future__ import annotations

import json
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from http.client import HTTPConnection
from typing import Any

from embedded.setup import CHECKOUT
from tools.bench.console_pages import MeasuredPage, PageReader, read_statements
from tools.bench.support.formatting import describe_machine
from tools.bench.support.parts import Parts
from tools.bench.support.sizes import sized
from tools.bench.support.web import superuser, web_process
from tools.testbench import Testbench

FEW = 100
MANY = sized(10_000, tiny=200)
ROUNDS = sized(7, tiny=1)
MAX_RATIO = 2
PAGES = {
    "Overview": "",
    "Clusters": "provisioning/cluster/",
    "Clusters: unhealthy": "provisioning/cluster/?concern=unhealthy",
    "Clusters: behind": "provisioning/cluster/?concern=behind",
    "Clusters: a search by ID": "provisioning/cluster/?q={cluster}",
    "Clusters: a search for a rare text": "provisioning/cluster/?q=rare",
    "A cluster": "provisioning/cluster/{cluster}/change/",
    "Busiest": "busiest/",
    "Operations": "provisioning/operation/",
    "Backups": "provisioning/backup/",
    "Organizations": "tenants/organization/",
    "An organization": "tenants/organization/{organization}/change/",
    "Closures": "tenants/closure/",
    "Service notices": "provisioning/announcement/",
    "Regions": "provisioning/region/",
    "A region": "provisioning/region/local/change/",
    "Upgrades": "upgrades/",
    "Fleet upgrades": "provisioning/fleetupgrade/",
    "Wave members": "provisioning/wavemember/",
    "Billing": "revenue/",
    "Catalogue": "provisioning/size/",
    "Audit": "tenants/auditevent/",
}


@dataclass(frozen=True)
class SeededFleet:
    """An installation with only its web process, and an operator who is signed in."""

    bench: Testbench
    reader: PageReader
    seeded: dict[str, Any]
    pages: list[MeasuredPage]

    def prepare(self) -> None:
        """Keep the figures current, as the clock process would, and replace a connection that has been idle."""
        with superuser(self.bench) as database:
            database.execute("UPDATE provisioning_keptfigures SET computed_at = now()")
        self.reader.connection.close()


@contextmanager
def seeded_fleet(clusters: int) -> Iterator[SeededFleet]:
    """Run an installation with this many clusters, each in its own organization."""
    bench = Testbench()
    try:
        bench.start_migrated()
        with superuser(bench) as database:
            call = f"seed({database.info.dsn!r}, {clusters})"
        code = f"import json; from tools.bench.seeds.fleet import seed; print(json.dumps({call}))"
        argv = [sys.executable, "manage.py", "shell", "--no-imports", "--command", code]
        seeded = json.loads(subprocess.check_output(argv, cwd=CHECKOUT, env=bench.environment("system")))
        pages = [MeasuredPage(title, f"/operator/{path.format(**seeded)}") for title, path in PAGES.items()]
        with web_process(bench, {}) as port, closing(HTTPConnection("localhost", port)) as connection:
            yield SeededFleet(bench, PageReader(connection, seeded["cookie"]), seeded, pages)
    finally:
        bench.stop()


def _measure(parts: Parts, *fleets: SeededFleet) -> None:
    timed = set()
    for index, title in enumerate(PAGES):
        with parts.measuring(title):
            for fleet in fleets:
                fleet.prepare()
                fleet.reader.get(fleet.pages[index].path)  # loads the templates
            for fleet in fleets * ROUNDS:
                started = time.perf_counter()
                fleet.reader.get(fleet.pages[index].path)
                fleet.pages[index].milliseconds.append((time.perf_counter() - started) * 1000)
            timed.add(title)
    for fleet in fleets:
        fleet.pages[:] = [page for page in fleet.pages if page.route in timed]
        fleet.prepare()
        # Now and then a request also records its session's activity, so the lower of two counts holds.
        again = [MeasuredPage(page.route, page.path) for page in fleet.pages]
        read_statements(fleet.bench, fleet.reader, [*fleet.pages, *again])
        for page, other in zip(fleet.pages, again, strict=True):
            # Django checks only a connection that it has used before.
            both = ([sql for sql in each.statements if sql != "SELECT 1"] for each in (page, other))
            page.statements = min(both, key=len)


def main() -> None:
    """Measure, and print a table whose last line counts the goals that are met."""
    print(describe_machine(), end="\n\n", flush=True)
    parts = Parts()
    with seeded_fleet(FEW) as few, seeded_fleet(MANY) as many:
        _measure(parts, few, many)
    print(f"| page | median at {FEW} | at {MANY:,} | ratio, at most {MAX_RATIO} | statements | |\n{'|---' * 6}|")
    met = 0
    for small, large in zip(few.pages, many.pages, strict=True):
        before, after = (statistics.median(page.milliseconds) for page in (small, large))
        excess = {"ms": after - MAX_RATIO * before, "statements": len(large.statements) - len(small.statements)}
        missed = " and ".join(f"{amount:.3g} {unit}" for unit, amount in excess.items() if amount > 0)
        met += not missed
        print(
            f"| {small.route} | {before:.0f} ms | {after:.0f} ms | {after / before:.2f} | {len(small.statements)}, "
            f"{len(large.statements)} | {f'missed by {missed}' if missed else 'met'} |"
        )
    print(
        "\nThe clock process takes {survey:.1f} s for a survey, and {revenue:.1f} s for revenue.".format(**many.seeded)
    )
    print(f"goals met: {met} of {len(PAGES)}")
    parts.exit_if_failed()


if __name__ == "__main__":
    main()
