"""A single node becomes node 0 of a cluster with all that it has acknowledged, and goes back while that is safe."""

import json
import shutil
import signal
from contextlib import ExitStack
from itertools import count

import pytest
from tests.languages.bpmn.build import catch, end, message, process, service_task, start
from tests.node.backup.store import ACCESS_KEY, SECRET_KEY, Prefix, back_up, serving
from tests.node.cluster.nodes import Cluster
from tests.node.process import ONE_TASK, PAGING_ALL, suspend
from tests.node.rest.client import SCAN
from tests.view.client import ViewClient, find_view
from tests.view.events.sending import event, send
from tests.view.receiver import Receiver
from tests.view.settings import OPTIONS, change, finish_order, list_exported, read_files, read_past

from tests.waiting import wait_until

pytestmark = [pytest.mark.faults, pytest.mark.timeout(900)]

GROWN = "--message-partitions", "1"
JOINING = *GROWN, "--require-data", "yes"
CONVERTING = *JOINING, "--from-single-node", "yes"
WAITS = process(start(), catch("wait", message("paid", "=order")), service_task("ship"), end(), process_id="waits")
KILLED_AT = """
import itertools, os, sys
changes = itertools.count(1)
def audit(event, arguments):
    if event in ("os.rename", "shutil.rmtree") and {part!r} in str(arguments) and next(changes) == {change}:
        os.kill(os.getpid(), 9)
sys.addaudithook(audit)
"""


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def cluster(tmp_path, stack):
    """No node runs yet."""
    return stack.push(Cluster(tmp_path, *CONVERTING))


def start_alone(cluster, *options):
    node = cluster.node(0)
    node.options = options
    node.start(*PAGING_ALL)
    return node


def launch_until_waiting(cluster):
    cluster.launch(0, program=PAGING_ALL)
    cluster.node(0).wait_until(lambda: cluster.node(0).status()["conversion"] == "waiting")


def test_all_is_kept_at_a_second_attempt_and_outlives_the_first_folder(cluster, stack, tmp_path, monkeypatch):
    receiver = stack.enter_context(Receiver(tmp_path))
    monkeypatch.setenv("SSL_CERT_FILE", str(receiver.certificate))
    cluster.options += OPTIONS
    node = start_alone(cluster, *OPTIONS)
    client = stack.enter_context(ViewClient(node.port, retries=True))
    node.deploy(ONE_TASK, WAITS)
    change(client, "POST", "exports", kind="events", destination={"url": receiver.url("/export")})
    sent = finish_order(client)
    cluster.wait_until(lambda: f"{sent}-completed" in [it for _, it in list_exported(receiver)])
    send(client, event("stored"))
    node.stop()

    # A majority is not enough.
    cluster.launch(1)
    launch_until_waiting(cluster)
    node.wait_until(lambda: node.status()["nodes"] == [0, 1])
    assert node.stop() == 0
    cluster.launch(2)
    start_alone(cluster, *OPTIONS)
    change(client, "POST", "monitors", name="Orders", event_types=["*"])

    # Only the log server has the rest.
    suspend(find_view(node))
    unsent = finish_order(client)
    send(client, event("unread"))
    document = client.upload(SCAN)
    node.create()
    (activated,) = node.take_jobs()
    waiting = node.create()
    client.post("messages/publication", name="paid", correlationKey="7", timeToLive=3_600_000)
    files, ((source, _), *_) = read_files(node), list_exported(receiver)
    node.kill()
    receiver.requests.clear()

    cluster.start(0, program=PAGING_ALL)
    cluster.wait_until_grown()
    cluster.wait_for_views()
    cluster.wait_until(lambda: (source, f"{unsent}-completed") in list_exported(receiver))
    assert (source, f"{sent}-completed") not in list_exported(receiver)
    assert not (node.folder / "single-node").exists()
    node.stop()
    node.options = OPTIONS
    status, line = node.fail_to_start()
    assert (status, "Once a cluster has formed" in line) == (2, True)
    shutil.rmtree(node.folder)
    cluster.start(0)

    assert (cluster.count_instances(), client.download(document)) == (4, SCAN)
    instances, events = read_past(client)
    assert {it["key"]: it["is_partial"] for it in instances} == {sent: False, unsent: False}
    assert len(events) == 2
    assert "gaps" not in client.ask("overview")["view"]
    assert read_files(cluster.nodes[1]) == files
    assert cluster.wait_for_jobs("pay", [waiting]).keys() == {waiting}
    assert cluster.complete(activated)
    cluster.wait_for_jobs("ship", [cluster.create({"order": "7"}, "waits")])
    assert "log_created" not in cluster.errors()


def test_a_mistyped_setting_converts_nothing(cluster):
    node = start_alone(cluster)
    node.stop()
    for options, advice in (
        (JOINING, "--from-single-node yes"),
        ((*CONVERTING, "--require-data", "no"), "--require-data yes"),
        ((*CONVERTING, "--message-partitions", "3"), "--message-partitions 1"),
        ((*CONVERTING, "--node-id", "1"), "becomes node 0"),
    ):
        node.options = *cluster.layout, *options
        status, line = node.fail_to_start()
        assert (status, advice in line) == (2, True), line
    assert "conversion_begun" not in node.errors


@pytest.mark.chaos
def test_the_logs_of_another_cluster_are_refused(cluster):
    cluster.options = GROWN
    cluster.start(0, 1, 2)
    cluster.node(0).stop()
    shutil.rmtree(cluster.node(0).folder)
    node = start_alone(cluster)
    node.deploy()
    key = node.create()
    node.stop()

    node.options = *cluster.layout, *CONVERTING
    status, line = node.fail_to_start()
    assert (status, "logs of their own" in line) == (2, True)
    assert start_alone(cluster).waiting_instances() == {key}


def survives(node, options, change, condition, part=""):
    """Start a node that is killed before a change of its files. Return whether it meets a condition first."""
    node.options = options
    node.launch("-c", KILLED_AT.format(change=change, part=part or str(node.folder)) + PAGING_ALL[1])
    wait_until(lambda: node.process.poll() is not None or condition(node.status()), lambda: node.errors)
    status = node.process.poll()
    node.kill()
    assert status in (None, -signal.SIGKILL), node.errors
    return status is None


@pytest.mark.chaos
def test_a_kill_at_any_step_loses_nothing(cluster):
    node = start_alone(cluster)
    node.deploy()
    keys, converting = [node.create()], (*cluster.layout, *CONVERTING)
    node.kill()
    for step in count(1):
        is_last = survives(node, converting, step, lambda it: it["conversion"] == "waiting")
        launch_until_waiting(cluster)
        node.kill()
        survives(node, (), step, lambda it: it["state"] == "serving")
        keys.append(start_alone(cluster).create())
        node.kill()
        if is_last:
            break
    launch_until_waiting(cluster)
    node.kill()
    cluster.launch(1)
    cluster.launch(2)
    # Before the commit, after the logs were created, and before the last deletion.
    for step in (1, 2, 2):
        assert not survives(node, converting, step, lambda it: it["state"] == "serving", "single-node")
    node.options = ()
    assert node.fail_to_start()[0] == 2
    cluster.start(0)
    assert cluster.wait_for_jobs("pay", keys).keys() == set(keys)


@pytest.mark.chaos
def test_a_restored_node_is_converted_and_its_backups_and_erasures_still_count(cluster, stack, tmp_path, monkeypatch):
    monkeypatch.setenv("FLOWPLANE_ENGINE_BACKUP_ACCESS_KEY", ACCESS_KEY)
    monkeypatch.setenv("FLOWPLANE_ENGINE_BACKUP_SECRET_KEY", SECRET_KEY)
    (tmp_path / "store").mkdir()
    prefix, common = Prefix(stack.enter_context(serving(tmp_path / "store"))), (*OPTIONS, "--archive-interval", "5")
    node = start_alone(cluster, *prefix.options, *common)
    client = stack.enter_context(ViewClient(node.port, retries=True))
    node.deploy()
    kept, erased, first = finish_order(client), finish_order(client), node.create()
    assert back_up(node) == "done"
    node.stop()
    start_alone(cluster, *prefix.restoring(1), *common)
    node.request("/previous/delete", "POST")
    second = node.create()
    change(client, "POST", "erasures", instances=[erased])
    node.stop()
    chains = {it["archive"]["chain"] for it in prefix.points()}

    cluster.options += (*prefix.restoring(1), *common)
    cluster.start(2, 1, 0)
    assert cluster.wait_for_jobs("pay", [first, second]).keys() == {first, second}
    cluster.wait_until(lambda: {it["archive"]["chain"] for it in prefix.points()} - chains)
    # Its report would also wait for the log servers' own compaction.
    cluster.wait_until(lambda: json.loads((node.folder / "erasures.json").read_bytes())[0]["clean_at"])
    cluster.stop_all()

    cluster.options = *GROWN, *prefix.restoring(1, timeline=2), *common
    cluster.start(0, 1, 2)
    assert cluster.wait_for_jobs("pay", [first]).keys() == {first}
    assert client.keys(state="completed") == [kept]
