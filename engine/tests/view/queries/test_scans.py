"""A query that overruns its turn continues in a second thread, and holds up neither other reads nor the history."""

import asyncio
import socket
import threading
from contextlib import closing
from functools import partial

import pytest
from flowplane_engine.support.channel import Channel
from flowplane_engine.view.dispatch import respond_later
from flowplane_engine.view.history.tables.database import connect, open_database
from flowplane_engine.view.queries import scans
from tests.view.queries.costs.history import History
from tests.view.queries.costs.questions import LISTS

ENDLESS = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n"
COUNT = "SELECT count(*) FROM workers"


@pytest.fixture
def database(tmp_path):
    with closing(open_database(tmp_path / "view.db")) as database:
        yield database


def test_others_write_and_read_during_a_scan_which_sees_one_state(database):
    has_begun, may_end = threading.Event(), threading.Event()

    def scan(reader):
        reader.execute(ENDLESS if reader is database else COUNT).fetchall()
        has_begun.set()
        may_end.wait(60)
        return reader.execute(COUNT).fetchone()

    async def work_beside_scan():
        runner = scans.Scans(database)
        scanning = asyncio.create_task(runner.run(scan))
        await asyncio.to_thread(has_begun.wait, 60)
        database.execute("INSERT INTO workers VALUES ('pay', 'ada', 1)")
        beside = await runner.run(lambda reader: reader.execute(COUNT).fetchone())
        may_end.set()
        return beside, await scanning

    assert asyncio.run(work_beside_scan()) == ((1,), (0,))


def test_a_burst_of_one_kind_holds_up_another_kind_once(database):
    order = []

    async def ask_together():
        runner = scans.Scans(database)
        await asyncio.gather(*(runner.run(lambda _, kind=kind: order.append(kind), kind) for kind in "a" * 50 + "b"))

    asyncio.run(ask_together())

    assert order.index("b") == 1


def test_a_short_scan_passes_a_long_one_and_a_pause_waits_for_it(database, monkeypatch):
    monkeypatch.setattr(scans, "_SHORT_SCAN_SECONDS", 0.01)
    has_begun, may_end = threading.Event(), threading.Event()
    statements, order = [ENDLESS, ENDLESS, COUNT], []

    def scan_long(reader):
        reader.execute(statements.pop(0)).fetchall()
        has_begun.set()
        may_end.wait(60)
        order.append("long")

    async def work_beside_scan():
        runner = scans.Scans(database)
        scanning = asyncio.create_task(runner.run(scan_long))
        await asyncio.to_thread(has_begun.wait, 60)
        await runner.run(lambda reader: reader.execute(ENDLESS if reader is database else COUNT).fetchall())
        order.append("short")
        asyncio.get_running_loop().call_soon(may_end.set)
        async with runner.pausing():
            order.append("pause")
        await scanning

    asyncio.run(work_beside_scan())

    assert order == ["short", "long", "pause"]


def test_many_long_scans_wait_for_their_turns(database):
    attempts = []
    are_all_long = threading.Event()

    def read(number, _reader):
        attempts.append(number)
        if attempts.count(39) == 2:
            are_all_long.set()
        if attempts.count(number) < 3:
            raise scans.TooBroad
        are_all_long.wait(60)
        return number

    async def ask_together():
        runner = scans.Scans(database)
        return await asyncio.gather(*(runner.run(partial(read, number), number) for number in range(40)))

    assert asyncio.run(ask_together()) == list(range(40))


def test_a_scan_ends_when_its_node_withdraws_the_request(database):
    has_begun = threading.Event()
    attempts = []

    def read(reader):
        attempts.append(reader)
        if len(attempts) < 3:
            raise scans.TooBroad
        has_begun.set()
        reader.execute(ENDLESS).fetchall()

    async def withdraw():
        runner = scans.Scans(database)
        node, view = [await Channel.open(it, lambda _: runner.run(read, seconds=1e9)) for it in socket.socketpair()]
        async with node, view:
            asking = asyncio.create_task(node.request(b"search", may_withdraw=True))
            await asyncio.to_thread(has_begun.wait, 60)
            asking.cancel()
            async with asyncio.timeout(60), runner.pausing():
                return len(attempts)

    assert asyncio.run(withdraw()) == 3


def test_an_endless_scan_is_refused(database, monkeypatch):
    monkeypatch.setattr(scans, "_MAX_SECONDS", 0.01)

    with pytest.raises(scans.TooBroad):
        asyncio.run(scans.Scans(database).run(lambda reader: reader.execute(ENDLESS).fetchall()))


@pytest.mark.product
def test_neither_the_thread_nor_the_number_of_matches_changes_an_answer(tmp_path, monkeypatch):
    monkeypatch.setattr("tests.view.scenario.connect", lambda _: connect(tmp_path / "view.db"))
    history = History(8)
    questions = [
        ask
        for listing in LISTS.values()
        for name, ask in listing(history)
        if name == "all" or name.endswith(("=rare", "=stuck"))
    ]
    questions += [
        lambda path=path: history.ask(path)
        for path in ("processes", "processes/rare", "job-types", "decisions", "variable-names")
    ]
    questions += [lambda stall=it["id"]: history.ask("instances", stall=stall) for it in history.ask("stalls")["items"]]
    expected = [ask() for ask in questions]
    monkeypatch.setattr(scans, "_TURN_SECONDS", -1)
    monkeypatch.setattr(scans, "_STEPS_BETWEEN_CHECKS", 1)
    monkeypatch.setattr("flowplane_engine.view.queries.searches.operators.FEW_ROWS", 0)
    history.answer = lambda call: asyncio.run(respond_later(history.view, call))

    answers = [ask() for ask in questions]

    assert answers == expected
