"""What a release documented stays where it was."""

import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
DOCUMENTED_MODULES = """
    config.archive config.asgi config.celery config.hypercorn config.settings config.wsgi
    provisioning.backends.base provisioning.outage provisioning.planner provisioning.policy provisioning.sql
    provisioning.workflows tenants.scoping embedded.environment embedded.setup
    flowplane_engine.pytest_plugin flowplane_engine.support.exit_codes
    bench.api bench.console_pages bench.idle_clusters bench.queue
"""


@pytest.mark.parametrize("module", DOCUMENTED_MODULES.split())
def test_a_documented_module_keeps_its_name(module):
    assert find_spec(module).origin


@pytest.mark.product
@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("bench.api --help", "--rows"),
        ("testbed --help", "around"),
        ("config.archive secrets --help", "--identity"),
        ("embedded bench --", "Specify a command"),
    ],
)
def test_a_documented_command_starts(command, expected):
    argv = [sys.executable, "-m", *command.split()]
    result = subprocess.run(argv, cwd=ROOT, env={}, capture_output=True, text=True, check=False)
    assert expected in result.stdout + result.stderr
