"""The test engine's process, as a child of a customer's tests."""

import os
import subprocess
import sys

import psutil
from flowplane_engine.pytest_plugin.process import running_engine
from tests.node.process import ROOT
from tests.view.client import has_ended

from tests.waiting import wait_until

KILLED_TESTS = """
from flowplane_engine.pytest_plugin.process import running_engine
with running_engine() as url:
    print(url, flush=True)
    input()
"""


def test_its_start_runs_no_fork_handlers():
    """Those of a gRPC client with open channels can abort the child."""
    forks = []
    os.register_at_fork(before=lambda: forks.append("fork"))
    with running_engine() as url:
        assert (url.startswith("http"), forks) == (True, [])


def test_it_ends_with_killed_tests():
    pipe = subprocess.PIPE
    with subprocess.Popen([sys.executable, "-c", KILLED_TESTS], cwd=ROOT, stdin=pipe, stdout=pipe) as tests:
        assert tests.stdout.readline()
        (engine,) = psutil.Process(tests.pid).children()
        tests.kill()
    wait_until(lambda: has_ended(engine))
