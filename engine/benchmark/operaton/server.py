"""Runs Operaton on loopback, with a file database (H2) and its cheapest settings."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import time
from pathlib import Path

import requests

from benchmark.processes import cpu_seconds, free_port

HERE = Path(__file__).parent
START_SECONDS = 180
SETTINGS = {
    "server.address": "127.0.0.1",
    "server.tomcat.threads.max": "20",
    "server.tomcat.max-keep-alive-requests": "-1",
    "spring.jmx.enabled": "false",
    "spring.datasource.username": "sa",
    "spring.datasource.hikari.maximum-pool-size": "10",
    "operaton.bpm.history-level": "activity",
    "operaton.bpm.metrics.enabled": "false",
    "operaton.bpm.job-execution.core-pool-size": "1",
    "operaton.bpm.job-execution.max-pool-size": "2",
}


class RunningOperaton:
    """Runs until the block ends."""

    def __init__(self, folder: Path) -> None:
        """Keep the database in this folder."""
        self._folder = folder
        port = free_port()
        self._settings = SETTINGS | {
            "server.port": str(port),
            "spring.datasource.url": f"jdbc:h2:file:{folder}/database",
        }
        self.address = f"http://127.0.0.1:{port}/engine-rest"

    def __enter__(self) -> RunningOperaton:
        program = _provide_program()
        self._folder.mkdir(parents=True, exist_ok=True)
        log = self._folder / "operaton.log"
        command = ["java", "-Xmx512m", "-XX:+UseSerialGC", "-cp", f"{program}/classes:{program}/lib/*", "peer.Server"]
        with log.open("wb") as output:
            self._process = subprocess.Popen(
                [*command, *(f"--{name}={value}" for name, value in self._settings.items())],
                cwd=self._folder,
                stdout=output,
                stderr=output,
            )
        end = time.monotonic() + START_SECONDS
        while not self._is_ready():
            if self._process.poll() is not None or time.monotonic() > end:
                self._process.kill()
                raise RuntimeError(f"Operaton did not start:\n{log.read_text()[-2000:]}")
            time.sleep(0.5)
        return self

    def __exit__(self, *_: object) -> None:
        self._process.terminate()
        self._process.wait(60)

    def cpu_seconds(self) -> float:
        """Return the CPU time so far."""
        return cpu_seconds([self._process.pid])

    def _is_ready(self) -> bool:
        try:
            return requests.get(f"{self.address}/engine", timeout=5).ok
        except requests.RequestException:
            return False


def _provide_program() -> Path:
    """Download the dependencies in `pom.xml` into the cache, once, and compile the launcher class."""
    cache = Path(os.environ.get("FLOWPLANE_CACHE") or Path.home() / ".cache" / "flowplane")
    program = cache / "operaton-1.0.3"
    if not program.exists():
        if shutil.which("mvn") is None or shutil.which("javac") is None:
            raise RuntimeError("Operaton needs Maven and a JDK. Install the packages maven and default-jdk-headless.")
        unfinished = program.with_suffix(".unfinished")
        shutil.rmtree(unfinished, ignore_errors=True)
        copy: list[str | Path] = ["mvn", "-q", "-B", "-f", HERE / "pom.xml", "dependency:copy-dependencies"]
        subprocess.run(
            [*copy, "-DincludeScope=runtime", f"-DoutputDirectory={unfinished}/lib"], check=True, stdout=sys.stderr
        )
        compile_class: list[str | Path] = ["javac", "-cp", f"{unfinished}/lib/*", "-d", unfinished / "classes"]
        subprocess.run([*compile_class, HERE / "src" / "peer" / "Server.java"], check=True)
        unfinished.rename(program)
    return program
