"""One request backs up all cells as of one moment, and they are restored and rolled back together."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from tests.formats.recorded import LAST_COMMITS, check_out
from tests.node.backup.cells.restores import assert_instances, create_everywhere, create_in_last_cell, restart_all
from tests.node.backup.moves import is_listening, launched
from tests.node.backup.store import back_up, with_limit
from tests.node.cells.cells import Cells
from tests.node.process import has_unhandled_failure
from tests.node.releases import later_release

pytestmark = pytest.mark.faults


@pytest.mark.parametrize("replicas", [1, 3])
def test_a_backup_never_has_a_clients_later_command_without_its_earlier_ones(tmp_path, prefix, replicas):
    created = []
    with Cells(tmp_path, *prefix.options, partitions=2, replicas=replicas) as cluster, ThreadPoolExecutor() as pool:
        cluster.deploy()
        created.append(cluster.create_on(4))
        # Two nodes of different cells coordinate at the same time.
        backups = [pool.submit(back_up, cluster.nodes[cluster.nodes_of(cell)[-1]], cell) for cell in (1, 2)]
        while not all(backup.done() for backup in backups):
            created.append(cluster.create_on((1, 3, 2, 4)[len(created) % 4]))
        assert [backup.result() for backup in backups] == ["done"] * 2, cluster.errors()
        assert not has_unhandled_failure(cluster.errors())

    for number in (1, 2):
        with Cells(tmp_path / f"copy-{number}", *prefix.restoring(number), partitions=2) as copy:
            assert_instances(copy, created[: max(copy.count_instances(), 1)])


def test_a_backup_needs_every_cell_and_builds_on_no_cells_damaged_segment(tmp_path, prefix):
    program = with_limit("flowplane_engine.node.backup.writer", "_RETRY_SECONDS", 0.1)
    with Cells(tmp_path, *prefix.options, program=program) as cluster:
        first, second = cluster.nodes.values()
        cluster.deploy()
        created = create_everywhere(cluster)
        assert back_up(first, 1) == "done", cluster.errors()
        (segment,) = prefix.folder.glob("archive/*/cell-2/*")
        prefix.write(segment, segment.read_bytes()[:-1] + b"!")
        cluster.kill_cell(2)
        assert (back_up(first, 2), (prefix.folder / "1/2").exists()) == ("cell_unavailable", False)
        cluster.start_cell(2)

        assert back_up(first, 2) == "done"

        assert [number for number, _ in second.status()["damaged_backups"]] == [1]
        # A node downloads no other cell's segments.
        assert [prefix.fetch(node, 1) for node in (first, second)] == ["done", "backup_damaged"]
        assert prefix.manifest(2)["counts"][-1].items() >= {"instances": 2, "jobs": 2, "processes": 1}.items()
        create_everywhere(cluster)
        restart_all(cluster, *prefix.restoring(2))
        assert_instances(cluster, created)

    with launched(tmp_path / "one-cell", "--partitions", "2", *prefix.restoring(2)) as other:
        assert (other.wait(), "it has more cells" in other.errors) == (11, True)
        other.launch(*check_out(LAST_COMMITS["1.7.0"], tmp_path))
        assert (other.wait(), "a later release wrote it" in other.errors) == (11, True)


def test_a_cell_is_free_for_the_next_backup_when_the_coordinating_node_dies(tmp_path, prefix, store):
    with Cells(tmp_path, *prefix.options) as cluster:
        first, second = cluster.nodes.values()
        with store.frozen():
            second.request("/backup?number=1", "POST")
            cluster.wait_until(lambda: any(first.folder.glob("unfinished/*")))
            cluster.kill_cell(2)
            cluster.wait_until(lambda: not any(first.folder.glob("unfinished/*")))
        cluster.start_cell(2)

        assert back_up(first, 1) == "done"


def test_a_restore_that_only_one_cell_has_made_takes_no_commands_and_rolls_back(tmp_path, prefix):
    with Cells(tmp_path, *prefix.options) as cluster:
        first = cluster.nodes[0]
        cluster.deploy()
        assert back_up(first) == "done"
        created = create_everywhere(cluster)
        first.stop()
        cluster.launch(0, *prefix.restoring(1))
        first.wait_until(lambda: first.status()["state"] == "serving")

        assert first.status()["unreachable_cells"] == [2]
        assert (is_listening(first), first.request("/previous/delete", "POST")[0]) == (False, 503)

        restart_all(cluster, *prefix.options, "--data-epoch", "0")
        assert_instances(cluster, created)
        assert first.request("/previous/delete", "POST")[0] == 200


def test_no_cell_goes_back_to_its_data_from_before_an_upgrade(tmp_path):
    with Cells(tmp_path) as cluster:
        second = cluster.nodes[1]
        second.stop()
        cluster.start(1, program=later_release())
        cluster.deploy()
        second.stop()
        (second.folder / "format").write_text("99")

        assert second.fail_to_start()[0] == 5


def test_backups_from_before_and_after_a_growth_are_restored_and_a_cell_joins_without_any(tmp_path, prefix):
    with Cells(tmp_path, *prefix.options, cells=1) as cluster:
        cluster.deploy()
        early = {cluster.create()}
        assert back_up(cluster.nodes[0], 1) == "done"
        cluster.grow(2)
        late = create_in_last_cell(cluster)
        assert back_up(cluster.nodes[1], 2) == "done", cluster.errors()
        assert [prefix.manifest(number)["format"] for number in (1, 2)] == [3, 5]

        restart_all(cluster, *prefix.restoring(1))
        cluster.wait_until_grown()
        assert_instances(cluster, early)
        assert json.loads(cluster.nodes[1].request("/usage")[1])["instances_inherited"] == []
        assert max(create_in_last_cell(cluster)) > max(late)
        assert back_up(cluster.nodes[0], 3) == "done"

        restart_all(cluster, *prefix.restoring(2, timeline=2))
        prefix.delete("1/2/manifest.json")
        cluster.set_cells(3)
        restart_all(cluster, *cluster.options)
        cluster.launch(2, "--new-cell", "yes")
        cluster.wait_until_grown()
        assert_instances(cluster, early | late | create_in_last_cell(cluster))
