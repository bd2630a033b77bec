"""Reports that overrun their turn continue in another thread, and give the same answers there."""

import asyncio
import re
from contextlib import closing

import pytest
from flowplane_engine.view.dispatch import respond_later
from flowplane_engine.view.history.tables.database import connect
from flowplane_engine.view.history.tables.readers import is_scanning
from flowplane_engine.view.queries import scans
from tests.languages.bpmn.build import process, service_task, start
from tests.view.monitors.scenario import MonitorScenario

PATHS = (
    "overview",
    "stalls",
    "events",
    "event-types",
    "awaited-events",
    "processes/process/performance",
    "monitors",
    *(f"monitors/orders/{it}" for it in ("graph", "variants", "cases", "comparison")),
)
# Only the reports read these.
COSTLY = re.compile(r"FROM (activity|monitor_edges|event_types|sum_horizon)\b|LEFT JOIN incident_errors")


@pytest.fixture
def shop(tmp_path, monkeypatch):
    """An incident, an instance past its target time and a stuck case, in files."""
    monkeypatch.setattr("tests.view.scenario.connect", lambda _: connect(tmp_path / "view.db"))
    shop = MonitorScenario(tmp_path, process(start(), service_task("pay")))
    shop.define(processes=["process"], variable_key="order")
    shop.change("PUT", "processes/process/performance-settings", target_ms=1000)
    for number in range(20):
        shop.send_cases([number], "placed", "paid", ago=3600 + 60 * number)
    shop.send_cases(["stuck"], "placed", ago=10)
    shop.start({"order": "failed"})
    shop.do(shop.engine.fail_job, shop.take("pay")[0].key, 0, 0, "No money")
    shop.wait(600)
    shop.catch_up()
    with closing(shop.database):
        yield shop


def overrun_every_turn(shop, monkeypatch, after_scan=lambda: None):
    run = shop.view.scans.run

    async def run_as_scan(read, *arguments):
        def overrun(database):
            if not is_scanning():
                raise scans.TooBroad
            return read(database)

        result = await run(overrun, *arguments)
        after_scan()
        return result

    monkeypatch.setattr(shop.view.scans, "run", run_as_scan)
    shop.answer = lambda call: asyncio.run(respond_later(shop.view, call))
    shop.view.stalls.forget()
    shop.view.monitors.find("orders").stalls.forget()


def ask_everything(shop):
    instances = [shop.ask("instances", stall=it["id"]) for it in shop.ask("stalls")["items"]]
    return [*map(shop.ask, PATHS), instances]


def test_no_report_needs_the_thread_of_the_view(shop, monkeypatch):
    expected = ask_everything(shop)
    overrun_every_turn(shop, monkeypatch)
    statements = []
    for database in (shop.database, shop.view.events.database):
        database.set_trace_callback(statements.append)

    asyncio.run(shop.view.alerts.look(0, is_active=False))
    answers = ask_everything(shop)

    assert answers == expected
    assert {it["reason"] for it in answers[1]["items"]} == {"incident", "target_time", "waiting_case"}
    assert list(filter(COSTLY.search, statements)) == []


def test_a_scan_notices_that_a_case_has_gone_on(shop, monkeypatch):
    overrun_every_turn(shop, monkeypatch)
    assert shop.case_keys(stuck="true") == ["failed", "stuck"]

    shop.send_cases(["stuck"], "paid", ago=0)

    assert shop.case_keys(stuck="true") == ["failed"]


def test_a_search_is_repeated_after_an_erasure_during_its_scan(shop, monkeypatch):
    def erase():
        if shop.database.execute("DELETE FROM incidents").rowcount:
            shop.view.stalls.forget()

    overrun_every_turn(shop, monkeypatch, erase)

    assert "No money" not in str(shop.ask("stalls"))


def test_an_instance_waits_for_no_costly_search(shop, monkeypatch):
    monkeypatch.setattr("flowplane_engine.view.stalls.finder._COSTLY_MS", -1)
    finished_scans = []
    overrun_every_turn(shop, monkeypatch, lambda: finished_scans.append(None))
    (key,) = shop.keys(state="stuck")
    finished_scans.clear()
    shop.wait(60)

    instance = shop.ask(f"instances/{key}")

    assert [it["reason"] for it in instance["stalls"]] == ["incident"]
    assert finished_scans == []
