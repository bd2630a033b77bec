"""The seal, the final backup and the fence of a move cover all cells."""

from contextlib import ExitStack

import pytest
from tests.node.backup.cells.restores import assert_instances, create_everywhere
from tests.node.backup.moves import is_listening, post, unseal, wait_for_prefetch, wait_until_sealed
from tests.node.backup.store import back_up, with_limit
from tests.node.cells.cells import Cells
from tests.seeds import sample

pytestmark = pytest.mark.faults


@pytest.mark.parametrize("replicas", sample([1, 3], in_ci=[1]))
def test_cells_move_under_one_seal_and_stop_together_once_they_are_replaced(tmp_path, prefix, replicas):
    never = with_limit("flowplane_engine.node.moves.fence", "POLL_SECONDS", 10**6)
    source = Cells(tmp_path / "source", *prefix.options, "--placement=0", replicas=replicas, program=never)
    with source, ExitStack() as stack:
        first = source.nodes[0]
        source.deploy()
        created = create_everywhere(source)
        assert back_up(first, 1) == "done"
        target = stack.push(Cells(tmp_path / "target", *prefix.restoring(2, 7), "--prefetch=1", "--placement=7"))
        for node_id in (0, 1):
            target.launch(node_id)
        for node_id, node in target.nodes.items():
            wait_for_prefetch(node)
            assert node.status()["node_id"] == node_id
        # The target must not download these again.
        for segment in list(prefix.folder.glob("archive/*/*/*")):
            prefix.write(segment, b"prefetched")
        created |= create_everywhere(source)

        source.kill_cell(2)
        first.wait_until(lambda: post(first, "seal", 7) == 200)
        first.wait_until(lambda: "listener_closed" in first.errors)
        assert not first.status()["is_sealed"]
        source.start_cell(2)
        wait_until_sealed(first, 7)
        assert not any(map(is_listening, source.nodes.values()))
        assert back_up(first, 2) == "done"
        for node in target.nodes.values():
            wait_until_sealed(node, 7)
        unseal(target.nodes[1], 7)

        target.wait_until(lambda: is_listening(target.nodes[0]))
        assert_instances(target, created)
        # Only the node that is asked for a backup learns of the owner from the store.
        prefix.write("owner", b"7")
        first.request("/backup?number=3", "POST")
        assert {node.wait() for node in source.nodes.values()} == {15}
        assert not (prefix.folder / "1/3").exists()
