"""Outside events at the endpoint of real nodes."""

import sqlite3
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import closing, suppress
from itertools import count

import httpx
import pytest
from cloudevents.core.bindings import http
from cloudevents.core.v1.event import CloudEvent
from flowplane_engine.protocol.messages import EVENTS_FILE
from tests.node.process import ONE_TASK, ROOT, NodeProcess, suspend
from tests.node.rest.client import assert_refused
from tests.node.small_disk import mounted
from tests.view.client import ViewClient, find_view, has_ended
from tests.view.events.sending import address_of, counts_of, event, post, send

from tests.waiting import wait_until

CANARY = "canary-7f3a"
SUBJECT = 'Größe "7" 100% €'


@pytest.fixture(scope="module")
def shared_node(tmp_path_factory):
    with NodeProcess(tmp_path_factory.mktemp("events") / "data", "--view", "yes") as node:
        yield node


@pytest.fixture
def sender(shared_node):
    with ViewClient(shared_node.port) as client:
        send(client, [])
        yield client


def ids(client, **parameters):
    return [item["id"] for item in client.ask("events", limit=1000, order="asc", **parameters)["items"]]


@pytest.mark.parametrize("encode", [http.to_binary_event, http.to_structured_event])
@pytest.mark.parametrize("is_http2", [False, True])
def test_the_sdk_sends_events_in_both_modes_over_both_protocols(sender, encode, is_http2):
    name = f"{encode.__name__} {is_http2}"
    message = encode(CloudEvent(event(name, subject=SUBJECT, datacontenttype="application/json"), {"sum": 5}))
    with httpx.Client(http1=not is_http2, http2=is_http2, trust_env=False, verify=False) as client:
        responses = [client.post(address_of(sender), headers=message.headers, content=message.body) for _ in range(2)]
    assert [counts_of(it.json()) for it in responses] == [(1, 0), (0, 1)]
    assert responses[0].http_version == ("HTTP/2" if is_http2 else "HTTP/1.1")
    (item,) = sender.ask("events", id=name)["items"]
    assert (item["subject"], item["data"]) == (SUBJECT, {"sum": 5})


@pytest.mark.parametrize(
    ("typed", "subject"),
    [("Größe 100%".encode(), "Größe 100%"), ("Maß".encode("latin-1"), "Maß"), (rb'"a \"b\""', 'a "b"')],
)
def test_headers_are_read_as_people_type_them(sender, typed, subject):
    headers = {f"CE-{name.title()}": value for name, value in event(typed.hex()).items()}
    headers |= {"Ce-Subject": typed, "Content-Type": "application/x-www-form-urlencoded"}
    assert send(sender, {"sum": 5}, headers) == (1, 0)
    (item,) = sender.ask("events", subject=subject)["items"]
    assert item["data"] == {"sum": 5}


def test_a_refusal_says_why_and_stores_nothing(sender, shared_node):
    good = event(CANARY)
    assert_refused(post(sender, [good, event(2, time=CANARY)]), 400, "The event at index 1 has a time that is not")
    assert_refused(post(sender, {}, {"ce-id": "%C0%A0"}), 400, "ce-id is not percent-encoded UTF-8")
    assert_refused(post(sender, {}, {"ce-id": CANARY}), 400, "needs the specversion")
    assert_refused(post(sender, [good] * 1001), 413, "at most 1,000")
    assert_refused(post(sender, [good, event(2, data="x" * 300_000)]), 413, "The limit is 256 kB")
    assert_refused(post(sender, [event(CANARY, data="x" * 250_000)] * 17), 413, "The request is too long")
    assert ids(sender, id=CANARY) == []
    assert CANARY not in shared_node.errors


def test_too_many_are_told_to_wait(sender, shared_node):
    view = find_view(shared_node)
    batches = [[event(f"{batch}-{it}", source="flood", data="x" * 200_000) for it in range(12)] for batch in "ab"]
    with ThreadPoolExecutor(2) as pool:
        suspend(view)
        try:
            responses = as_completed(pool.submit(post, sender, batch) for batch in batches)
            refused = next(responses).result()
        finally:
            view.resume()
        assert counts_of(next(responses).result().json()) == (12, 0)
    assert_refused(refused, 429, "faster than the cluster stores them")
    assert refused.headers["retry-after"] == "1"
    assert send(sender, refused.request.content) == (12, 0)


@pytest.mark.faults
def test_events_are_acknowledged_without_the_view_but_not_without_the_log_server(node, client):
    send(client, event(1))
    suspend(view := find_view(node))
    assert not post(client, event(2)).json()["is_count_exact"]
    view.kill()
    suspend(server := node.log_server())
    try:
        assert_refused(post(client, event(3)), 503, "Send the events again")
    finally:
        server.resume()
    assert ids(client)[:2] == ["1", "2"]


@pytest.mark.faults
def test_no_acknowledged_event_is_lost_by_a_kill_or_a_rebuild(node, client):
    acknowledged = []

    def keep_sending(name):
        with ViewClient(node.port) as own, suppress(httpx.TransportError):
            for number in count():
                batch = [event(f"{name}-{number}-{it}") for it in range(5)]
                if post(own, batch).status_code == 200:
                    acknowledged.append(batch)

    with ThreadPoolExecutor(4) as pool:
        senders = pool.map(keep_sending, "abcd")
        try:
            wait_until(lambda: len(acknowledged) > 20)
            find_view(node).kill()
            wait_until(lambda: len(acknowledged) > 60)
            view = wait_until(lambda: find_view(node))
        finally:
            node.kill()
        list(senders)
    wait_until(lambda: has_ended(view))
    node.start()
    # Nothing is deployed, and nobody has asked.
    wait_until(lambda: find_view(node))
    client.ask("overview")
    assert client.request("POST", "rebuild").status_code == 200
    assert {send(client, batch) for batch in acknowledged} == {(0, 5)}
    assert client.ask("event-types")["items"][0]["count"] % 5 == 0


@pytest.mark.faults
def test_damage_to_one_file_spares_the_other(node, client):
    client.deploy(ONE_TASK)
    send(client, event(1))
    node.stop()
    damage(node.folder / "view")
    node.start()
    assert ids(client) == ["1"]

    node.stop()
    with closing(sqlite3.connect(node.folder / "view/view.db")) as database:
        database.execute("CREATE TABLE witness (it)")
    damage(node.folder / "events")
    node.start()
    assert (send(client, event(2)), ids(client)) == ((1, 0), ["1", "2"])
    (kept,) = node.folder.glob("events.damaged-*/events.db")
    assert kept.read_bytes().startswith(b"damage")
    assert node.errors.count("events_set_aside") == 1
    with closing(sqlite3.connect(node.folder / "view/view.db")) as database:
        assert database.execute("SELECT count(*) FROM witness").fetchone() == (0,)


def damage(folder):
    for file in folder.iterdir():
        file.write_bytes(b"damage" * 1000)


@pytest.mark.faults
def test_events_stop_before_the_view_or_the_engine_lack_space(tmp_path):
    with mounted(tmp_path, 192) as disk:
        options, wrapper = ("--view", "yes", "--disk-reserve", "16"), [*disk.enter, "env", "-C", ROOT]
        with NodeProcess(disk.path / "data", *options, wrapper=wrapper) as node, ViewClient(node.port) as client:
            client.deploy(ONE_TASK)
            send(client, event(1))
            disk.fill(free_megabytes=42)
            assert_refused(post(client, event(2)), 507, "space is kept for instances")
            keys = [client.start()]
            assert (client.keys(), ids(client)) == (keys, ["1"])
            disk.free()
            assert send(client, event(2)) == (1, 0)


@pytest.mark.faults
def test_the_view_keeps_the_events_within_its_disk(tmp_path):
    options = "--view", "yes", "--view-disk", "2"
    with NodeProcess(tmp_path / "data", *options) as node, ViewClient(node.port) as client:
        send(client, [event(number, data="x" * 100_000) for number in range(30)])
        wait_until(lambda: client.ask("event-types")["items"][0]["count"] < 20)
        assert ids(client, id="29") == ["29"]
        assert (node.folder / EVENTS_FILE).parent.stat().st_mode & 0o777 == 0o700
