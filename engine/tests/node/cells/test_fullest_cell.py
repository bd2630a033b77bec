"""A cell that fills up shows at every node."""

import httpx
from tests.node.cells.cells import Cells

LARGE_BYTES = 500_000_000
# With this program, the link to a silent cell outlasts the test.
WITH_PATIENT_LINKS = """
from flowplane_engine.node.cells import other_cells
other_cells._DEAD_TICKS = 1000
from flowplane_engine.__main__ import main
main()
"""


def read_capacity(node):
    response = httpx.get(f"http://127.0.0.1:{node.port}/view/v1/capacity", trust_env=False, timeout=30)
    return response.raise_for_status().json()


def test_every_node_reports_the_fullest_cell_or_says_that_it_is_missing(tmp_path):
    with Cells(tmp_path) as cluster:
        with (cluster.nodes[1].folder / "large").open("wb") as file:
            file.truncate(LARGE_BYTES)

        def is_fullest_reported():
            reports = [read_capacity(node) for node in cluster.nodes.values()]
            return all(it["disk_size"] >= LARGE_BYTES and "missing_cells" not in it for it in reports)

        cluster.wait_until(is_fullest_reported)

        cluster.kill_cell(2)

        capacity = read_capacity(cluster.nodes[0])
        assert capacity["disk_size"] < LARGE_BYTES
        assert capacity["missing_cells"] == [2]


def test_the_report_does_not_wait_until_a_frozen_cell_loses_its_link(tmp_path):
    with Cells(tmp_path, program=("-c", WITH_PATIENT_LINKS)) as cluster, cluster.paused(1):
        assert read_capacity(cluster.nodes[0])["missing_cells"] == [2]
        assert cluster.nodes[0].status()["unreachable_cells"] == []
