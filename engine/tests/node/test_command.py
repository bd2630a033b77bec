"""The command: a node that cannot run says why in one line."""

import subprocess
import sys

import httpx
import pytest
from flowplane_engine.node.settings import read_settings
from tests.node.process import ROOT, NodeProcess, run_command


@pytest.mark.parametrize(
    ("options", "words"),
    [
        (["--listen", "26500"], "'26500' is not HOST:PORT"),
        (["--tls-key", "key.pem"], "must be used together"),
        (["--audience", "shop"], "must be used together"),
        (["--disk-reserve", "1GB"], "not a number of megabytes"),
        (["--alert-delay", "0"], "not a number from 1 to 86400"),
        (["--webhook-networks", "10.0.0.1/8"], "give networks such as"),
        (["--tls-key", "no.key", "--tls-certificate", "no.crt"], "certificate cannot be used"),
        (["--token-keys", "no.json", "--audience", "shop"], "no.json cannot be read"),
    ],
)
def test_a_wrong_setting(tmp_path, options, words):
    ended = run_command("--data", tmp_path, "--listen", "127.0.0.1:0", *options)

    (line,) = ended.stderr.splitlines()
    assert ended.returncode == 2
    assert words in line


def test_an_option_wins_over_its_environment_variable():
    environment = {"FLOWPLANE_ENGINE_DATA": "here", "FLOWPLANE_ENGINE_LISTEN": "127.0.0.1:1"}

    settings = read_settings(["--listen", "[::1]:2"], environment)

    assert (settings.data.name, settings.listen.host, settings.listen.port) == ("here", "::1", 2)


def test_a_second_node_takes_neither_folder_nor_address(node, tmp_path):
    assert run_command("--data", node.folder, "--listen", "127.0.0.1:0").returncode == 3
    assert run_command("--data", tmp_path / "other", "--listen", f"127.0.0.1:{node.port}").returncode == 7

    node.deploy()
    assert node.status()["position"] == 1


def test_only_a_test_engine_has_a_clock_and_a_purge(node):
    paths = "actuator/cluster/purge", "actuator/clock/add", "v2/clock/reset"

    with httpx.Client(base_url=f"http://127.0.0.1:{node.port}", trust_env=False, timeout=60) as client:
        assert [client.post(path).status_code for path in paths] == [404, 404, 501]


def test_a_file_in_place_of_the_folder(tmp_path):
    (tmp_path / "file").touch()

    assert run_command("--data", tmp_path / "file").returncode == 4


def test_a_folder_with_a_long_and_unusual_name(tmp_path):
    folder = tmp_path / ("Aufträge $HOME " * 10)
    command = [sys.executable, "-m", "flowplane_engine", "--data", folder, "--listen", "127.0.0.1:0"]

    with subprocess.Popen(command, cwd=ROOT, stderr=subprocess.PIPE, text=True) as process:
        others = (line for line in process.stderr if "log_server_outdated" not in line)
        lines = [next(others) for _ in range(2)]
        process.terminate()

    assert "listening address=127.0.0.1:" in lines[0]
    assert "log_read" in lines[1]


def test_a_log_server_that_does_not_wait_for_the_disk_is_not_used(tmp_path):
    program = (
        "from flowplane_engine.storage.log import server; from flowplane_engine.__main__ import main;"
        "server._CONFIGURATION = server._CONFIGURATION.replace('always', '2m'); main()"
    )
    with NodeProcess(tmp_path / "data") as node:
        node.stop()
        node.launch("-c", program)

        node.wait_until(lambda: node.status()["reason"] == "log_server_failed")
        assert "before they are on disk" in node.errors
        assert node.request("/usage")[0] == 503
