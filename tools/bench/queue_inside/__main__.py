"""Run the measurements that the arguments name."""

from __future__ import annotations

import argparse
import logging
import os
import sys
from typing import cast

from django.db import connection
from procrastinate import App, SyncPsycopgConnector
from procrastinate.jobs import Status

from tools.bench.baselines import queue_peers
from tools.bench.queue_inside.counts import counts
from tools.bench.queue_inside.latency import fairness, latency
from tools.bench.queue_inside.processes import Workers, await_value, wait_until
from tools.bench.queue_inside.rows import create_cluster, is_open, make_owner, make_regions
from tools.bench.queue_inside.throughput import throughput
from tools.bench.queue_region import (
    IDLE,
    redis_client,
)
from tools.bench.support.formatting import (
    describe_machine,
)
from tools.bench.support.parts import Parts
from tools.bench.support.sizes import sized


def main() -> int:
    """Start the workers, run the selected measurements, print the results and stop the workers."""
    options = _arguments()
    logging.getLogger("procrastinate").setLevel(logging.WARNING)  # otherwise every submitted job logs a line
    parts = Parts()
    make_regions()
    database = SyncPsycopgConnector(conninfo=os.environ[queue_peers.DATABASE_VARIABLE])
    with queue_peers.jobs.replace_connector(database) as app, app.open():
        app.schema_manager.apply_schema()
        with Workers.running() as workers:
            _show_conditions()
            _warm_up(app)
            if options.only in ("", "latency"):
                with parts.measuring("latency"):
                    latency(options.probes)
            if options.only in ("", "throughput"):
                with parts.measuring("statements"):
                    counts(workers, app)
                with parts.measuring("throughput"):
                    throughput(workers, app, options.rounds, options.scale)
            if options.only in ("", "fairness"):
                with parts.measuring("fairness"):
                    fairness(workers, options.backlog, options.fairness_probes)
    parts.exit_if_failed()
    return 0


def _warm_up(app: App) -> None:
    """Wait until every worker has processed one item."""
    create_cluster(make_owner(), IDLE)
    queue_peers.ping.delay("bench.warm")
    job = app.tasks["bare.noop"].defer(number=0)
    wait_until(lambda: not is_open(), "The product's worker")
    await_value(redis_client(), "bench.warm")
    wait_until(lambda: app.job_manager.get_job_status(job) == Status.SUCCEEDED, "The procrastinate worker")


def _show_conditions() -> None:
    with connection.cursor() as cursor:
        cursor.execute("SELECT version(), current_setting('synchronous_commit'), current_setting('fsync')")
        version, synchronous, fsync = cursor.fetchone()
    server = " ".join(cast(str, version).split()[:2])
    print(f"{describe_machine()}; {server}, synchronous_commit {synchronous}, fsync {fsync}; Redis in memory.")
    print(f"Each worker one process with {queue_peers.CONCURRENCY} threads (procrastinate: as many jobs at once).\n")


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tools.bench.queue")
    parser.add_argument("--rounds", type=int, default=sized(9, tiny=1))
    parser.add_argument(
        "--scale", type=float, default=sized(1.0, tiny=0.01), help="round size factor; below 1 only for smoke tests"
    )
    parser.add_argument("--probes", type=int, default=sized(200, tiny=2), help="number of latency probes")
    parser.add_argument("--backlog", type=int, default=sized(1000, tiny=20))
    parser.add_argument("--fairness-probes", type=int, default=sized(40, tiny=1))
    parser.add_argument("--only", choices=["", "latency", "throughput", "fairness"], default="")
    return parser.parse_args()


if __name__ == "__main__":
    sys.exit(main())
