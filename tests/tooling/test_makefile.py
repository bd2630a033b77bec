"""`make help` is short, and benchmarks and crash tests are chosen by name."""

import os
import re
import subprocess

import pytest

from embedded.setup import CHECKOUT


def make(*arguments, **variables):
    environment = {"PATH": os.environ["PATH"], **variables}
    command = ["make", *arguments]
    return subprocess.run(command, cwd=CHECKOUT, env=environment, capture_output=True, text=True, check=False)


def list_targets(*arguments):
    return set(re.findall(r"^  make (\S+)", make("help", *arguments).stdout, re.MULTILINE))


def test_the_help_lists_the_common_targets_and_on_request_the_others():
    common, every = list_targets(), list_targets("ALL=1")

    assert {"demo", "check", "test", "test-all", "bench", "chaos"} <= common
    assert len(common) < 20
    assert every >= {*common, "terraform-provider", "testbed-up"}


@pytest.mark.parametrize(
    ("chosen", "earlier", "program"),
    [
        ("bench NAME=view", "bench-view", "tools.bench.view"),
        ("chaos NAME=product", "chaos-product", "tools.bench.chaos"),
        ("chaos NAME=operations", "chaos-operations", "tests/provisioning/simulation"),
        ("chaos NAME=region", "drill-region", "tools.bench.region_drill"),
        ("chaos NAME=static-stability", "static-stability", "test_static_stability.py"),
        ("test-all NAME=faults", "test-faults", "tests.runner faults"),
    ],
)
def test_a_name_runs_the_same_program_as_the_earlier_target(chosen, earlier, program):
    for arguments in (chosen, earlier):
        assert program in make("--dry-run", *arguments.split()).stdout.splitlines()[-1]


def test_an_unknown_name_fails_with_the_list_of_names():
    refused = make("bench", "NAME=wiew")

    assert refused.returncode != 0
    assert "There is no NAME=wiew" in refused.stderr
    assert "make bench NAME=view " in refused.stdout


@pytest.mark.parametrize(
    ("arguments", "advice"),
    [("bench view", "NAME=view"), ("chaos list", "NAME=list"), ("test NAME=faults", "make test-all NAME=faults")],
)
def test_a_misplaced_name_starts_nothing(arguments, advice):
    refused = make("--dry-run", *arguments.split())

    assert (refused.returncode, refused.stdout) == (2, "")
    assert advice in refused.stderr


def test_the_machines_name_in_the_environment_chooses_nothing():
    assert make("--dry-run", "test-all", NAME="laptop").stdout.endswith("tests.runner all\n")
