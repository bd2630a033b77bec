"""The queue of a webhook, with a real receiver."""

import asyncio
import time
from contextlib import closing

import pytest
from flowplane_engine.protocol.messages import ViewSettings
from flowplane_engine.view.alerts import deliveries
from flowplane_engine.view.alerts.deliveries import MAX_LOGGED, MAX_PENDING, Deliveries
from flowplane_engine.view.destinations.webhook.channel import Webhook
from flowplane_engine.view.history.tables.database import open_database
from flowplane_engine.view.settings.replication.part import Origin
from flowplane_engine.view.settings.replication.rows import Rows
from flowplane_engine.view.stalls.missing_nodes import find_missing_nodes
from flowplane_engine.view.startup import REPLICATED_TABLES
from tests.view.receiver import NETWORK, Receiver
from tests.view.scenario import ViewScenario

from flowplane_shared.notices import TEST
from flowplane_shared.webhooks import WEBHOOK_BACKOFF

OPENED = "alert.opened"


@pytest.fixture
def receiver(tmp_path, monkeypatch):
    monkeypatch.setattr(deliveries, "WEBHOOK_BACKOFF", WEBHOOK_BACKOFF._replace(first_seconds=0.001))
    monkeypatch.setattr(deliveries, "_PAUSE_SECONDS", 0)
    with Receiver(tmp_path) as receiver:
        monkeypatch.setenv("SSL_CERT_FILE", str(receiver.certificate))
        yield receiver


@pytest.fixture
def database():
    with closing(open_database(":memory:")) as database:
        yield database


def deliver(database, url, *kinds, networks=(NETWORK,)):
    """Queue a message of each kind, and return the webhook and its log once none is pending."""
    webhook, queue = Webhook(name="test", url=url, created_at=0), Deliveries(database, networks)
    for number, kind in enumerate(kinds):
        queue.add(webhook, kind, 0, {"id": number, "closed_at": None, "stall": {"id": "stuck"}})

    async def work():
        task = asyncio.create_task(queue.run(webhook))
        while not task.done() and database.execute("SELECT 1 FROM deliveries WHERE state = 'pending'").fetchone():
            await asyncio.sleep(0.01)
        assert task.cancel(), task.exception()

    asyncio.run(work())
    query = "SELECT state, attempts, status, error FROM deliveries WHERE webhook = ? ORDER BY id"
    return webhook, database.execute(query, (webhook.id,)).fetchall()


def test_a_message_is_repeated_with_its_id_before_the_next_is_sent(database, receiver):
    receiver.statuses["/hook?a=1"] = [500, 429, 503, 503, 503, 503]
    webhook, log = deliver(database, receiver.url("/hook?a=1"), OPENED, OPENED)
    assert log == [("succeeded", 7, 204, None), ("succeeded", 1, 204, None)]
    assert [it["data"]["alert"]["id"] for it in receiver.verify("/hook?a=1", webhook.secret)] == [0] * 7 + [1]
    assert len({it.headers["webhook-id"] for it in receiver.requests}) == 2


def test_a_rejected_message_makes_way_and_no_redirect_is_followed(database, receiver):
    receiver.statuses["/hook"] = [400, 404, 410, 302, 307]
    _, (rejected, following) = deliver(database, receiver.url("/hook"), OPENED, OPENED)
    assert (rejected[:3], following[0]) == (("failed", 5, 307), "succeeded")
    assert "Redirects are not followed" in rejected[3]
    assert {it.path for it in receiver.requests} == {"/hook"}


def test_the_pauses_double_up_to_a_quarter_of_an_hour_and_end_after_a_day(database, receiver, monkeypatch):
    monkeypatch.setattr(deliveries, "WEBHOOK_BACKOFF", WEBHOOK_BACKOFF)
    start = time.time_ns() // 1_000_000

    def skip_pause():
        return database.execute("SELECT coalesce(max(due_at), ?) FROM deliveries", (start,)).fetchone()[0]

    monkeypatch.setattr(deliveries, "read_wall_ms", skip_pause)
    receiver.statuses["/hook"] = [503] * 200
    assert deliver(database, receiver.url("/hook"), OPENED)[1][0][0] == "failed"
    seconds = [int(it.headers["webhook-timestamp"]) - start // 1000 for it in receiver.requests]
    assert seconds[:11] == [0, 5, 15, 35, 75, 155, 315, 635, 1275, 2175, 3075]
    assert seconds[-2] < 86_400 <= seconds[-1]


@pytest.mark.parametrize("host", ["127.0.0.1", "localhost", "[::ffff:127.0.0.1]"])
def test_nothing_connects_to_an_address_that_is_not_public(database, receiver, host):
    _, log = deliver(database, receiver.url("/hook", host), TEST, networks=())
    assert log == [("failed", 1, None, "The host is unknown, or has an address that is not public.")]
    assert receiver.connections == 0


def test_a_name_is_looked_up_once_and_all_its_addresses_are_checked(database, receiver, monkeypatch):
    answers = [["127.0.0.1", "127.0.0.2"], ["127.0.0.1"]]
    monkeypatch.setattr("socket.getaddrinfo", lambda *_: [(2, 1, 6, "", (it, 0)) for it in answers.pop(0)])
    _, (mixed, allowed) = deliver(database, receiver.url("/hook", "receiver.test"), TEST, TEST)
    assert "not public" in mixed[3]
    # The certificate is for the address, but the name counts.
    assert "certificate" in allowed[3]
    assert (receiver.connections, receiver.requests) == (1, [])


def test_a_proxy_in_the_environment_is_not_used(database, receiver, monkeypatch):
    for name in ("https_proxy", "HTTPS_PROXY", "ALL_PROXY"):
        monkeypatch.setenv(name, receiver.url("").replace("https", "http"))
    monkeypatch.setenv("no_proxy", "")
    assert deliver(database, receiver.url("/hook"), TEST)[1] == [("succeeded", 1, 204, None)]


def test_a_silent_receiver_times_out(database, receiver, monkeypatch):
    monkeypatch.setattr(Webhook, "rules", Webhook.rules._replace(timeout_seconds=0.2))
    assert "did not respond" in deliver(database, receiver.url("/slow"), TEST)[1][0][3]


def test_the_queue_and_the_log_are_bounded(database):
    webhook, queue = Webhook(name="test", url="https://receiver.test", created_at=0), Deliveries(database, ())
    newest = [queue.add(webhook, OPENED, 0) for _ in range(MAX_PENDING + MAX_LOGGED + 5)][-1]
    assert database.execute("SELECT state, count(*), max(id) FROM deliveries GROUP BY 1").fetchall() == [
        ("failed", MAX_LOGGED, newest - MAX_PENDING),
        ("pending", MAX_PENDING, newest),
    ]


def test_a_view_that_was_cut_off_closes_the_alert_that_its_successor_lacks(tmp_path, receiver, monkeypatch):
    async def run_until(work, count):
        task = asyncio.create_task(work)
        while not task.done() and len(receiver.requests) < count:
            await asyncio.sleep(0.01)
        assert task.cancel(), task.exception()

    monkeypatch.setattr(deliveries, "_REPLICATION_SECONDS", 0)
    settings = ViewSettings(str(tmp_path), networks=(NETWORK,))
    view, webhook = ViewScenario(settings=settings).view, Webhook(name="test", url=receiver.url("/hook"), created_at=0)
    view.follower.progress.missing_nodes = {1: 1}
    for seconds in (0, 200):
        view.alerts.evaluator.evaluate(find_missing_nodes(view.follower.progress), 1, seconds, is_complete=False)
    view.alerts.add_webhook(webhook)
    view.alerts.deliveries.replicate = asyncio.Event().wait
    asyncio.run(run_until(view.alerts.deliveries.run(webhook), 1))

    asyncio.run(run_until(ViewScenario(settings=settings).view.alerts.watch(), 2))

    messages = receiver.verify("/hook", webhook.secret)
    assert [(it["type"], it["data"]["alert"]["id"]) for it in messages] == [(OPENED, 1), ("alert.closed", 1)]


@pytest.mark.parametrize("documents", range(5))
def test_a_view_that_dies_between_two_documents_leaves_no_alert_announced_twice(tmp_path, receiver, documents):
    def look(view, missing_nodes, seconds):
        view.follower.progress.missing_nodes = missing_nodes
        for later in (0, 1000, 2000):
            stalls, now = find_missing_nodes(view.follower.progress), seconds + later
            changed = view.alerts.evaluator.evaluate(stalls, now, now, is_complete=True)
            view.alerts._announce(changed, [webhook])

    async def work():
        task = asyncio.create_task(new.view.alerts.run())
        await asyncio.sleep(0)
        look(new.view, {1: 1} if documents < 3 else {}, 20_000)
        while not task.done() and new.database.execute("SELECT 1 FROM deliveries WHERE state = 'pending'").fetchone():
            await asyncio.sleep(0.01)
        assert task.cancel(), task.exception()

    settings = ViewSettings(str(tmp_path), networks=(NETWORK,))
    old, webhook = ViewScenario(settings=settings), Webhook(name="test", url=receiver.url("/hook"), created_at=0)
    parts, written = [Rows(old.database, table) for table in REPLICATED_TABLES], []
    old.view.alerts.add_webhook(webhook)
    for missing_nodes, seconds in (({1: 1}, 0), ({}, 10_000)):
        look(old.view, missing_nodes, seconds)
        written += [(part.kind, it, part.read(it)) for part in parts for it in part.take_changed()]
    assert len(written) == 4
    new = ViewScenario(settings=settings)
    successors = {table.name: Rows(new.database, table) for table in REPLICATED_TABLES}
    for kind, document, content in written[:documents]:
        successors[kind].write(document, content, Origin.NEWER_REPLICA)

    asyncio.run(work())

    messages = receiver.verify("/hook", webhook.secret)
    assert [it["type"] for it in messages] == [OPENED, "alert.closed"][: 1 if documents < 3 else 2]
    assert len({it["data"]["alert"]["id"] for it in messages}) == 1
