"""Each cell gets its own history, settings and erasures back, after a move and after a restore."""

import gzip

import pytest
from tests.node.backup.cells.restores import create_everywhere, create_in_last_cell, restart_all
from tests.node.backup.moves import seal, unseal, wait_until_sealed
from tests.node.backup.store import back_up
from tests.node.cells.cells import Cells
from tests.node.rest.client import result_of
from tests.view.client import ViewClient

pytestmark = pytest.mark.faults

VIEW = "--view", "yes"


def complete_everywhere(cluster):
    """Return instances that only the history has."""
    created = create_everywhere(cluster)
    for job in cluster.wait_for_jobs("pay", created).values():
        cluster.complete(job)
    cluster.wait_for_views(is_idle=True)
    return created


def read_history(cluster):
    cluster.wait_for_views(is_idle=True)
    with ViewClient(cluster.nodes[0].port) as client:
        return set(map(int, client.keys()))


def test_a_move_keeps_the_history_and_settings_of_every_cell(tmp_path, prefix):
    with Cells(tmp_path / "source", *VIEW, *prefix.options) as source, ViewClient(source.nodes[0].port) as client:
        source.deploy()
        in_checkpoints = complete_everywhere(source)
        source.wait_until(lambda: client.request("PATCH", "retention", json={"completed_days": 3}).is_success)
        assert back_up(source.nodes[0], 1) == "done"
        in_logs = complete_everywhere(source)
        seal(source.nodes[1], 7)
        assert back_up(source.nodes[1], 2) == "done"
        assert all(part["archive"]["documents"] for part in prefix.manifest(2)["cells"])

    with Cells(tmp_path / "target", *VIEW, *prefix.restoring(2, 7), "--prefetch=1") as target:
        wait_until_sealed(target.nodes[0], 7)
        unseal(target.nodes[0], 7)

        assert read_history(target) == in_checkpoints | in_logs
        with ViewClient(target.nodes[0].port) as client:
            assert client.ask("retention")["completed_days"] == 3


def test_a_later_erasure_in_a_further_cell_is_applied_to_a_restore(tmp_path, prefix):
    with Cells(tmp_path / "lost", *VIEW, *prefix.options) as lost, ViewClient(lost.nodes[0].port) as client:
        lost.deploy()
        kept = complete_everywhere(lost)
        erased = lost.create_on(2, {"note": "canary"})
        assert back_up(lost.nodes[0], 1) == "done"
        assert read_history(lost) == {*kept, erased}
        result_of(client.request("POST", "erasures", json={"instances": [str(erased)], "cancel_running": True}))
        lost.wait_until(lambda: client.ask("erasures")["items"][0]["state"] == "clean")
        assert back_up(lost.nodes[0], 2) == "done"
    segments = sorted(prefix.folder.glob("archive/*/cell-2/*"))
    assert [b"canary" in gzip.decompress(it.read_bytes()) for it in segments] == [True, False]

    with Cells(tmp_path / "new", *VIEW, *prefix.restoring(1)) as restored:
        restored.wait_until(lambda: read_history(restored) == kept)
        assert restored.poll("pay") == []


def test_a_cell_that_a_backup_lacks_forgets_its_history(tmp_path, prefix):
    with Cells(tmp_path, *VIEW, *prefix.options, cells=1) as cluster:
        cluster.deploy()
        early = complete_everywhere(cluster)
        assert back_up(cluster.nodes[0]) == "done"
        cluster.grow(2)
        assert early | create_in_last_cell(cluster) == read_history(cluster)

        restart_all(cluster, *VIEW, *prefix.restoring(1))

        cluster.wait_until_grown()
        assert early | create_in_last_cell(cluster) == read_history(cluster)
