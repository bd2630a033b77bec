"""A node without clients gives up its process or its port, and comes back for a client or a timer."""

import json
import math
import shutil
import socket
import time

import pytest
from tests.languages.bpmn.build import catch, end, process, service_task, start, timer
from tests.node.backup.store import with_limit
from tests.node.process import ONE_TASK, run_command
from tests.node.sleep.sleepers import SleepyNode

pytestmark = pytest.mark.faults

SHORT_CLOSURE = (
    "-c",
    "import flowplane_engine.node.sleep.sleeping as it; it.CLOSED_SECONDS = 1\n"
    "from flowplane_engine.__main__ import main; main()",
)


@pytest.fixture
def node(tmp_path):
    with SleepyNode(tmp_path) as node:
        node.allow_dozing()
        yield node


def knock(node):
    with socket.socket() as stranger:
        return stranger.connect_ex(("127.0.0.1", node.port)) == 0


def start_timer(node, duration):
    with node.client() as client:
        client.deploy(process(start(), catch("later", timer(duration)), service_task("pay"), end()))
        return client.start()


def test_a_call_wakes_the_node_and_counts_as_use_unlike_a_stranger_or_a_scrape(node):
    with node.client() as client:
        client.deploy(ONE_TASK)
    node.put_to_sleep()
    assert node.list_children() == []

    with node.client(aud=["another"]) as stranger:
        assert stranger.http.get("topology").status_code == 401
        assert node.watch("sleep")["is_used"] is False
    node.put_to_sleep()
    with node.client() as client:
        client.start()

    assert node.status()["is_used"] is True
    assert node.instances_started() == 1
    assert "ERROR" not in node.errors


def test_a_timer_wakes_the_node(node):
    key = start_timer(node, "PT16S")
    node.put_to_sleep()

    node.wait_until(lambda: node.status()["is_used"])

    assert "doze_ended" not in node.errors.partition("sleep_began")[2]
    with node.client() as client:
        assert [job["processInstanceKey"] for job in client.take_jobs("pay")] == [key]


def test_a_cancelled_timer_does_not_shorten_the_sleep(node):
    key = start_timer(node, "PT10M")
    with node.client() as client:
        client.post(f"process-instances/{key}/cancellation")

    node.put_to_sleep()

    assert 23 < (json.loads((node.folder / "asleep").read_text())["wake_at"] - time.time()) / 3600 < 24


def test_a_stop_wins_over_falling_asleep(node):
    node.wait_until(node.ask_to_sleep)

    node.stop()

    assert not knock(node)


def test_a_sleeper_keeps_its_folder_and_does_not_wake_without_its_data(node):
    node.put_to_sleep()
    assert "folder_in_use" in run_command("--data", node.folder, "--listen", "127.0.0.1:0").stderr
    shutil.rmtree(node.folder)

    knock(node)

    assert node.wait() != 0
    assert "data_damaged" in node.errors


def test_a_pod_stays_closed_across_a_crash_and_the_next_pod_serves(tmp_path):
    with SleepyNode(tmp_path, environment={"FLOWPLANE_ENGINE_POD_UID": "first"}) as node:
        node.allow_dozing()
        node.wait_until(node.ask_to_sleep)
        assert knock(node) is False
        assert bool(node.ask_to_sleep()) is True
        node.kill()
        node.start()
        assert knock(node) is False
        assert node.status()["sleep"] == "closed"
        node.stop()

        node.environment["FLOWPLANE_ENGINE_POD_UID"] = "second"
        node.start()

        assert node.watch("sleep")["is_used"] is False


def test_a_pod_that_is_not_removed_serves_again(tmp_path):
    with SleepyNode(tmp_path, "--pod-uid", "first", program=SHORT_CLOSURE) as node:
        node.allow_dozing()
        node.wait_until(node.ask_to_sleep)

        node.wait_until(lambda: knock(node))

        with node.client() as client:
            assert client.deploy(ONE_TASK)


def test_the_waking_call_is_refused_if_its_token_was_revoked_during_the_sleep(node):
    node.put_to_sleep()
    (node.folder / "left-revocations").write_text('{"numbers":{"leaver":7}}')

    with node.client(sub="leaver") as leaver:
        assert leaver.http.get("topology").status_code == 401


@pytest.mark.parametrize(("left", "status"), [('{"numbers":{"leaver":7}}', 401), ("{", 200)])
def test_a_pod_starts_with_the_revocations_in_its_settings(tmp_path, left, status):
    with SleepyNode(tmp_path, "--revocations", left) as node, node.client(sub="leaver") as leaver:
        assert leaver.http.get("topology").status_code == status


def test_a_node_that_stays_awake_only_for_its_own_check_ends_its_use(tmp_path):
    # The daily check is then always too near for a sleep.
    program = with_limit("flowplane_engine.node.sleep.schedule", "_SHORTEST_SLEEP_MINUTES", 10**7)
    with SleepyNode(tmp_path, program=program) as node:
        node.allow_dozing()
        node.wait_until(lambda: node.status()["is_unneeded"])

        wake_at = node.ask_to_sleep()

        assert wake_at is None
        assert node.status()["is_used"] is False


def test_a_node_that_stays_awake_for_a_timer_stays_in_use(tmp_path):
    program = with_limit("flowplane_engine.node.sleep.schedule", "_SHORTEST_SLEEP_MINUTES", 10**7)
    with SleepyNode(tmp_path, program=program) as node:
        start_timer(node, "PT1H")
        node.allow_dozing()
        node.wait_for_doze()

        node.ask_to_sleep()

        assert node.status()["is_used"] is True


def test_a_woken_node_notes_its_first_work_at_once(node):
    node.stop()
    record = node.folder / "sleep.json"
    record.write_text('{"doze_seconds":300,"is_used":false,"is_asleep":true}')
    node.start()

    start_timer(node, "PT1H")

    # A request for the status would notice the client's token, which a webhook or a timer does not have.
    assert json.loads(record.read_text())["is_used"] is True


def test_a_woken_node_is_in_use_from_the_first_of_several_calls(node):
    node.stop()
    (node.folder / "sleep.json").write_text('{"doze_seconds":300,"is_used":false,"is_asleep":true}')
    node.start()

    with node.client() as client:
        client.http.get("topology")
        first_call_ended = math.ceil(time.time())
        node.wait_until(lambda: time.time() > first_call_ended)
        client.http.get("topology")

    assert 0 < node.status()["used_since"] <= first_call_ended
