"""A cell that fills up shows at every node."""

import httpx
from tests.node.cells.cells import Cells

LARGE_BYTES = 500_000_000


def read_capacity(node):
    response = httpx.get(f"http://127.0.0.1:{node.port}/view/v1/capacity", trust_env=False, timeout=60)
    return response.raise_for_status().json()


def test_every_node_reports_the_fullest_cell_or_says_that_it_is_missing(tmp_path):
    with Cells(tmp_path) as cluster:
        with (cluster.nodes[1].folder / "large").open("wb") as file:
            file.truncate(LARGE_BYTES)

        for node in cluster.nodes.values():
            capacity = read_capacity(node)
            assert capacity["disk_size"] >= LARGE_BYTES
            assert "missing_cells" not in capacity

        cluster.kill_cell(2)

        capacity = read_capacity(cluster.nodes[0])
        assert capacity["disk_size"] < LARGE_BYTES
        assert capacity["missing_cells"] == [2]
