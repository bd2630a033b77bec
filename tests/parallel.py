"""A pytest plugin for runs with several workers: each gets servers of its own, and long files begin first."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest

from embedded.testbench import Testbench

# A long file that begins last would run alone at the end. `make test` prints the slowest files.
FIRST = (
    "tests/config/test_installation.py",
    "tests/embedded/test_demo.py",
    "tests/provisioning/test_kills.py",
    "tests/released/",
    "tests/e2e/",
    "tests/embedded/test_backups.py",
    "tests/provisioning/",
)


def pytest_xdist_setupnodes(config: pytest.Config, specs) -> None:
    """Leave this run's bench to the first worker, and start one for each of the others.

    A database each would not do: roles, their settings and the limit of connections belong to the server.
    """

    def equip(spec) -> None:
        bench = Testbench()
        config.add_cleanup(bench.stop)
        spec.env.update(bench.start_for_tests())

    with ThreadPoolExecutor() as pool:
        list(pool.map(equip, specs[1:]))


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Move long files to the front. The tests of a file keep their order."""

    def rank(item: pytest.Item) -> int:
        return next((place for place, path in enumerate(FIRST) if item.nodeid.startswith(path)), len(FIRST))

    if hasattr(config, "workerinput"):
        items.sort(key=rank)
