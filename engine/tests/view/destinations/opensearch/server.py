"""A real OpenSearch on loopback, from the Maven coordinates in pom.xml."""

import subprocess
from contextlib import contextmanager
from pathlib import Path

import httpx
from tests.servers.maven import java, provide_program

HERE = Path(__file__).parent
SHA256 = "300ea295476ea6fa36883083617a73ff4a0cddd64ffa1846b7ce5b966b458c30"


@contextmanager
def running_opensearch(folder):
    """Yield an HTTP client for it."""
    program = provide_program("opensearch", HERE / "pom.xml", SHA256, HERE / "Server.java")
    command = [*java(program, 512), "-Xms256m", "Server", folder]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        port = next(line.split()[1] for line in process.stdout if line.startswith("port "))
        with httpx.Client(base_url=f"http://127.0.0.1:{port}", trust_env=False, timeout=120) as client:
            yield client
