"""A pytest plugin for runs with pytest-xdist: each worker gets its own servers, and slow files start first."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest

from tools.testbench import Testbench

# A slow file that starts last would run alone at the end. Every run prints its slowest files.
FIRST = (
    "tests/config/test_installation.py",
    "tests/embedded/test_demo.py",
    "tests/architecture/test_access.py",
    "tests/command/test_wheel.py",
    "tests/provisioning/test_kills.py",
    "tests/provisioning/backends/test_contract.py",
    "tests/released/",
    # These start their own stacks. Later, the worker's shared stack would idle beside them.
    "tests/e2e/test_cells.py",
    "tests/e2e/test_moves.py",
    "tests/e2e/test_pairs.py",
    "tests/e2e/test_stale_database.py",
    "tests/e2e/test_database_clock.py",
    # A worker stops its shared stack when it leaves the package, so the package must stay together.
    "tests/e2e/test_console_pages.py",
    "tests/e2e/test_no_workflow_state.py",
    "tests/e2e/test_view_journey.py",
    "tests/e2e/",
    "tests/embedded/test_backups.py",
    "tests/architecture/",
    "tests/console/",
    "tests/provisioning/",
)


def pytest_xdist_setupnodes(config: pytest.Config, specs) -> None:
    """Start a test bench for each worker but the first, which uses the existing one.

    A database per worker is not enough: roles, their settings and the connection limit are server-wide.
    """

    def start_bench(spec) -> None:
        bench = Testbench()
        config.add_cleanup(bench.stop)
        spec.env.update(bench.start_for_tests())

    with ThreadPoolExecutor() as pool:
        list(pool.map(start_bench, specs[1:]))


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Move slow files to the front. The tests of a file keep their order."""

    def rank(item: pytest.Item) -> int:
        return next((index for index, path in enumerate(FIRST) if item.nodeid.startswith(path)), len(FIRST))

    if hasattr(config, "workerinput"):
        items.sort(key=rank)
