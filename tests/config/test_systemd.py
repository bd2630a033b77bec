"""The units that docs/production.md installs."""

import re

import pytest

from embedded.setup import CHECKOUT

UNITS = CHECKOUT / "config" / "systemd"


def read_unit(name):
    return dict(re.findall(r"^(\w+)=(.*)", (UNITS / name).read_text(), re.MULTILINE))


@pytest.mark.parametrize("process", ["worker", "clock"])
def test_units_that_start_engines_leave_them_running(process):
    unit = read_unit(f"flowplane-{process}.service")
    assert (unit["KillMode"], unit["OOMPolicy"]) == ("process", "continue")
    assert not unit.keys() & {"PrivateTmp", "DynamicUser", "RuntimeDirectory", "SendSIGKILL"}


def test_the_target_starts_and_stops_every_unit():
    services = {file.name: read_unit(file.name)["PartOf"] for file in UNITS.glob("*.service")}
    assert services == dict.fromkeys(read_unit("flowplane.target")["Wants"].split(), "flowplane.target")
