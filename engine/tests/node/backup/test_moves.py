"""A sealed cluster stands still, and continues from its last backup elsewhere."""

import json
import socket
from contextlib import ExitStack

import pytest
from tests.languages.bpmn.build import catch, end, process, service_task, start, timer
from tests.node.backup.moves import is_listening, launched, post, seal, unseal, wait_for_prefetch, wait_until_sealed
from tests.node.backup.store import back_up, with_limit
from tests.node.cluster.client import Client
from tests.node.cluster.load import Load
from tests.node.cluster.nodes import Cluster
from tests.node.process import NodeProcess, has_unhandled_failure
from tests.node.rest.client import SCAN
from tests.view.client import ViewClient
from tests.view.events.sending import event, send
from tests.view.receiver import Receiver
from tests.view.settings import OPTIONS, change, finish_order, list_exported, raise_incident, read_past, read_settings

from tests.waiting import wait_until

pytestmark = [pytest.mark.faults, pytest.mark.timeout(900)]


def test_a_seal_outlasts_restarts_and_ends_only_by_its_own_number(node, prefix, tmp_path):
    once = [("idempotency-key", "once")]
    key = node.create(metadata=once)
    assert [post(node, "seal", it) for it in ("", 0, "x", 10**18)] == [400] * 4
    assert back_up(node, 1) == "done"
    node.kill()
    node.options += "--sealed-for", "3", "--archive-interval", "1"
    with socket.create_server(("127.0.0.1", node.port)):
        node.start()
        wait_until_sealed(node, 3)
        seal(node, 5)
        assert [post(node, *it) for it in (("seal", 4), ("unseal", 3), ("unseal", 6))] == [409] * 3
        assert (node.instances_started(), node.stop(), prefix.points()) == (1, 0, [])
        # The log has the seal too.
        (node.folder / "seal.json").write_text("damaged")
        node.start()
        wait_until_sealed(node, 5)
        assert (back_up(node, 2), post(node, "unseal", 5)) == ("done", 200)
        node.wait_until(lambda: "waiting_for_port" in node.errors)
        assert (node.status()["sealed_for"], node.status()["is_sealed"]) == (5, False)
    unseal(node, 5)
    node.kill()
    node.start()
    assert (post(node, "seal", 5), node.waiting_instances()) == (409, {key})
    node.kill()

    with launched(tmp_path / "other", *prefix.restoring(2, 6), "--prefetch", "1") as other:
        assert (other.wait(), "sealed for this --data-epoch" in other.errors) == (11, True)
        other.options = prefix.restoring(2, 5)
        other.start()
        assert other.create() > key + 1000
        assert other.create(metadata=once) == key
        seal(other, 1)


def test_a_node_moves_under_load_with_its_port_history_and_export(tmp_path, prefix, monkeypatch):
    monkeypatch.setenv("SSL_CERT_FILE", str((receiver := Receiver(tmp_path)).certificate))
    options = *OPTIONS, "--partitions=3", "--message-partitions=2"
    with receiver, NodeProcess(tmp_path / "source", *options, *prefix.options) as source, ExitStack() as stack:
        client = stack.enter_context(ViewClient(source.port))
        source.deploy()
        change(client, "POST", "exports", kind="events", destination={"url": receiver.url("/export")})
        change(client, "POST", "monitors", name="Orders", event_types=["*"])
        assert back_up(source, 1) == "done"
        arrival = *options, *prefix.restoring(2, 7), "--prefetch", "1"
        target = stack.enter_context(launched(tmp_path / "target", *arrival, port=source.port))
        wait_for_prefetch(target)
        assert (target.request("/healthz")[0], target.request("/readyz")[0], target.stop()) == (200, 503, 0)
        target.launch()
        wait_for_prefetch(target)
        # Nobody reads this again.
        prefix.write(prefix.segments()[0], b"damaged")

        finish_order(client)
        running, document = source.create(), client.upload(SCAN)
        (job,) = source.take_jobs()
        send(client, event("before"))
        past, settings = read_past(client), read_settings(client)
        wait_until(lambda: f"{job.elementInstanceKey}-started" in [it for _, it in list_exported(receiver)])
        wait_until(lambda: client.ask("exports")["items"][0]["pending_count"] == 0)
        seal(source, 6)
        unseal(source, 6)
        with (load := Load(clients := Client({0: source, 1: target}), pause=0)).running():
            load.advance()
            seal(source, 7)
            position = source.status()["position"]
            assert back_up(source, 2) == "done"
            wait_until_sealed(target, 7)
            sent = list_exported(receiver)
            target.kill()
            target.start()
            target.wait_until(lambda: target.status()["view"] == "current")
            assert (is_listening(source), source.status()["position"], list_exported(receiver)) == (
                False,
                position,
                sent,
            )
            unseal(target, 7)
            source.kill()
            load.advance()

        assert (read_past(client), read_settings(client)) == (past, settings)
        assert (client.download(document), client.ask("documents")["total"]) == (SCAN, 1)
        assert clients.complete(job)
        keys = load.check(earlier=2)
        assert max(key % 2**51 for key in keys) < 100_000
        expected = {f"{running}-completed", *(f"{key}-started" for key in keys)}
        wait_until(lambda: expected <= {it for _, it in list_exported(receiver)}, clients.errors)
        sources, ids = zip(*list_exported(receiver), strict=True)
        assert (len(set(sources)), ids.count(f"{running}-started")) == (1, 1)
        assert not client.ask("overview")["view"].get("gaps")
        assert "ERROR" not in source.errors + target.errors


@pytest.mark.chaos
def test_a_cluster_moves_under_load_with_a_kill_at_each_step(tmp_path, prefix, monkeypatch):
    monkeypatch.setenv("SSL_CERT_FILE", str((receiver := Receiver(tmp_path)).certificate))
    options = *OPTIONS, "--archive-interval=30"
    never = with_limit("flowplane_engine.node.moves.fence", "POLL_SECONDS", 10**6)
    with (
        receiver,
        Cluster(tmp_path / "source", *options, *prefix.options, "--placement=0", program=never) as source,
        ExitStack() as stack,
    ):
        arrival = *options, *prefix.restoring(2), "--prefetch=1", "--placement=1"
        target = stack.push(Cluster(tmp_path / "target", *arrival))
        client = stack.enter_context(ViewClient(source.nodes[0].port))
        change(client, "POST", "exports", kind="events", destination={"url": receiver.url("/export")})
        assert back_up(source.nodes[0], 1) == "done"
        for node_id in range(4):
            target.launch(node_id)
        for node_id in range(3):
            wait_for_prefetch(target.nodes[node_id])
        clients = Client(dict(enumerate([*source.nodes.values(), *target.nodes.values()])))
        with (load := Load(clients)).running():
            load.advance()
            send(client, event("before"))
            viewing = source.nodes[0].status()["view_node"]
            source.wait_until(lambda: post(source.nodes[viewing], "seal", 1) == 200)
            source.kill_machine(viewing)
            wait_until_sealed(other := source.nodes[(viewing + 1) % 3], 1)
            assert back_up(other, 2) == "done"
            sent = list_exported(receiver)
            source.start(viewing)
            wait_until_sealed(target.nodes[3], 1)
            target.kill_machine(0)
            target.start(0)
            assert (any(map(is_listening, clients.nodes.values())), list_exported(receiver)) == (False, sent)
            target.wait_until(lambda: post(target.nodes[3], "unseal", 1) == 200)
            target.nodes[3].kill()
            # Only the restarted node asks, and it tells the others.
            prefix.write("owner", b"1")
            assert [node.wait() for node in source.nodes.values()] == [15] * 3
            load.advance()

        expected = {f"{key}-started" for key in load.check()}
        target.wait_until(lambda: expected <= {it for _, it in list_exported(receiver)})
        assert not has_unhandled_failure(clients.errors())
        assert len({name for name, _ in list_exported(receiver)}) == 1
        events = stack.enter_context(ViewClient(target.nodes[1].port)).ask("events")
        assert ([it["id"] for it in events["items"]], events["view"].get("gaps", [])) == (["before"], [])


@pytest.mark.chaos
def test_unfinished_work_of_the_view_continues_through_two_moves(tmp_path, prefix, monkeypatch):
    def move(source, number):
        seal(source, number)
        assert back_up(source, number) == "done"
        source.kill()
        options = *OPTIONS, *prefix.restoring(number, number), "--prefetch=1"
        target = stack.enter_context(launched(tmp_path / str(number), *options, port=source.port))
        wait_until_sealed(target, number)
        unseal(target, number)
        return target

    def list_alerts():
        messages = [it for it in list(receiver.requests) if it.path == "/alerts" and b"declined" in it.body]
        return {(it.headers["webhook-id"], json.loads(it.body)["type"]) for it in messages}

    monkeypatch.setenv("SSL_CERT_FILE", str((receiver := Receiver(tmp_path)).certificate))
    with receiver, NodeProcess(tmp_path / "first", *OPTIONS, *prefix.options) as node, ExitStack() as stack:
        client = stack.enter_context(ViewClient(node.port, retries=True))
        assert back_up(node, 1) == "done"
        node.deploy()
        node.deploy(process(start(), catch("nap", timer("PT3S")), service_task("rise"), end(), process_id="sleeper"))
        change(client, "POST", "webhooks", url=receiver.url("/alerts"))
        export = change(client, "POST", "exports", kind="events", destination={"url": receiver.url("/export")})["id"]
        stuck = raise_incident(client, "declined")
        opened = wait_until(list_alerts)
        change(client, "PATCH", f"exports/{export}", is_paused=True)
        erased, keys = finish_order(client), [node.create() for _ in range(400)]
        repair = change(client, "POST", "repairs", action={"type": "cancel"}, instances=keys)["id"]
        sleeper = node.create(process_id="sleeper")
        seal(node, 2)
        position = node.status()["position"]
        node.stop()
        node.start()
        wait_until_sealed(node, 2)
        assert node.status()["position"] == position

        second = move(node, 2)
        wait_until(lambda: client.ask(f"repairs/{repair}")["state"] != "running")
        assert {it["state"] for it in client.ask(f"repairs/{repair}/instances", limit=1000)["items"]} == {"succeeded"}
        assert [it.processInstanceKey for it in wait_until(lambda: second.take_jobs("rise"))] == [sleeper]
        change(client, "POST", "erasures", instances=[erased])

        third = move(second, 3)
        change(client, "PATCH", f"exports/{export}", is_paused=False)
        wait_until(lambda: f"{sleeper}-started" in [it for _, it in list_exported(receiver)])
        sources, ids = zip(*list_exported(receiver), strict=True)
        assert (len(set(sources)), {ids.count(f"{key}-started") for key in (stuck, *keys)}) == (1, {1})
        wait_until(lambda: client.ask("erasures")["items"][0]["state"] == "clean")
        assert (client.keys(state="completed"), list_alerts(), "ERROR" in third.errors) == ([], opened, False)
