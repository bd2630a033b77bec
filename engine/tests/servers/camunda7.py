"""A real Camunda 7.24.0 on loopback, from Maven coordinates: its REST API, with Spin's JSON."""

from base64 import b64decode
from contextlib import contextmanager
from pathlib import Path

import httpx
from tests.servers.maven import java, provide_program
from tests.servers.processes import reserve_port, serving

GRAALJS_SHA256 = "c6f6c238208416698dd5fcebb9fdd6e117f16de55e6b68c4e46e1370b4a3b9a1"
FILES = Path(__file__).parent / "camunda7_files"
SHA256 = "67f77d46dd3eb031c47a9717fe1e371538d268151103b5a6d32ed1284e8ae0cf"
# In UTC, no comparison would show what the zone of the JVM decides.
TIME_ZONE = "Europe/Berlin"
SETTINGS = {
    "server.address": "127.0.0.1",
    "spring.main.banner-mode": "off",
    "logging.level.root": "error",
    "spring.datasource.url": "jdbc:h2:mem:camunda;DB_CLOSE_DELAY=-1",
    "camunda.bpm.auto-deployment-enabled": "false",
    # Java's serialization stays the default. This only lets a test send values in it.
    "camunda.bpm.generic-properties.properties.javaSerializationFormatEnabled": "true",
    # The job executor polls without any pause if its first wait is longer than its longest one.
    "camunda.bpm.job-execution.wait-time-in-millis": "100",
    "camunda.bpm.job-execution.max-wait": "200",
    "camunda.bpm.generic-properties.properties.enforceHistoryTimeToLive": "false",
}


def build_command(port, settings=None, megabytes=512):
    """Return the command that runs the server. `settings` adds or replaces properties of Spring Boot."""
    program = provide_program("camunda7", FILES / "pom.xml", SHA256, FILES / "Server.java")
    properties = SETTINGS | {"server.port": port} | (settings or {})
    options = [f"--{name}={value}" for name, value in properties.items()]
    return [
        *java(program, megabytes),
        f"-Duser.timezone={TIME_ZONE}",
        "-Duser.language=en",
        "camunda7.Server",
        *options,
    ]


def decode_java(client, member):
    """Return an object of a response. If it is a variable in Java's serialization, it gets its value as JSON text."""
    details = member.get("valueInfo") or {}
    if details.get("serializationDataFormat") != "application/x-java-serialized-object":
        return member
    value = member.get("value")
    if isinstance(value, str):
        url = client.base_url.copy_with(path="/decode")
        value = client.post(url, content=b64decode(value)).raise_for_status().content.decode()
    return member | {"value": value, "valueInfo": details | {"serializationDataFormat": "application/json"}}


def _add_javascript(command):
    """Few tests need GraalJS, which is large, so it is no part of the program."""
    program = provide_program("graaljs", FILES.with_name("graaljs_files") / "pom.xml", GRAALJS_SHA256)
    index = command.index("-cp") + 1
    return [*command[:index], f"{command[index]}:{program}/lib/*", *command[index + 1 :]]


@contextmanager
def running_camunda7(settings=None, *, has_javascript=False):
    """Yield an HTTP client for /engine-rest of a Camunda 7 that keeps its data in memory."""
    prepare = _add_javascript if has_javascript else list
    with reserve_port() as port, serving(prepare(build_command(port, settings)), port):
        url = f"http://127.0.0.1:{port}/engine-rest"
        with httpx.Client(base_url=url, timeout=300, trust_env=False, verify=False) as client:
            # This release has no telemetry reporter, and so no setting for one. Another release must not bring it back.
            assert not client.get("/telemetry/configuration").json()["enableTelemetry"]
            yield client
