"""A cell that starts on empty folders or on older copies stops, and gives no key twice after a person's decision."""

import shutil

import pytest
from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.storage.folder import DataFolder
from flowplane_engine.storage.known_states import KnownStates
from tests.core.partitions import key_at
from tests.languages.bpmn.build import end, message, process, receive_task, service_task, start
from tests.node.backup.conftest import prefix, store
from tests.node.backup.store import back_up
from tests.node.cells.cells import Cells
from tests.node.cluster.lost_disks import ask_to_continue, decide_to_continue, wait_for_refusal
from tests.node.process import has_unhandled_failure
from tests.view.client import ViewClient
from tests.view.programs import CRASHING_VIEW
from tests.view.shared_settings.parts import CellClient

__all__ = ["prefix", "store"]

pytestmark = pytest.mark.faults

MAX_SKIPPED_KEYS = 10**10
SILENT_ABOUT_ERASURES = """
import asyncio
from flowplane_engine.__main__ import main
from flowplane_engine.node.partitions.peer_erasures import PeerErasures
PeerErasures._read_own = lambda *_: asyncio.Event().wait()
main()
"""
RECEIVE = process(start(), receive_task("wait", message("paid", "=order")), service_task("pay"), end())


def copy_folders(cluster, cell):
    for node_id in cluster.nodes_of(cell):
        cluster.kill_machine(node_id)
        copy = cluster.folder / f"copy-{node_id}"
        shutil.copytree(cluster.nodes[node_id].folder, copy, ignore=shutil.ignore_patterns("*.sock"))
    cluster.start_cell(cell)


def lose_folders(cluster, cell, *, is_alone=False):
    """Start a cell on its copies if it has any, and otherwise on empty folders. `is_alone` kills the other cell."""
    position = cluster.nodes[cluster.nodes_of(cell)[0]].status()["position"]
    witness = DataFolder(cluster.nodes[cluster.nodes_of(3 - cell)[0]].folder)
    cluster.wait_until(lambda: KnownStates(witness).find(cell).position >= position)
    for node_id in cluster.nodes if is_alone else cluster.nodes_of(cell):
        cluster.kill_machine(node_id)
    for node_id in cluster.nodes_of(cell):
        shutil.rmtree(cluster.folder / f"lost-{node_id}", ignore_errors=True)
        cluster.nodes[node_id].folder.rename(cluster.folder / f"lost-{node_id}")
        if (copy := cluster.folder / f"copy-{node_id}").exists():
            shutil.copytree(copy, cluster.nodes[node_id].folder)
        cluster.launch(node_id)


def continue_cell(cluster, cell):
    for node_id in reversed(cluster.nodes_of(cell)):
        assert wait_for_refusal(cluster.cell(cell), next_node=node_id)["is_outdated"]
        decide_to_continue(cluster, node_id)
        cluster.launch(node_id)
    cluster.wait_until_healthy()


def start_order(cluster, partition, number):
    """Start an order whose message belongs to the other cell."""
    order = key_at(3 - partition, 2, number)
    return {cluster.create_on(partition, {"order": order}): order}


@pytest.mark.parametrize(
    ("lost", "replicas", "has_copy"),
    [(1, 1, False), (1, 1, True), (2, 1, False), (2, 1, True), (1, 3, True), (2, 3, False)],
)
def test_a_cell_continues_only_after_a_decision(tmp_path, lost, replicas, has_copy):
    with Cells(tmp_path, replicas=replicas) as cluster:
        cluster.deploy(RECEIVE)
        orders = {}
        if has_copy:
            orders |= start_order(cluster, lost, 0)
            copy_folders(cluster, lost)
        (lost_key,) = start_order(cluster, lost, 1)
        orders |= start_order(cluster, 3 - lost, 0)

        lose_folders(cluster, lost)
        continue_cell(cluster, lost)

        cluster.deploy(RECEIVE)
        new = start_order(cluster, lost, 2)
        assert lost_key < min(new) < lost_key + MAX_SKIPPED_KEYS
        for order in (orders | new).values():
            cluster.publish("paid", order, message_id=order)
        assert cluster.wait_for_jobs("pay", orders | new).keys() == (orders | new).keys()
        assert not any(has_unhandled_failure(it.errors) for it in cluster.nodes.values()), cluster.errors()


@pytest.mark.parametrize("has_copy", [False, True])
def test_the_history_and_the_settings_go_on_after_each_of_two_losses(tmp_path, has_copy):
    def change_retention(days):
        with ViewClient(cluster.nodes[1].port) as client:
            cluster.wait_until(lambda: client.request("PATCH", "retention", json={"completed_days": days}).is_success)

    with Cells(tmp_path, "--view", "yes") as cluster:
        if has_copy:
            change_retention(40)
            copy_folders(cluster, 1)
        keys = []
        for days in (50, 60, 70):
            if keys:
                lose_folders(cluster, 1)
                continue_cell(cluster, 1)
            cluster.deploy()
            change_retention(days)
            keys += [cluster.create_on(2), cluster.create_on(1)]

        assert keys[1] < keys[3] < keys[5] < keys[1] + 2 * MAX_SKIPPED_KEYS
        with ViewClient(cluster.nodes[1].port) as client:
            assert set(map(int, client.keys())) == {*keys[::2], keys[5]}


def erase_after_copy(cluster, cell):
    """Put a cell back to before an erasure, and return the key of its other instance."""
    cluster.deploy()
    erased, kept = cluster.create_on(cell), cluster.create_on(cell)
    cluster.wait_for_views()
    copy_folders(cluster, cell)
    cluster.wait_for_views()
    with CellClient(cluster.nodes[0].port, retries=True) as client:
        path = "erasures/" + client.change("POST", "erasures", instances=[str(erased)], cancel_running=True)["id"]
        cluster.wait_until(lambda: client.ask(path)["state"] != "erasing")
    lose_folders(cluster, cell)
    return str(kept)


@pytest.mark.parametrize("lost", [1, 2])
def test_an_older_copy_shows_no_erased_instance_to_workers_or_searches(tmp_path, lost):
    with Cells(tmp_path, "--view", "yes") as cluster:
        kept = erase_after_copy(cluster, lost)

        continue_cell(cluster, lost)

        with CellClient(cluster.nodes[lost - 1].port, retries=True) as client:
            jobs = cluster.wait_until(lambda: client.take_jobs("pay"))
            assert [job["processInstanceKey"] for job in jobs] == [kept]
            assert client.keys(state="active") == [kept]


def test_an_older_copy_needs_neither_its_view_nor_another_cell_to_withhold_only_the_erased_jobs(tmp_path):
    with Cells(tmp_path, "--view", "yes") as cluster:
        kept = erase_after_copy(cluster, 2)
        decide_to_continue(cluster, 1)
        cluster.kill_cell(1)

        cluster.start(1, program=("-c", CRASHING_VIEW))

        expected = {int(kept), cluster.create_on(2)}
        assert cluster.wait_for_jobs("pay", expected).keys() == expected
        assert cluster.nodes[1].status()["view"] != "current"


def test_a_first_cell_continues_alone_only_if_a_person_insists_and_later_gets_its_erasures_back(tmp_path):
    with Cells(tmp_path, "--view", "yes") as cluster:
        kept = erase_after_copy(cluster, 1)
        wait_for_refusal(cluster.cell(1), next_node=0)
        cluster.kill_cell(2)
        assert ask_to_continue(cluster.nodes[0]) == (409, {"error": "erasures_unknown", "node_id": 0})
        assert cluster.nodes[0].status()["data_loss"]["lacks_erasures"]
        assert ask_to_continue(cluster.nodes[0], "?without_erasures=perhaps")[0] == 400
        assert decide_to_continue(cluster, 0, "?without_erasures=yes")["unreachable_cells"] == [2]

        cluster.start(0, 1)

        with CellClient(cluster.nodes[0].port, retries=True) as client:
            cluster.wait_until(lambda: client.keys() == [kept])


@pytest.mark.parametrize(("has_backup", "status"), [(False, 409), (True, 200)])
def test_a_store_stands_in_for_another_cell_only_with_a_backup(tmp_path, prefix, has_backup, status):
    with Cells(tmp_path, "--view", "yes", *prefix.options) as cluster:
        cluster.deploy()
        if has_backup:
            assert back_up(cluster.nodes[0]) == "done"
        lose_folders(cluster, 1)
        wait_for_refusal(cluster.cell(1), next_node=0)
        cluster.kill_cell(2)

        assert ask_to_continue(cluster.nodes[0])[0] == status


def test_no_decision_is_stored_while_another_cell_is_slow_to_send_its_erasures(tmp_path):
    with Cells(tmp_path) as cluster:
        cluster.deploy()
        cluster.create_on(2)
        cluster.kill_cell(1)
        cluster.start(0, program=("-c", SILENT_ABOUT_ERASURES))
        lose_folders(cluster, 2)
        wait_for_refusal(cluster.cell(2), next_node=1)

        answers = [ask_to_continue(cluster.nodes[1]) for _ in range(2)]

        assert answers == [(503, {"error": "not_ready"})] * 2
        assert "another cell has not sent its erasures" in cluster.nodes[1].errors


def test_a_first_cell_from_before_a_growth_continues_with_the_added_cell(tmp_path):
    with Cells(tmp_path, cells=1) as cluster:
        copy_folders(cluster, 1)
        cluster.grow(2)
        cluster.deploy(RECEIVE)

        lose_folders(cluster, 1)
        continue_cell(cluster, 1)

        cluster.deploy(process(start(), end(), process_id="later"))
        cluster.wait_until(lambda: partition_of_key(cluster.create(process_id="later")) == 2)


@pytest.mark.parametrize(("lost", "replicas"), [(1, 1), (2, 3)])
def test_an_empty_cell_that_requires_data_can_continue_once_another_cell_answers(tmp_path, lost, replicas):
    with Cells(tmp_path, replicas=replicas) as cluster:
        cluster.deploy(RECEIVE)
        (lost_key,) = start_order(cluster, lost, 0)
        orders = start_order(cluster, 3 - lost, 0)
        cluster.options = "--require-data", "yes"
        last = cluster.nodes_of(lost)[-1]
        lose_folders(cluster, lost, is_alone=True)
        wait_for_refusal(cluster.cell(lost), next_node=None)
        assert ask_to_continue(cluster.nodes[last])[1]["error"] == "nothing_survives"
        for node_id in cluster.nodes_of(3 - lost):
            cluster.launch(node_id)

        decide_to_continue(cluster, last)
        cluster.launch(last)

        cluster.wait_until_healthy()
        cluster.deploy(RECEIVE)
        new = start_order(cluster, lost, 1)
        assert lost_key < min(new) < lost_key + MAX_SKIPPED_KEYS
        for order in (orders | new).values():
            cluster.publish("paid", order, message_id=order)
        assert cluster.wait_for_jobs("pay", orders | new).keys() == (orders | new).keys()


@pytest.mark.parametrize("continues", [False, True], ids=["the folders come back", "a person decides"])
def test_three_nodes_that_have_served_from_older_copies_stop_when_another_cell_answers(tmp_path, continues):
    with Cells(tmp_path, replicas=3) as cluster:
        cluster.deploy()
        copy_folders(cluster, 2)
        keys = [cluster.create_on(2)]
        lose_folders(cluster, 2, is_alone=True)
        cluster.wait_until_healthy()
        keys += [cluster.create_on(2) for _ in range(20)]
        for node_id in cluster.nodes_of(1):
            cluster.launch(node_id)
        wait_for_refusal(cluster.cell(2), next_node=5)

        if continues:
            continue_cell(cluster, 2)
            assert cluster.create_on(2) > max(keys)
        else:
            for node_id in cluster.nodes_of(2):
                cluster.kill_machine(node_id)
                cluster.nodes[node_id].folder.rename(cluster.folder / f"outdated-{node_id}")
                (cluster.folder / f"lost-{node_id}").rename(cluster.nodes[node_id].folder)
            cluster.start_cell(2)
            assert list(cluster.wait_for_jobs("pay", keys[:1])) == keys[:1]
