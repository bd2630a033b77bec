"""The units and settings that docs/admin/install-server.md installs."""

import re
import subprocess

import pytest

from embedded.setup import CHECKOUT
from flowplane.command.subcommands import SUBCOMMANDS

UNITS = CHECKOUT / "config" / "systemd"


def read_unit(name):
    return dict(re.findall(r"^(\w+)=(.*)", (UNITS / name).read_text(), re.MULTILINE))


@pytest.mark.parametrize("process", ["worker", "clock"])
def test_units_that_start_engines_leave_them_running(process):
    unit = read_unit(f"flowplane-{process}.service")
    assert (unit["KillMode"], unit["OOMPolicy"]) == ("process", "continue")
    assert not unit.keys() & {"PrivateTmp", "DynamicUser", "RuntimeDirectory", "SendSIGKILL"}


@pytest.mark.parametrize("process", ["web", "worker", "clock", "watch"])
def test_units_start_subcommands_which_a_checkout_and_a_wheel_both_have(process):
    command = read_unit(f"flowplane-{process}.service")["ExecStart"].split()
    assert command[1:4] == ["-m", "flowplane", process]
    assert process in {subcommand.name for subcommand in SUBCOMMANDS}


def test_the_target_starts_and_stops_every_unit():
    services = {file.name: read_unit(file.name)["PartOf"] for file in UNITS.glob("*.service")}
    assert services == dict.fromkeys(read_unit("flowplane.target")["Wants"].split(), "flowplane.target")


def test_a_second_run_of_the_script_keeps_the_keys(tmp_path):
    page = (CHECKOUT / "docs/admin/install-server.md").read_text()
    (script,) = [it for it in re.findall(r"```sh\n(.*?)```", page, re.DOTALL) if "openssl req" in it]
    script = re.sub("/(etc|srv)/flowplane", str(tmp_path), script).replace("flowplane engine install", "true")

    def run():
        subprocess.run(["sh", "-ec", script], check=True, capture_output=True)
        return [(tmp_path / name).read_text() for name in ("flowplane.env", "ca.key")]

    assert run() == run()
