"""On real nodes, comments, drafts and the change log outlast a failover, and follow a restore."""

import shutil
from base64 import b64encode

import pytest
from tests.languages.bpmn import build as b
from tests.node.backup.cells.restores import restart_all
from tests.node.backup.store import back_up, find_point, note_time, restart
from tests.node.canary import list_files_with_data
from tests.node.cluster.nodes import Cluster
from tests.node.process import NodeProcess
from tests.view.client import ViewClient
from tests.view.settings import change
from tests.view.tasks.office import MODEL

from tests.waiting import wait_until

pytestmark = [pytest.mark.faults, pytest.mark.timeout(900)]

VIEW = "--view", "yes"


def open_task(client):
    client.deploy(MODEL)
    client.start()
    return f"tasks/{client.keys('tasks')[0]}"


def write_notes(client, task, number):
    change(client, "POST", f"{task}/comments", text=f"Comment {number}")
    change(client, "PUT", f"{task}/draft", form_data=f'{{"amount": {number}}}')


def read_notes(client, task):
    form = client.ask(f"{task}/form")
    return [it["text"] for it in form["comments"]], form["draft"]["form_data"]


def list_changes(client):
    return [it["kind"] for it in reversed(client.ask("changes")["items"])]


def test_a_failover_keeps_them_and_a_restore_in_place_takes_them_back(tmp_path, prefix):
    with Cluster(tmp_path, *VIEW, *prefix.options, partitions=1) as cluster:
        cluster.deploy(MODEL)
        cluster.wait_for_views()
        active = cluster.nodes[0].status()["view_node"]
        other = cluster.nodes[(active + 1) % 3]
        with ViewClient(other.port, retries=True) as client:
            task = open_task(client)
            write_notes(client, task, 1)
            assert back_up(other) == "done"
            backed_up = list_changes(client)
            change(client, "POST", "job-limits", type="pay", concurrent_jobs=1)
            change(client, "PATCH", "retention", event_days=9)
            write_notes(client, task, 2)

            cluster.kill_machine(active)
            shutil.rmtree(cluster.nodes[active].folder)

            cluster.wait_for_views()
            assert read_notes(client, task) == (["Comment 1", "Comment 2"], '{"amount": 2}')
            assert list_changes(client) == [*backed_up, "job_limit", "retention"]
            cluster.start(active)
            cluster.wait_for_views()

            restart_all(cluster, *VIEW, *prefix.restoring(1))

            assert read_notes(client, task) == (["Comment 1"], '{"amount": 1}')
            assert list_changes(client) == [*backed_up, "retention"]


@pytest.mark.parametrize("folder", ["data", "copy"])
def test_a_point_in_time_has_no_later_note(tmp_path, prefix, folder):
    options = *VIEW, *prefix.options, "--archive-interval", "3"
    with NodeProcess(tmp_path / "data", *options) as node, ViewClient(node.port, retries=True) as client:

        def wait_for_point():
            now = note_time()
            node.wait_until(lambda: find_point(prefix, now))

        task = open_task(client)
        write_notes(client, task, 1)
        wait_for_point()
        change(client, "POST", f"{task}/comments", text="Just before")
        moment = note_time()
        write_notes(client, task, 2)
        wait_for_point()

    restoring = *VIEW, *prefix.restoring_time(moment)
    with NodeProcess(tmp_path / folder, *restoring) as node, ViewClient(node.port, retries=True) as client:
        assert read_notes(client, task) == (["Comment 1", "Just before"], '{"amount": 1}')


def test_the_rollback_of_a_restore_brings_the_later_notes_back(tmp_path, prefix):
    with NodeProcess(tmp_path / "data", *VIEW, *prefix.options) as node, ViewClient(node.port, retries=True) as client:
        task = open_task(client)
        write_notes(client, task, 1)
        assert back_up(node) == "done"
        write_notes(client, task, 2)
        restart(node, *VIEW, *prefix.restoring(1))
        assert read_notes(client, task) == (["Comment 1"], '{"amount": 1}')

        restart(node, *VIEW, *prefix.options, "--data-epoch", "0")

        assert read_notes(client, task) == (["Comment 1", "Comment 2"], '{"amount": 2}')


def test_a_restored_backup_keeps_no_byte_of_erased_notes_or_earlier_values(tmp_path, prefix):
    def wait_until_clean():
        wait_until(lambda: client.ask("erasures")["items"][0]["state"] == "clean", seconds=400)

    with NodeProcess(tmp_path / "data", *VIEW, *prefix.options) as node, ViewClient(node.port, retries=True) as client:
        client.deploy(MODEL)
        client.post("process-instances", processDefinitionId="process", businessId="canary-7")
        task = f"tasks/{client.keys('tasks')[0]}"
        change(client, "POST", f"{task}/comments", text="canary comment")
        change(client, "PUT", f"{task}/draft", form_data='{"centre": "canary draft"}')
        for value in ('["canary-7"]', "[]"):
            change(client, "POST", "cluster-variables", name="blocked", value=value)
        assert back_up(node) == "done"
        change(client, "POST", "erasures", business_key="canary-7", cancel_running=True)
        wait_until_clean()
        assert list_files_with_data(node.folder) == []

    restoring = *VIEW, *prefix.restoring(1)
    with NodeProcess(tmp_path / "copy", *restoring) as node, ViewClient(node.port, retries=True) as client:
        wait_until_clean()

        assert [it["is_erased"] for it in client.ask("changes", kind="cluster_variable")["items"]] == [True, True]
        assert list_files_with_data(node.folder) == []


@pytest.mark.parametrize("folder", ["data", "copy"])
def test_a_restore_repeats_the_erasure_of_logged_values_and_spares_later_ones(tmp_path, prefix, folder):
    def list_entries(kind):
        return client.ask("changes", kind=kind)["items"][::-1]

    def erase_first(kind):
        change(client, "POST", f"changes/{list_entries(kind)[0]['id']}/erasure")

    def list_erased(kind):
        return [it["is_erased"] for it in list_entries(kind)]

    def list_states():
        return {it["state"] for it in client.ask("erasures")["items"]}

    with NodeProcess(tmp_path / "data", *VIEW, *prefix.options) as node, ViewClient(node.port, retries=True) as client:
        for task, note in (("first", "canary note"), ("second", "Stays")):
            content = b64encode(b.process(b.start(), b.task(task))).decode()
            change(client, "POST", "deployments", files=[{"name": "a.bpmn", "content_base64": content}], note=note)
        for name, value in (("limit", '"canary value"'), ("limit", "1"), ("other", "2")):
            change(client, "POST", "cluster-variables", name=name, value=value)
        change(client, "PATCH", "retention", event_days=9)
        assert back_up(node) == "done"
        change(client, "POST", "cluster-variables", name="limit", value="3")
        for kind in ("deployment", "cluster_variable", "retention"):
            erase_first(kind)
        wait_until(lambda: "backup store" not in str(client.ask("erasures")["items"]))

    restoring = *VIEW, *prefix.restoring(1)
    with NodeProcess(tmp_path / folder, *restoring) as node, ViewClient(node.port, retries=True) as client:
        assert [it["note"] for it in list_entries("deployment")] == [None, "Stays"]
        assert list_erased("cluster_variable") == [True, True, False]
        assert list_erased("retention") == [True]

        change(client, "POST", "cluster-variables", name="limit", value="4")
        # A further erasure applies the earlier ones once more.
        change(client, "POST", "erasures", business_key="unknown")
        wait_until(lambda: "erasing" not in list_states())

        assert list_erased("cluster_variable") == [True, True, False, False]
        # A restore in place keeps the earlier data for its rollback.
        if folder == "copy":
            wait_until(lambda: list_states() == {"clean"}, seconds=400)
            assert list_files_with_data(node.folder) == []
