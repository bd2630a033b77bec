"""Runs the same external tasks with the same client here and on Camunda 7.24.0, and counts every process."""

from __future__ import annotations

import os
import ssl
import time
from argparse import Namespace
from collections.abc import Iterator
from contextlib import AsyncExitStack, contextmanager
from functools import partial

import uvloop
from tests.servers.camunda7 import build_command
from tests.servers.maven import CHEAP

from tools.bench.engine_inside.costs import CLIENTS, Cost, count_cluster, interleave
from tools.bench.engine_inside.figures import Figure
from tools.bench.engine_inside.peers.comparison import count_servers, print_costs
from tools.bench.engine_inside.peers.external_tasks import connected, is_serving, warm_up
from tools.bench.engine_inside.peers.servers import Server, running_postgres, serving
from tools.bench.engine_inside.processes import free_port
from tools.bench.engine_inside.running_cluster import running_cluster
from tools.bench.engine_inside.running_node import RunningNode
from tools.bench.support.sizes import sized

WARM_UP_ORDERS = sized(10_000, tiny=0)
HEAP_MEGABYTES = 1024
SETTINGS = {
    "server.tomcat.max-keep-alive-requests": "-1",
    "spring.datasource.username": "postgres",
    # The lowest level that keeps variables, as our history does.
    "camunda.bpm.history-level": "audit",
    # Its defaults. The tests make the job executor poll more often.
    "camunda.bpm.job-execution.wait-time-in-millis": "5000",
    "camunda.bpm.job-execution.max-wait": "60000",
}


def measure_camunda7(template: RunningNode, options: Namespace) -> list[Figure]:
    """Print what an order costs both engines, and compare them."""
    theirs, ours = uvloop.run(_run_both(template, options))
    print_costs({"Camunda 7.24.0, on PostgreSQL": theirs, "Flowplane, through /engine-rest": ours})
    method = f"after {options.warm_up:,} orders to warm up Java"
    servers = (ours.sum_ms() - ours.sum_ms(CLIENTS)) / (theirs.sum_ms() - theirs.sum_ms(CLIENTS))
    return [
        Figure("rate beside Camunda 7", ours.rate / theirs.rate, 10, "x", method, is_at_most=False),
        Figure("CPU beside Camunda 7", ours.sum_ms() / theirs.sum_ms(), 0.1, "x", "all processes"),
        Figure("CPU of the servers beside Camunda 7", servers, None, "x", "all processes but the client"),
    ]


async def _run_both(template: RunningNode, options: Namespace) -> list[Cost]:
    async with AsyncExitStack() as stack:
        database = stack.enter_context(running_postgres(options.postgres))
        server = stack.enter_context(running_camunda7(database))
        run = await stack.enter_async_context(connected(server.address))
        await warm_up(run, options.warm_up)
        theirs = count_servers(run, time.process_time, server=server, database=database)

        (node,) = stack.enter_context(running_cluster(template, 1, 1))
        trust = ssl.create_default_context(cafile=node.folder / "tls.crt")
        token = (node.folder / "token").read_text()
        run = await stack.enter_async_context(connected(f"https://{node.address}/engine-rest", trust, token))
        return await interleave([theirs, count_cluster(run, [node])], options.seconds)


@contextmanager
def running_camunda7(database: Server) -> Iterator[Server]:
    """Run Camunda 7.24.0 on a database, with the settings for a benchmark."""
    port = free_port()
    address = f"http://127.0.0.1:{port}/engine-rest"
    settings = SETTINGS | {"spring.datasource.url": f"jdbc:postgresql://{database.address}/postgres"}
    # The tests' flags make Java start sooner and run slower.
    command = [part for part in build_command(port, settings, HEAP_MEGABYTES) if part not in CHEAP]
    environment = {**os.environ, "SPRING_DATASOURCE_PASSWORD": database.password}
    with serving(command, partial(is_serving, address), env=environment) as pid:
        yield Server(pid, address)
