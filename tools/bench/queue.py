"""`python -m tools.bench.queue`: compare the work queue's latency and throughput with bare Celery and procrastinate.

    python -m tools.bench.queue [--rounds 9] [--probes 200] [--backlog 1000] [--only latency|throughput|fairness]

Runs a dedicated, durable PostgreSQL and a Redis, both as bundled with the product. All workers run at once, but only
one has work at a time. Prints Markdown tables.
"""

from __future__ import annotations

import subprocess
import sys

import psycopg

from embedded.processes import stop_session
from embedded.setup import CHECKOUT
from tools.bench.baselines.queue_peers import BROKER_VARIABLE, DATABASE_VARIABLE, LOGS_VARIABLE
from tools.testbench import Testbench


def main() -> int:
    """Start the servers, measure in a Django subprocess and clean up."""
    bench = Testbench()
    try:
        bench.start(durable=True)
        bench.migrate()
        with psycopg.connect(f"{_owner(bench)} dbname=postgres", autocommit=True) as connection:
            connection.execute("CREATE DATABASE procrastinate TEMPLATE template0 ENCODING 'UTF8'")
        return _measure(bench, sys.argv[1:])
    finally:
        bench.stop()


def _owner(bench: Testbench) -> str:
    return f"host={bench.home.postgres} user=flowplane_owner"


def _measure(bench: Testbench, arguments: list[str]) -> int:
    variables = {
        **bench.environment("system"),
        BROKER_VARIABLE: f"redis+socket://{bench.home.broker_socket}",
        DATABASE_VARIABLE: f"{_owner(bench)} dbname=procrastinate",
        LOGS_VARIABLE: str(bench.home.logs),
    }
    argv = [sys.executable, "-m", "tools.bench.queue_inside", *arguments]
    child = subprocess.Popen(argv, cwd=CHECKOUT, env=variables, start_new_session=True)
    try:
        return child.wait()
    finally:
        stop_session(child)


if __name__ == "__main__":
    sys.exit(main())
