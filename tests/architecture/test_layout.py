"""Packages and modules stay small, and what a release documented stays where it was."""

import subprocess
import sys
from collections import Counter
from importlib.util import find_spec
from pathlib import Path

import pytest

from tests.sources import list_sources

ROOT = Path(__file__).resolve().parents[2]
MAX_FLAT_MODULES = 12
MAX_MODULES_IN_A_FOLDER = 25
MAX_LINES = 500
DOCUMENTED_MODULES = """
    config.archive config.asgi config.celery config.hypercorn config.settings config.wsgi
    provisioning.backends.base provisioning.outage provisioning.planner provisioning.policy provisioning.sql
    provisioning.workflows tenants.scoping embedded.environment embedded.setup
    flowplane_engine.pytest_plugin flowplane_engine.support.exit_codes
    bench.api bench.console_pages bench.idle_clusters bench.queue
"""


@pytest.mark.parametrize("package", ["config", "provisioning"])
def test_a_package_has_few_flat_modules(package):
    modules = sorted(path.name for path in (ROOT / package).glob("*.py"))
    assert len(modules) <= MAX_FLAT_MODULES, f"Move one of these into the folder of its job: {modules}"


def test_no_folder_has_too_many_modules():
    paths = [Path(name) for name in list_sources(ROOT) if name.endswith(".py")]
    modules = [path for path in paths if not {"tests", "migrations", "__init__.py"} & set(path.parts)]
    counts = Counter(str(path.parent) for path in modules)
    crowded = {folder: count for folder, count in counts.items() if count > MAX_MODULES_IN_A_FOLDER}
    assert not crowded, f"Group the modules of these folders by their job: {crowded}"


def test_no_module_is_too_long():
    names = [name for name in list_sources(ROOT) if name.endswith(".py") and "tests" not in Path(name).parts]
    # A squashed migration lists all models of an app, and nobody edits it.
    names = [name for name in names if "_squashed_" not in name]
    too_long = [name for name in names if (ROOT / name).read_bytes().count(b"\n") > MAX_LINES]
    assert not too_long, f"Split these by job: {too_long}"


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
