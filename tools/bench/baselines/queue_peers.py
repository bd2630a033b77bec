"""The baseline queues, each in a minimal configuration.

    celery -A tools.bench.baselines.queue_peers worker ...
        a Celery application without Django, its tasks without results
    python -m tools.bench.baselines.queue_peers
        a procrastinate worker

A task does nothing.
"""

from __future__ import annotations

import logging
import os
import time
from itertools import count

from celery import Celery
from procrastinate import App, PsycopgConnector
from redis import Redis

BROKER_VARIABLE, DATABASE_VARIABLE, LOGS_VARIABLE = "BENCH_BROKER", "BENCH_PROCRASTINATE", "BENCH_LOGS"
# As many as the product's worker has threads.
CONCURRENCY = 4
DONE = "bench.done"

# In a process that also loads the product's Celery application, that one must stay current.
app = Celery("bare", broker=os.environ.get(BROKER_VARIABLE), set_as_current=False)
app.conf.task_ignore_result = True
app.conf.task_default_queue = "bare"
app.conf.broker_connection_retry_on_startup = True

jobs = App(connector=PsycopgConnector(conninfo=os.environ.get(DATABASE_VARIABLE, "")))

_clients: list[Redis] = []
_counted = count(1)


def redis_client() -> Redis:
    """Return this process's Redis client, which reports results to the benchmark."""
    if not _clients:
        _clients.append(Redis(unix_socket_path=os.environ[BROKER_VARIABLE].removeprefix("redis+socket://")))
    return _clients[0]


@app.task(name="bare.noop")
def noop(last: int) -> None:
    """Do nothing, except that the last expected task reports completion."""
    if next(_counted) == last:
        redis_client().lpush(DONE, last)


@app.task(name="bare.ping")
def ping(key: str) -> None:
    """Report the task's start time."""
    redis_client().lpush(key, time.time())


@app.task(name="bare.nap")
def nap(seconds: float) -> None:
    """Take as long as a reconciliation in the slow region."""
    time.sleep(seconds)


@jobs.task(name="bare.noop", queue="bare")
async def job(number: int) -> None:
    """Do nothing."""


if __name__ == "__main__":
    logging.basicConfig(level=logging.WARNING)
    jobs.run_worker(concurrency=CONCURRENCY)
