"""A real Zipkin on loopback, from Maven coordinates."""

from contextlib import contextmanager
from pathlib import Path

import httpx
from tests.servers.maven import java, provide_program
from tests.servers.processes import reserve_port, serving

POM = Path(__file__).parent / "zipkin_files" / "pom.xml"
SHA256 = "d8326e0ed4f43855dba81228f688554706e52578a7c782d9a90b73f8680654a1"


@contextmanager
def running_zipkin():
    """Yield an HTTP client for a Zipkin that keeps its spans in memory."""
    program = provide_program("zipkin", POM, SHA256, transitive=False)
    with reserve_port() as port:
        options = "--armeria.ports[0].ip=127.0.0.1", f"--armeria.ports[0].port={port}"
        options += "--armeria.ports[0].protocols[0]=http", "--logging.level.root=error"
        with (
            serving([*java(program, 128), "org.springframework.boot.loader.launch.JarLauncher", *options], port),
            httpx.Client(base_url=f"http://127.0.0.1:{port}", timeout=60, trust_env=False, verify=False) as client,
        ):
            yield client
