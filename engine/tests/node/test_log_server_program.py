"""An operator names the log server's program, and the node checks its version."""

import shutil

import pytest
from flowplane_engine.storage.log.program import find_program
from tests.node.process import NodeProcess, run_command


def test_the_named_program_stores_the_log(tmp_path):
    program = shutil.copy(find_program(), tmp_path / "nats-server")

    with NodeProcess(tmp_path / "data", "--log-server-program", program) as node:
        node.deploy()
        assert node.log_server().exe() == str(program)


@pytest.mark.parametrize(
    ("output", "words"),
    [
        ("nats-server: v2.9.10", "is nats-server 2.9.10, and the engine needs 2.15.1 or a later 2.x"),
        ("nats-server: v3.0.0", "is nats-server 3.0.0"),
        ("nats 0.2.4", "does not report a version"),
        (None, "missing or not executable"),
    ],
)
def test_an_unfit_program_is_refused_before_the_folder_is_touched(tmp_path, output, words):
    program = tmp_path / "nats-server"
    if output:
        program.write_text(f"#!/bin/sh\necho {output}")
        program.chmod(0o755)

    ended = run_command("--data", tmp_path / "data", "--log-server-program", program)

    (line,) = ended.stderr.splitlines()
    assert words in line
    assert not (tmp_path / "data").exists()


@pytest.mark.parametrize(("version", "is_outdated"), [("2.15.3", True), ("2.15.4", False)])
def test_an_outdated_log_server_works_and_is_reported(tmp_path, version, is_outdated):
    program = tmp_path / "nats-server"
    program.write_text(
        f'#!/bin/sh\n[ "$1" = --version ] && exec echo nats-server: v{version}\nexec "{find_program()}" "$@"'
    )
    program.chmod(0o755)

    with NodeProcess(tmp_path / "data", "--log-server-program", str(program)) as node:
        node.deploy()

        assert node.status()["log_server_version"] == version
        assert node.status()["is_log_server_outdated"] is is_outdated
        assert (f"log_server_outdated version={version} " in node.errors) is is_outdated
        assert f"flowplane_engine_log_server_outdated {is_outdated:.1f}" in node.request("/metrics")[1].decode()
