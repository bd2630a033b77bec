"""Another node's view takes over with all that was acknowledged, and a node without files copies them."""

import shutil
import sqlite3
from contextlib import ExitStack, closing

import pytest
from flowplane_engine.view.checkpoint import scrub
from flowplane_engine.view.history.sums.store import Sums
from tests.node.backup.store import with_limit
from tests.node.cluster.nodes import Cluster
from tests.node.process import ONE_TASK
from tests.node.rest.client import SCAN
from tests.seeds import sample
from tests.view.client import ViewClient
from tests.view.damage import damage_unread_page
from tests.view.events.sending import create_key, event, send, wait_for_status
from tests.view.manual_work import assert_task_is_kept, hand_over_task
from tests.view.receiver import Receiver
from tests.view.settings import (
    OPTIONS,
    add_draft,
    change,
    finish_order,
    list_exported,
    raise_incident,
    read_files,
    read_past,
    set_up,
)

from tests.waiting import wait_until

pytestmark = [pytest.mark.faults, pytest.mark.timeout(900)]

SHORT_EVENT_LOG = with_limit("flowplane_engine.node.partitions.event_log", "KEPT_BYTES", 0)


@pytest.fixture
def receiver(tmp_path, monkeypatch):
    with Receiver(tmp_path) as receiver:
        monkeypatch.setenv("SSL_CERT_FILE", str(receiver.certificate))
        yield receiver


@pytest.fixture
def cluster(tmp_path, receiver):
    with Cluster(tmp_path, *OPTIONS, partitions=1, program=SHORT_EVENT_LOG) as cluster:
        cluster.deploy(ONE_TASK)
        yield cluster


@pytest.fixture
def connect(cluster):
    with ExitStack() as stack:
        yield lambda node_id: stack.enter_context(ViewClient(cluster.nodes[node_id].port, retries=True))


def wait_for_views(cluster):
    """Return the active view's node, once all views are current."""

    def agree():
        states = {(it["view"], it["view_node"]) for it in (node.status() for node in cluster.running.values())}
        return [it for it in cluster.running if states == {("current", it)}]

    return cluster.wait_until(agree)[0]


def lose(cluster, node_id):
    cluster.kill_machine(node_id)
    shutil.rmtree(cluster.nodes[node_id].folder)


def test_nothing_is_lost_with_the_folder_of_the_active_view_again_and_again(cluster, connect, receiver):
    def list_messages(reason):
        alerts = [(it["type"], it["data"]["alert"]) for it in receiver.verify("/hook", hook["secret"])]
        return {(kind, it["id"], it["stall"]["summary"]) for kind, it in alerts if it["stall"]["reason"] == reason}

    first = wait_for_views(cluster)
    client = connect(other := (first + 1) % 3)
    set_up(client, cluster.nodes[other].port)
    add_draft(client)
    (_, sender_key), (path, revoked_key) = (create_key(client, it) for it in ("kept", "revoked"))
    assert client.request("DELETE", path).is_success
    hook = change(client, "POST", "webhooks", url=receiver.url("/hook"), reasons=["incident", "node_down"])
    change(client, "POST", "exports", kind="events", destination={"url": receiver.url("/export")})
    # The logs lose these, so that only the views' files have them.
    send(client, event("old"))
    old, documents = finish_order(client), [client.upload(SCAN)]
    for _ in range(2):
        finish_order(client)
        cluster.take_snapshots()
    receiver.statuses["/hook"] = [503] * 100
    key = raise_incident(client, "Card declined")
    pending = wait_until(lambda: client.ask("deliveries", webhook=hook["id"])["items"])[0]
    receiver.statuses["/export"] = [503] * 100
    unsent = finish_order(client)
    send(client, event("new"))
    documents.append(client.upload(SCAN))
    handed_over = hand_over_task(client)
    past, files = read_past(client), read_files(cluster.nodes[first])
    waiting = change(client, "POST", "repairs", action={"type": "cancel"}, instances=[*range(2**52, 2**52 + 5000)])[
        "id"
    ]
    client.post(f"batch-operations/{waiting}/suspension")
    # The real instance comes last, when the node is gone.
    keys = [*range(2**51 + 10**6, 2**51 + 10**6 + 400), key]
    repair = change(client, "POST", "repairs", action={"type": "cancel"}, instances=keys)["id"]

    lose(cluster, first)
    (source,) = {source for source, _ in list_exported(receiver)}
    receiver.requests.clear()
    receiver.statuses.clear()

    assert read_past(client) == past
    assert read_files(cluster.nodes[wait_for_views(cluster)]) == files
    assert_task_is_kept(client, *handed_over)
    wait_for_status(client, sender_key, 200)
    wait_for_status(client, revoked_key, 401)
    wait_until(lambda: client.ask(f"repairs/{repair}")["state"] == "done")
    assert client.ask(f"instances/{key}")["state"] == "canceled"
    assert client.get(f"batch-operations/{waiting}")["state"] == "SUSPENDED"
    wait_until(lambda: (source, f"{unsent}-completed") in list_exported(receiver))
    wait_until(lambda: pending["message_id"] in [it.headers.get("webhook-id") for it in receiver.requests])
    raise_incident(client, "Timeout at bank")
    send(client, event("meanwhile"))
    wait_until(lambda: f"Node {first} is down" in [summary for *_, summary in list_messages("node_down")])
    wait_until(
        lambda: sorted(kind for kind, *_ in list_messages("incident")) == ["alert.closed", *["alert.opened"] * 2]
    )

    past = read_past(client)
    cluster.start(first, program=SHORT_EVENT_LOG)
    second = wait_for_views(cluster)
    assert "view_copied" in cluster.nodes[first].errors
    lose(cluster, second)
    client = connect(min(cluster.running))
    assert read_past(client) == past
    assert list(map(client.download, documents)) == [SCAN, SCAN]
    assert not client.ask(f"instances/{old}")["is_partial"]
    assert_task_is_kept(client, *handed_over)
    change(client, "POST", f"tasks/{handed_over[1]}/completion")
    assert client.ask(f"instances/{handed_over[0]}")["state"] == "completed"

    (standby,) = (cluster.nodes[it] for it in cluster.running.keys() - {wait_for_views(cluster)})
    copies = standby.errors.count("view_copied")
    change(client, "POST", "rebuild")
    wait_until(lambda: standby.errors.count("view_copied") > copies)
    assert old not in client.keys(state="completed")
    assert client.ask("documents")["total"] == 2


def test_a_node_without_files_turns_to_the_peer_that_has_room_for_a_checkpoint(cluster, connect):
    connect(0).ask("instances")
    wait_for_views(cluster)
    # Either peer may be asked first.
    for cramped, roomy in ((0, 1), (1, 0)):
        cluster.kill_machine(cramped)
        cluster.start(
            cramped, program=with_limit("flowplane_engine.node.view_host.checkpoints", "_SPACE_FACTOR", 10**12)
        )
        cluster.kill_machine(roomy)
        cluster.start(roomy, program=SHORT_EVENT_LOG)
        wait_for_views(cluster)
        lose(cluster, 2)
        cluster.start(2, program=SHORT_EVENT_LOG)
        wait_for_views(cluster)
        assert cluster.nodes[2].errors.rpartition("view_copied ")[2].startswith(f"node={roomy}")


def test_a_standby_finds_damage_that_nothing_reads_and_copies_whole_files(cluster, connect):
    def count_summed():
        with closing(sqlite3.connect(node.folder / "view/view.db")) as database:
            rows = database.execute("SELECT content FROM sums WHERE kind = 'instance'").fetchall()
        return sum(Sums.decode(content).completed for (content,) in rows)

    node = cluster.nodes[standby := (wait_for_views(cluster) + 1) % 3]
    # The log loses the first orders, so that only a copy can bring back their sums.
    for _ in range(3):
        finish_order(connect(standby))
        cluster.take_snapshots()
    wait_until(lambda: count_summed() == 3)
    node.stop()
    damage_unread_page(node.folder / "view/view.db")
    assert scrub(node.folder).damaged_files == ["view/view.db"]

    cluster.start(
        standby, program=with_limit("flowplane_engine.node.view_host.view_keeper", "FIRST_SCRUB_SECONDS", 0.5)
    )

    wait_until(lambda: "view_copied" in node.errors.partition("view_scrubbed has_damage=True")[2])
    wait_for_views(cluster)
    assert not scrub(node.folder).damaged_files
    assert not list(node.folder.glob("*.damaged-*"))
    wait_until(lambda: count_summed() == 3)


@pytest.mark.parametrize("file", sample(["view/view.db", "events/events.db"], in_ci=["view/view.db"]))
def test_damage_in_the_last_copy_is_a_stall_whose_advice_ends_it(cluster, connect, file):
    def list_damage():
        return [it["explanation"] for it in client.ask("stalls")["items"] if it["reason"] == "unreadable_data"]

    node = cluster.nodes[last := wait_for_views(cluster)]
    send(client := connect(last), event("old"))
    wait_until(lambda: client.ask("events")["items"])
    waiting = str(node.create())
    for other in cluster.nodes.values():
        other.stop()
        if other is not node:
            (other.folder / "view-generation").unlink()
            shutil.rmtree(other.folder / "view")
    damage_unread_page(node.folder / file)
    cluster.start(*cluster.nodes)
    assert f"damage in {file}." in wait_until(list_damage)[0]

    node.stop()
    (node.folder / file).parent.rename(node.folder.parent / "moved")
    cluster.start(last)

    wait_for_views(cluster)
    wait_until(lambda: not list_damage() and not list(node.folder.glob("*.damaged-*")))
    assert client.keys(state="active") == [waiting]
