"""The pages that a node cuts without the view continue those of the view."""

from flowplane_engine.core.partitioning import PARTITION_SHIFT
from flowplane_engine.node.gateway.search import Search, cut_page


def test_keys_of_different_lengths_are_sorted_as_numbers():
    rows = [{"userTaskKey": str(partition << PARTITION_SHIFT)} for partition in (1, 4, 5, 32)]
    search = Search(b"{}", [("userTaskKey", False)], 0, 10, [rows[0]["userTaskKey"]])
    assert cut_page(reversed(rows), search) == rows[1:]
