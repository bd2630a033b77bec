"""A node without work stops its view and its log server, and its clients do not notice."""

import json
import sqlite3
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import httpx
import pytest
from flowplane_engine.protocol.duties import Obstacle
from tests.languages.bpmn.build import catch, end, process, service_task, start, timer, user_task
from tests.node.backup.conftest import prefix, store  # noqa: F401
from tests.node.backup.store import with_limit
from tests.node.process import ONE_TASK
from tests.node.sleep.sleepers import SleepyNode
from tests.view.connectors.parts import webhook
from tests.view.events.sending import counts_of, create_key, event, post

pytestmark = pytest.mark.faults


@pytest.fixture
def node(tmp_path):
    with SleepyNode(tmp_path, "--view", "yes") as node:
        yield node
        assert "ERROR" not in node.errors


def wait_for_job(node):
    with node.client() as client:
        poll = {"type": "pay", "worker": "cashier", "timeout": 600_000, "maxJobsToActivate": 1}
        return client.post("jobs/activation", **poll, requestTimeout=90_000)["jobs"]


def test_a_waiting_worker_keeps_the_node_dozing_and_counts_as_present(node):
    with node.client() as client, ThreadPoolExecutor() as pool:
        client.deploy(ONE_TASK)
        node.allow_dozing()
        node.wait_for_doze()
        polling = pool.submit(wait_for_job, node)
        node.wait_until(lambda: node.watch("sleep")["workers"])
        seen_at = time.time()
        explanation = node.watch("sleep")
        wake_at = node.ask_to_sleep()
        children = node.list_children()
        key = client.start()
        assert [job["processInstanceKey"] for job in polling.result()] == [key]
        assert client.keys() == [key]

    assert explanation["reason"] == "Workers are asking for jobs."
    assert explanation["workers"] == ["cashier"]
    assert wake_at is None
    assert children == []
    (file,) = (node.folder / "view").glob("*.db")
    with closing(sqlite3.connect(file)) as history:
        assert history.execute("SELECT min(since) FROM presence").fetchone()[0] <= 1000 * seen_at


def test_a_search_after_each_doze_has_every_instance(node):
    node.allow_dozing()
    with node.client() as client:
        client.deploy(ONE_TASK)
    # A view that had crashed this often would stay down for longer than a search waits.
    for count in range(1, 7):
        node.wait_for_doze()
        with node.client() as client:
            client.start()
            assert len(client.post("process-instances/search")["items"]) == count


def test_a_scrape_gets_current_figures_without_the_view(node):
    with node.client() as client:
        client.deploy(ONE_TASK)
        node.wait_until(lambda: node.status()["view"] == "current")
        node.allow_dozing()
        assert node.watch("overview")["open_count"] == 0
        client.start()
    node.wait_for_doze()

    assert node.watch("overview")["open_count"] == 1
    assert node.list_children() == []


def test_a_timer_fires_during_a_doze(tmp_path):
    with SleepyNode(tmp_path) as node:
        node.allow_dozing()
        with node.client() as client:
            client.deploy(process(start(), catch("later", timer("PT4S")), service_task("pay"), end()))
            key = client.start()

        assert [job["processInstanceKey"] for job in wait_for_job(node)] == [key]


def test_a_task_that_becomes_overdue_during_a_doze_opens_its_alert(tmp_path):
    task = user_task("approve", native=True, schedule={"dueDate": '=now() + duration("PT25S")'})
    with SleepyNode(tmp_path, "--view", "yes", "--alert-delay", "1") as node:
        with node.client() as client:
            client.deploy(process(start(), task, end()))
            client.start()
        node.allow_dozing(10)
        node.wait_for_doze()

        node.wait_until(lambda: node.status()["attention"])

        # An open alert is no reason to stay awake.
        node.wait_for_doze()


def test_a_dozing_nodes_status_has_the_alert_that_opened_just_before(tmp_path):
    with SleepyNode(tmp_path, "--view", "yes", "--alert-delay", "1") as node:
        with node.client() as client:
            for name in ("first", "second"):
                client.deploy(process(start(), service_task("pay", "=missing"), end(), process_id=name))
            client.start("first")
            node.wait_until(lambda: node.status()["attention"])
            first = node.status()["attention"]
            client.start("second")
        node.allow_dozing()

        node.wait_for_doze()

        assert node.status()["attention"] > first


def test_a_view_that_starts_slowly_still_opens_the_alert(tmp_path):
    task = user_task("approve", native=True, schedule={"dueDate": '=now() + duration("PT25S")'})
    with SleepyNode(tmp_path, "--view", "yes", "--alert-delay", "1") as node:
        with node.client() as client:
            client.deploy(process(start(), task, end()))
            client.start()
        node.allow_dozing(10)
        node.wait_for_doze()
        node.wait_until(node.find_view)
        view = node.find_view()

        view.suspend()
        # A check begins 4 s before its deadline, and ends 8 s after it.
        time.sleep(13)
        view.resume()

        node.wait_until(lambda: node.status()["attention"])


def test_a_node_dozes_only_while_it_is_allowed_to(node):
    assert node.status()["sleep"] == "off"
    assert node.ask_to_sleep() is None
    node.allow_dozing()
    node.kill()
    node.start()
    node.wait_for_doze()

    node.allow_dozing(0)

    assert node.status()["sleep"] == "off"
    assert node.ask_to_sleep() is None
    with node.client() as client:
        assert client.keys() == []


def test_a_backup_of_a_dozing_node_has_its_history(tmp_path, prefix):  # noqa: F811
    with SleepyNode(tmp_path / "first", "--view", "yes", *prefix.options) as node:
        with node.client() as client:
            client.deploy(process(start(), end()))
            key = client.start()
        node.allow_dozing()
        node.wait_for_doze()
        node.request("/backup?number=1", "POST")
        node.wait_until(lambda: json.loads(node.request("/backup?number=1")[1])["state"] == "done")

    restore = "--data-epoch", "1", "--restore-from", f"{prefix.name}/1", *prefix.options
    with SleepyNode(tmp_path / "copy", "--view", "yes", *restore) as copy, copy.client() as client:
        assert client.keys(state="completed") == [key]


def test_a_node_sleeps_only_when_its_log_is_archived(tmp_path, prefix):  # noqa: F811
    with SleepyNode(tmp_path, "--view", "yes", "--archive-interval", "8", *prefix.options) as node:
        node.allow_dozing()
        node.wait_for_doze()
        with node.client() as client:
            client.deploy(ONE_TASK)

        node.wait_until(lambda: node.status()["sleep"] == "ready")

        assert node.status()["unarchived_records"] == 0
        node.put_to_sleep()


def test_a_webhook_waits_for_a_view_that_starts_slowly(tmp_path):
    program = with_limit("flowplane_engine.node.view_host.view_keeper", "_ANSWER_FIRST_SECONDS", 10.5)
    with SleepyNode(tmp_path, "--view", "yes", program=program) as node, node.client() as client:
        client.deploy(process(start("start", extensions=webhook("orders")), end()))
        node.allow_dozing()
        node.wait_for_doze()

        response = httpx.post(f"http://127.0.0.1:{node.port}/inbound/orders", json={}, timeout=90)

        assert response.status_code == 200
        assert node.instances_started() == 1


def test_a_sender_with_a_key_waits_for_a_view_that_starts_slowly(tmp_path):
    program = with_limit("flowplane_engine.node.view_host.view_keeper", "_ANSWER_FIRST_SECONDS", 10.5)
    with SleepyNode(tmp_path, "--view", "yes", program=program) as node, node.client() as client:
        _, key = create_key(client, "shop")
        node.allow_dozing()
        node.wait_for_doze()

        response = post(client, event("paid"), {"authorization": key})

        assert response.status_code == 200
        assert counts_of(response.json()) == (1, 0)


def test_a_search_is_not_given_as_work(node):
    node.allow_dozing(3)
    node.wait_for_doze()

    # On a busy machine, the view starts so slowly that its start is the reason by the time that the search has ended.
    reasons = set()
    with node.client() as client, ThreadPoolExecutor() as pool:
        searching = pool.submit(client.request, "GET", "processes")
        while not searching.done():
            reasons.add(node.watch("sleep")["reason"])

    assert searching.result().is_success
    assert Obstacle.SEARCH in reasons
    assert Obstacle.WORK not in reasons


def test_a_lists_question_is_not_given_as_work(node):
    with node.client() as client:
        client.deploy(ONE_TASK)
    node.allow_dozing(3)
    node.wait_for_doze()
    reasons = set()

    with ThreadPoolExecutor() as pool:
        asking = pool.submit(node.watch, "overview")
        while not asking.done():
            reasons.add(node.watch("sleep")["reason"])

    assert Obstacle.WORK not in reasons
    node.put_to_sleep()


def test_a_pages_question_does_not_hide_why_the_node_is_awake(node):
    node.allow_dozing()
    with node.client() as client:
        client.deploy(ONE_TASK)
    with ThreadPoolExecutor() as pool:
        pool.submit(wait_for_job, node)
        node.wait_until(lambda: node.watch("sleep")["workers"])
        node.wait_for_doze()

        asking = pool.submit(node.watch, "overview")
        reasons = {node.watch("sleep")["reason"]}
        while not asking.done():
            reasons.add(node.watch("sleep")["reason"])
        with node.client() as client:
            client.start()

    assert reasons == {"Workers are asking for jobs."}


def test_a_node_that_never_had_a_client_names_none(tmp_path):
    with SleepyNode(tmp_path) as node:
        node.allow_dozing()
        reasons = set()

        while reason := node.watch("sleep")["reason"]:
            reasons.add(reason)

    assert not [reason for reason in reasons if "client" in reason or "work" in reason]
