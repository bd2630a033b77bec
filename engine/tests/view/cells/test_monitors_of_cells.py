"""A monitor has the same cases with several cells as with one, and judges none while it may lack their steps."""

import asyncio
import json
import math
import random
from itertools import count
from types import SimpleNamespace

import pytest
from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.protocol.cells import CellMap
from flowplane_engine.protocol.losses import LossCause
from flowplane_engine.support.times import to_datetime
from flowplane_engine.view.actions.erasure import cleanings, deletions
from flowplane_engine.view.app import View
from flowplane_engine.view.history.losses import LossCounter
from flowplane_engine.view.history.projection import Projection
from flowplane_engine.view.history.retention import delete_instances
from flowplane_engine.view.history.tables.database import clear_tables
from flowplane_engine.view.monitors import cell_readers, comparison_routes
from flowplane_engine.view.monitors.changed_instances import ROWS_AT_ONCE
from tests.languages.bpmn.build import call, end, process, service_task, start
from tests.view.cells.scenario import CellScenario, apply_erasures
from tests.view.events.sending import deliver, event

MINUTE, HOUR, DAY = 60, 3600, 86_400
ORDER = process(start(), service_task("pay"), call("call", "billing"), end())
BILLING = process(start(), service_task("bill"), end(), process_id="billing")
# It has no end event, so only the instance's state tells where its cases end.
RETURN = process(start(), service_task("refund"), process_id="return")
MONITOR = {"name": "Orders", "event_types": ["*"], "processes": ["process", "return"], "variable_key": "order"}
WHOLE_ORDER = ["process/start", "process/pay", "billing/start", "billing/bill", "billing/end", "process/end"]


class Shop(CellScenario):
    """Both clusters get the same monitor and the same outside events."""

    def __init__(self, folder):
        super().__init__(folder, BILLING, ORDER, RETURN)
        self._event_ids = count()

    def define(self, **members):
        for views in self.one, self.several:
            views.ask("monitors", method="POST", body=MONITOR | members)

    def send_event(self, key, kind):
        sent = event(next(self._event_ids), kind, subject=key, time=to_datetime(self.now).isoformat())
        for views in self.one, self.several:
            assert deliver(SimpleNamespace(view=views.views[1], now=self.now), [sent]).status == 200

    def order(self, partition, key, *job_types):
        """Start an order in a partition that has no other open job of these types."""
        instance = self.start(partition, {"order": key})
        for job_type in job_types:
            self.wait(1)
            self.complete(partition, job_type)
        return instance

    def poll(self, views=None):
        """Do what the first cell's view does in the background, until it has nothing left. Return the rounds."""
        views = views or self.several
        views.follow()
        trackers = views.views[1].monitors.open()

        async def poll_each():
            return [await trackers.poller.poll(*it) for it in trackers.others.read_all().items()]

        for rounds in count(1):
            has_more = [trackers.delete_some(), *(it.work() for it in trackers.read_all().values())]
            if all(asyncio.run(poll_each())) and not any(has_more):
                return rounds
        raise AssertionError

    def read(self, views):
        """Return all that a monitor shows. The ids of variants and the order of equals depend on what came first."""
        self.poll(views)
        graph = views.ask("monitors/orders/graph")
        for name in "activities", "edges", "returns":
            graph[name] = sorted(graph[name], key=json.dumps)
        cases = {}
        for case in views.ask("monitors/orders/cases", limit=100)["items"]:
            cases[case["key"]] = views.ask("monitors/orders/steps", key=case["key"])
            del cases[case["key"]]["case"]["variant"], cases[case["key"]]["view"]
        del graph["view"]
        return graph, cases

    def compare_cases(self):
        """Return the activities of each case, after checking that they do not depend on the number of cells."""
        graph, cases = self.read(self.one)
        assert graph["progress"] == {"is_caught_up": True, "pending_count": 0}
        assert self.read(self.several) == (graph, cases)
        return {key: [step["activity"]["id"] for step in it["items"]] for key, it in cases.items()}

    def list_waiting(self):
        stalls = self.several.ask("stalls")["items"]
        return [(it["element_id"], it["count"]) for it in stalls if it["reason"] == "waiting_case"]

    def restart(self, cell):
        """Lose all that a view has in memory."""
        view = self.several.views[cell]
        for (name,) in view.database.execute("SELECT name FROM sqlite_temp_master WHERE type = 'trigger'").fetchall():
            view.database.execute(f"DROP TRIGGER {name}")
        for database in view.events.list_databases():
            database.close()
        self.several.views[cell] = View(
            view.database,
            view.follower.progress,
            view.settings,
            self.send_command,
            send_to_cell=lambda asked: self.several.send(asked.request, cell),
        )

    def rebuild(self, views, cell, *, from_snapshot=False):
        views.follow()
        database = views.views[cell].database
        clear_tables(database)
        own = list(views.views[cell].follower.progress.logs)
        for partition in own:
            projection = views.projections[partition] = Projection(database, partition, own[0])
            if from_snapshot:
                list(projection.restore(memoryview(self.leaders[partition].snapshot()), len(self.records[partition])))

    def count_remembered(self):
        return self.several.views[1].events.database.execute("SELECT count(*) FROM other_instances").fetchone()[0]


@pytest.fixture
def shop(tmp_path):
    return Shop(tmp_path)


def act(shop, chance):
    """Do one random thing to one of a few orders."""
    partition = chance.choice(shop.ids)
    key = f"order-{chance.randrange(25)}"
    state = shop.leaders[partition].state
    job_types = [it for it in ("pay", "bill", "refund") if state.ready_jobs.get(it)]
    waiting = [job.process_instance.key for job in state.ready_jobs.get("pay", {}).values()]
    match chance.choices(["start", "event", "complete", "fail", "cancel", "rename"], [5, 3, 8, 1, 1, 1])[0]:
        case "start":
            variables = {"order": key} if chance.random() < 0.9 else {}
            shop.start(partition, variables, chance.choice(["process", "process", "return", "billing"]))
        case "event":
            shop.send_event(key, chance.choice(["placed", "shipped"]))
        case "complete" if job_types:
            shop.complete(partition, chance.choice(job_types))
        case "fail" if job_types:
            shop.fail(partition, chance.choice(job_types), "Declined")
        case "cancel" if waiting:
            shop.do(partition, "cancel_instance", chance.choice(waiting))
        case "rename" if waiting:
            shop.do(partition, "set_variables", chance.choice(waiting), json.dumps({"order": key}).encode())
    shop.wait(chance.choice([0, 1, 30]))


def upset(shop, chance, monkeypatch):
    """Do one random thing to the views of the cluster with several cells."""
    views = shop.several
    match chance.choice(["poll", "poll", "outage", "restart", "rebuild", "lost response"]):
        case "poll":
            shop.poll()
        case "outage":
            views.down ^= {chance.randrange(2, 5)}
        case "restart":
            shop.restart(chance.randrange(1, 5))
        case "rebuild":
            shop.rebuild(views, chance.randrange(1, 5))
        case "lost response":
            send = views.send

            async def lose(request, at):
                await send(request, at)
                return SimpleNamespace(status=503)

            with monkeypatch.context() as patch:
                patch.setattr(views, "send", lose)
                shop.poll()


@pytest.mark.parametrize("seed", range(3))
def test_random_orders_give_the_same_cases_whatever_happens_to_the_views(shop, monkeypatch, seed):
    chance = random.Random(seed)
    for number in range(180):
        if number == 30:
            shop.define(**({"event_types": []} if seed % 2 else {}))
        act(shop, chance)
        if number > 30 and chance.random() < 0.25:
            upset(shop, chance, monkeypatch)
    shop.several.down.clear()
    shop.order(3, "with an incident")
    shop.fail(3, "pay", "Declined")
    shop.pass_minutes(1)

    assert len(shop.compare_cases()) > 10
    graph, cases = shop.read(shop.several)
    assert graph["stuck_count"]
    cells = [{partition_of_key(int(it["instance_key"] or 0)) for it in case["items"]} - {0} for case in cases.values()]
    assert max(map(len, cells)) > 1


def test_a_request_finds_what_another_cell_has_just_done(shop):
    shop.define()
    shop.poll()
    shop.order(3, "new")

    steps = shop.several.ask("monitors/orders/steps", key="new", at=2)

    assert (steps["total"], steps["progress"]["is_caught_up"]) == (1, True)


def test_only_the_instances_state_tells_where_a_model_without_an_end_event_ends(shop):
    shop.define(event_types=[], processes=["return"])
    shop.start(3, {"order": "17"}, "return")
    shop.complete(3, "refund")
    shop.compare_cases()

    activities = shop.several.ask("monitors/orders/graph")["activities"]

    assert {it["id"]: it["end_source"] for it in activities} == {"return/start": None, "return/refund": "model"}


def place_orders(shop):
    """The usual order gets an instance at once. "lost" never gets one, and "hidden" gets one in cell 3."""
    shop.define(end_activities=["process/end"])
    for number in range(8):
        shop.send_event(f"usual {number}", "placed")
        shop.wait(10)
        shop.order(number % 4 + 1, f"usual {number}", "pay", "bill")
    shop.send_event("lost", "placed")
    shop.send_event("hidden", "placed")
    shop.poll()
    shop.wait(10)
    shop.order(3, "hidden", "pay", "bill")


def test_no_case_is_judged_while_a_cell_is_missing(shop):
    place_orders(shop)
    shop.several.down = {3}
    for seconds in HOUR, 5 * DAY:
        shop.wait(seconds)
        shop.poll()
        monitor = shop.several.ask("monitors/orders")
        assert monitor["progress"] == {"is_caught_up": False, "pending_count": 0, "awaited_cells": [3]}
        assert (monitor["case_count"], monitor["stuck_count"], shop.list_waiting()) == (10, 0, [])
        shop.restart(1)

    shop.several.down = set()
    assert shop.compare_cases()["hidden"] == ["placed", *WHOLE_ORDER]
    assert shop.list_waiting() == [("placed", 1)]


def test_no_case_is_judged_while_a_cell_is_behind_and_its_alert_stays_open(shop, monkeypatch):
    place_orders(shop)
    shop.poll()
    shop.pass_minutes(12)
    assert shop.list_waiting() == [("placed", 1)]
    follow = shop.several.follow
    stopped_at = shop.now

    def follow_without_third():
        follow()
        shop.several.views[3].follower.as_of = stopped_at

    monkeypatch.setattr(shop.several, "follow", follow_without_third)
    shop.pass_minutes(10)

    assert shop.several.ask("monitors/orders")["progress"]["awaited_cells"] == [3]
    assert shop.list_waiting() == []
    alerts = shop.several.ask("alerts")["items"]
    assert [it["state"] for it in alerts if it["stall"]["reason"] == "waiting_case"] == ["open"]


def test_a_comparison_waits_for_a_missing_cell(shop, monkeypatch):
    monkeypatch.setattr(comparison_routes, "is_installed", lambda: True)
    shop.define()
    model = comparison_routes.StoredModel(b"", "Orders", None, 1, shop.now)
    shop.several.views[1].comparisons.put("orders", model)
    shop.several.down = {3}

    comparison = shop.several.ask("monitors/orders/comparison")

    assert (comparison["state"], comparison["result"]) == ("computing", None)
    assert "waits for cell 3" in comparison["detail"]


def test_a_comparison_waits_until_a_returned_cell_has_been_read(shop, monkeypatch):
    monkeypatch.setattr(comparison_routes, "is_installed", lambda: True)
    shop.define()
    comparisons = shop.several.views[1].comparisons
    comparisons.put("orders", comparison_routes.StoredModel(b"", "Orders", None, 1, shop.now))
    comparisons.find("orders").outcome = SimpleNamespace(result=None, failure="This stands for any outcome.")
    monkeypatch.setattr(comparisons, "refresh", lambda *_: True)
    shop.several.down = {2}
    shop.poll()
    for number in range(2500):
        shop.start(2, {"order": number})
    shop.several.down = set()
    shop.restart(2)
    shop.several.follow()
    trackers = shop.several.views[1].monitors.open()
    asyncio.run(trackers.poller.poll(2, trackers.others.read_all()[2]))
    assert trackers.others.list_awaited() == []

    assert shop.several.ask("monitors/orders/comparison")["state"] == "computing"
    shop.poll()
    assert shop.several.ask("monitors/orders/comparison")["detail"] == "This stands for any outcome."


def test_without_a_monitor_of_processes_no_cell_is_asked_or_awaited(shop, monkeypatch):
    routes = set()
    send = shop.several.send

    async def record(request, at):
        routes.add(request.rest_route)
        return await send(request, at)

    async def work_for_a_moment():
        working = asyncio.create_task(shop.several.views[1].monitors.run())
        await asyncio.sleep(0.05)
        working.cancel()

    monkeypatch.setattr(shop.several, "send", record)
    for define in (lambda: None, lambda: shop.define(processes=[])):
        define()
        shop.pass_minutes(1)
        assert all(it["progress"]["is_caught_up"] for it in shop.several.ask("monitors")["items"])
        asyncio.run(work_for_a_moment())
    assert f"POST {cell_readers.POLL_PATH}" not in routes

    shop.define(name="With processes")
    asyncio.run(work_for_a_moment())
    assert f"POST {cell_readers.POLL_PATH}" in routes


def test_a_cell_stops_noting_changes_when_nobody_asks_and_loses_none(shop, monkeypatch):
    shop.define()
    shop.poll()
    second = shop.several.views[2]
    monkeypatch.setattr(cell_readers, "_FORGOTTEN_SECONDS", 0)
    second.monitors.cell_readers.forget_silent()
    assert not second.database.execute("SELECT 1 FROM sqlite_temp_master WHERE name GLOB 'monitors_*'").fetchall()

    shop.order(2, "17", "pay", "bill")
    shop.wait(HOUR)

    assert shop.compare_cases() == {"17": WHOLE_ORDER}


def test_an_added_cell_is_read_from_its_beginning(shop):
    first = shop.several.views[1].follower.progress
    grown = first.cells
    first.cells = CellMap()
    shop.define()
    shop.order(1, "before", "pay", "bill")
    shop.poll()
    shop.order(4, "after", "pay", "bill")
    shop.wait(HOUR)
    shop.order(1, "later", "pay", "bill")
    shop.poll()

    first.cells = grown

    assert shop.several.views[1].monitors.list_unevaluated() == ["orders"]
    assert shop.compare_cases() == dict.fromkeys(["before", "after", "later"], WHOLE_ORDER)


def test_a_backlog_comes_in_short_responses(shop):
    for number in range(2500):
        shop.start(2, {"order": number})
    shop.define()

    progress = shop.several.ask("monitors/orders")["progress"]
    assert (progress["is_caught_up"], "awaited_cells" in progress) == (False, False)
    # Each instance and its one step are two rows.
    assert shop.poll() <= math.ceil(2 * 2500 / ROWS_AT_ONCE)
    assert shop.several.ask("monitors/orders")["case_count"] == 2500


def test_a_rebuild_from_a_snapshot_keeps_the_steps_and_ends_what_is_gone(shop):
    shop.define(event_types=[], end_activities=[])
    shop.order(2, "ends unseen", "pay")
    shop.order(2, "goes on")
    shop.order(3, "elsewhere", "pay", "bill")
    shop.compare_cases()
    shop.complete(2, "bill")
    shop.wait(1)
    shop.rebuild(shop.several, 2, from_snapshot=True)
    shop.wait(1)
    shop.complete(2, "pay")

    _, cases = shop.read(shop.several)

    assert {key: it["total"] for key, it in cases.items()} == {"ends unseen": 3, "goes on": 3, "elsewhere": 6}
    tracker = shop.several.views[1].monitors.find("orders")
    running = "SELECT DISTINCT key FROM running_cases JOIN monitor_cases USING (number)"
    assert tracker.database.execute(running).fetchall() == [("goes on",)]
    assert [gap.until for gap in tracker.list_gaps()] == [shop.now - 1000]


def test_a_restore_of_another_cell_takes_back_the_steps_that_will_be_taken_again(shop):
    shop.define()
    shop.order(2, "17")
    backup = list(shop.records[2])
    shop.wait(1)
    shop.complete(2, "pay")
    assert shop.compare_cases() == {"17": WHOLE_ORDER[:3]}

    shop.salvage(2, backup)
    shop.several.projections[2].position = shop.one.projections[2].position = len(shop.records[2])
    shop.rebuild(shop.several, 2)
    shop.rebuild(shop.one, 1)

    assert shop.compare_cases()["17"][:2] == ["process/start", "billing/start"]


def delete_ended(view, now, cause=None):
    keys = view.database.execute("SELECT key FROM instances WHERE state != 'active'").fetchall()
    delete_instances(view.database, keys, cause and LossCounter(view.database, cause, now))


def test_cases_outlive_the_history_of_their_instances_until_their_own_retention_ends(shop):
    shop.define()
    shop.order(2, "17", "pay", "bill")
    shop.start(2)
    shop.compare_cases()
    delete_ended(shop.one.views[1], shop.now)
    delete_ended(shop.several.views[2], shop.now)
    shop.restart(2)
    assert (shop.compare_cases(), shop.count_remembered()) == ({"17": WHOLE_ORDER}, 3)

    shop.wait(91 * DAY)

    assert (shop.compare_cases(), shop.count_remembered()) == ({}, 0)


def test_instances_that_a_full_cell_has_deleted_unread_leave_a_gap(shop):
    place_orders(shop)
    shop.wait(HOUR)
    shop.several.follow()
    delete_ended(shop.several.views[3], shop.now, LossCause.SIZE_LIMIT)

    shop.poll()

    assert shop.several.ask("monitors/orders/steps", key="hidden")["total"] == 1
    assert shop.list_waiting() == []


def apply_in_first_cell(shop):
    first = shop.several.views[1]
    first.erasures.is_active = True
    asyncio.run(first.erasures.apply())


@pytest.mark.parametrize("by_key", [False, True])
def test_an_erasure_removes_another_cells_steps_and_its_cancellation_brings_none_back(shop, by_key):
    shop.define()
    shop.order(3, "kept", "pay", "bill")
    erased = shop.order(2, "erased", "pay")
    shop.compare_cases()
    named = {"business_key": "erased"} if by_key else {"instances": [erased]}
    shop.several.ask("erasures", method="POST", body=named | {"cancel_running": True})

    apply_in_first_cell(shop)
    assert list(shop.read(shop.several)[1]) == ["kept"]
    shop.wait(1)
    shop.do(2, "cancel_instance", erased)
    shop.order(2, "erased")

    _, cases = shop.read(shop.several)
    assert {key: it["total"] for key, it in cases.items()} == {"kept": 6, "erased": 1}
    assert shop.count_remembered() == 3


def test_a_deletion_in_another_cell_removes_only_that_instances_steps(shop, monkeypatch):
    monkeypatch.setattr(deletions, "COLLECTING_SECONDS", 0)
    monkeypatch.setattr(cleanings, "_INTERVAL_SECONDS", 0)
    shop.define()
    deleted = shop.order(2, "17", "pay", "bill")
    shop.order(2, "18", "pay", "bill")
    shop.compare_cases()
    first, second = shop.several.views[1], shop.several.views[2]
    for view in second, shop.one.views[1]:
        view.erasures.delete([deleted], view.settings.own_sources)
    apply_erasures(shop.several)

    async def ask_for_cleanings():
        leading = asyncio.create_task(second.erasures.lead())
        while not first.erasures.entries and not leading.done():
            await asyncio.sleep(0)
        leading.cancel()

    shop.accepts_purges = True
    asyncio.run(ask_for_cleanings())
    apply_in_first_cell(shop)

    assert shop.compare_cases() == {"17": WHOLE_ORDER[2:5], "18": WHOLE_ORDER}
