"""Runs Operaton on loopback, with PostgreSQL and its cheapest settings."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.servers.maven import provide_program

from tools.bench.engine_inside.peers.external_tasks import is_serving
from tools.bench.engine_inside.peers.servers import Server, serving
from tools.bench.engine_inside.processes import free_port

HERE = Path(__file__).parent
JARS_SHA256 = "19b6283bc6b6af007567222bbc9fe3dbed2c41817b0aa2e0de4769ae609b8c12"
SETTINGS = {
    "server.address": "127.0.0.1",
    "server.tomcat.threads.max": "20",
    "server.tomcat.max-keep-alive-requests": "-1",
    "spring.jmx.enabled": "false",
    "spring.datasource.username": "postgres",
    "spring.datasource.hikari.maximum-pool-size": "10",
    "operaton.bpm.history-level": "activity",
    "operaton.bpm.metrics.enabled": "false",
    "operaton.bpm.job-execution.core-pool-size": "1",
    "operaton.bpm.job-execution.max-pool-size": "2",
}


@contextmanager
def running_operaton(database: Server, folder: Path) -> Iterator[Server]:
    """Yield the server, whose address is that of its REST interface."""
    program = provide_program("operaton", HERE / "pom.xml", JARS_SHA256, HERE / "src" / "peer" / "Server.java")
    address = f"http://127.0.0.1:{(port := free_port())}/engine-rest"
    settings = {"server.port": str(port), "spring.datasource.url": f"jdbc:postgresql://{database.address}/postgres"}
    command = ["java", "-Xmx512m", "-XX:+UseSerialGC", "-cp", f"{program}:{program}/lib/*", "peer.Server"]
    command += (f"--{name}={value}" for name, value in (SETTINGS | settings).items())
    environment = {**os.environ, "SPRING_DATASOURCE_PASSWORD": database.password}
    with serving(command, lambda: is_serving(address), cwd=folder, env=environment) as pid:
        yield Server(pid, address)
