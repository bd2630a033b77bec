"""Storing, listing and deleting outside events, in a view without a node."""

import asyncio
import json
import sqlite3
import tracemalloc
from contextlib import closing

import pytest
from flowplane_engine.protocol.messages import EVENTS_FILE
from flowplane_engine.view.events.file import EventsDamaged
from flowplane_engine.view.events.retention import share_disk
from flowplane_engine.view.history.tables.database import transaction
from flowplane_engine.view.monitors.cases import Step
from flowplane_engine.view.monitors.names import Activity
from tests.view.events.sending import connect_intake, counts_of, deliver, event, to_question
from tests.view.events.storing import DAY_SECONDS, MEGABYTE, add, ids, start_view, trim


@pytest.fixture
def scenario(tmp_path):
    return start_view(tmp_path)


def types(scenario):
    return [(it["source"], it["type"], it["count"]) for it in scenario.ask("event-types")["items"]]


def test_a_cluster_without_events_has_no_file(scenario, tmp_path):
    assert (ids(scenario), types(scenario), add(scenario, [])) == ([], [], (0, 0))
    assert deliver(scenario, [event(1), {}]).detail.endswith("Nothing was stored.")
    trim(scenario, 0)
    assert list(tmp_path.iterdir()) == []


def test_an_event_counts_once_by_source_and_id(scenario):
    assert add(scenario, [event(1), event(1, "order.paid"), event(1, source="bank")]) == (2, 1)
    assert add(scenario, [event(2), event(1)]) == (1, 1)
    assert types(scenario) == [("shop", "order.placed", 2), ("bank", "order.placed", 1)]


def test_simultaneous_requests_share_commits_and_get_their_own_counts(scenario):
    statements = []
    scenario.view.events.database.set_trace_callback(statements.append)
    batches = [[event(1), event(2)], [event(2)], [{}], [event(it) for it in range(1000)], [event("last")]]

    async def send_all():
        intake = connect_intake(scenario)
        return await asyncio.gather(*(intake.receive(to_question(it), scenario.now) for it in batches))

    answers = [counts_of(json.loads(it.body)) if it.body else it.status for it in asyncio.run(send_all())]
    assert answers == [(2, 0), (0, 1), 400, (998, 2), (1, 0)]
    assert statements.count("COMMIT") == 1


def test_events_are_listed_by_filters_and_with_data_only_for_those_who_may_see_it(scenario):
    paid = event(2, "order.paid", "bank", subject="o-1", time="2020-01-01T01:00:00+01:00", data={"sum": 5})
    add(scenario, [event(1, subject="o-1"), paid, event(3, data_base64="/wA=")])
    assert (ids(scenario), ids(scenario, order="asc", limit=1)) == (["3", "2", "1"], ["1"])
    assert (ids(scenario, subject="o-1"), ids(scenario, type="order.paid")) == (["2", "1"], ["2"])
    assert (ids(scenario, source="shop"), ids(scenario, source="shop", id="1")) == (["3", "1"], ["1"])
    binary, item, _ = scenario.ask("events")["items"]
    assert (item["time"], item["data"], binary["data_base64"]) == ("2020-01-01T00:00:00Z", {"sum": 5}, "/wA=")
    assert binary["time"] == binary["received_at"] == scenario.ask("event-types")["items"][0]["last_at"]

    reader = frozenset({"workflows:read"})
    hidden = json.loads(scenario.request("events", reader).body)["items"]
    assert {name for it in hidden for name in it} == {*item} - {"data", "subject"}
    assert scenario.request("events", reader, subject="17").status == 403
    assert deliver(scenario, event(4), scopes=reader).status == 403
    assert scenario.request("events", method="DELETE").detail == "This path takes GET, POST."


def test_a_page_of_large_events_ends_early(scenario):
    add(scenario, [event(number, data="x" * 250_000) for number in range(12)])
    first = scenario.ask("events")
    assert [it["id"] for it in first["items"]] == [str(number) for number in range(11, 2, -1)]
    assert ids(scenario, cursor=first["next_cursor"]) == ["2", "1", "0"]


def test_the_time_limit_of_questions_covers_the_events(scenario, monkeypatch):
    add(scenario, [event(number) for number in range(100)])
    monkeypatch.setattr("flowplane_engine.view.queries.scans._MAX_SECONDS", -1)
    monkeypatch.setattr("flowplane_engine.view.queries.scans._STEPS_BETWEEN_CHECKS", 100)
    assert scenario.request("events", subject="none").title == "TOO_BROAD"
    assert add(scenario, [event(number) for number in range(200)]) == (100, 100)


def test_a_node_that_drops_headers_does_not_make_an_event_invalid(scenario):
    assert deliver(scenario, {"order": 1}, headers=None).status == 503
    assert deliver(scenario, event(1), headers=None).status == 200


def test_a_file_that_cannot_grow_leaves_the_whole_batch_in_the_log(scenario):
    add(scenario, event("first"))
    scenario.view.events.database.execute("PRAGMA max_page_count = 1")
    assert not json.loads(deliver(scenario, [event(1), event(2, data="x" * 200_000)]).body)["is_count_exact"]
    assert ids(scenario) == ["first"]


def test_events_are_deleted_90_days_after_their_arrival(scenario):
    store, deleted = scenario.view.events, []
    store.before_deletion.append(lambda number: deleted.append((number, store.database.in_transaction)))
    add(scenario, [event(1), event(2, "order.paid")])
    scenario.wait(89 * DAY_SECONDS)
    add(scenario, event(3, time="2001-01-01T00:00:00Z"))
    for kept in (["3", "2", "1"], ["3"]):
        trim(scenario, 2**40)
        assert ids(scenario) == kept
        scenario.wait(2 * DAY_SECONDS)
    assert (deleted, types(scenario)) == ([(2, True)], [("shop", "order.placed", 1)])


def test_a_full_file_loses_its_oldest_events_and_gives_the_space_back(scenario, tmp_path):
    store = scenario.view.events
    for first in range(0, 600, 150):
        add(scenario, [event(number, data="x" * 20_000) for number in range(first, first + 150)])
    trim(scenario, 2 * MEGABYTE)
    kept = ids(scenario, limit=1000)
    assert (kept[0], 80 < len(kept) < 105) == ("599", True)
    assert sum(file.stat().st_size for file in (tmp_path / "events").iterdir()) < 7 * MEGABYTE
    trim(scenario, 0)
    add(scenario, event(0))
    assert store.last_number == 601


def test_cases_that_fill_the_file_go_by_their_age_and_spare_later_events(scenario):
    scenario.request("monitors", method="POST", body={"name": "Orders", "event_types": ["*"]})
    store, cases = scenario.view.events, scenario.view.monitors.find("orders").cases
    for day in range(3):
        add(scenario, event(day))
        scenario.wait(DAY_SECONDS // 2)
        # As the engine's records give them: without any event.
        task = Activity("order/pay", "Pay", "serviceTask")
        with transaction(store.database):
            cases.change([Step(f"{day}-{it}", 0, 0, it, task, "order", scenario.now, it) for it in range(1000)])
        scenario.wait(DAY_SECONDS // 2)
    trim(scenario, store.used_bytes - 20_000)
    assert (ids(scenario), scenario.ask("monitors/orders")["case_count"]) == (["2", "1"], 2000)
    trim(scenario, 0)
    assert (ids(scenario), scenario.ask("monitors/orders")["case_count"]) == ([], 0)
    assert scenario.count_losses()["events", "size_limit"] == 3
    assert scenario.count_losses()["cases", "size_limit"] >= 2000


@pytest.mark.parametrize(
    ("view", "events", "limits"), [(900, 0, (1000, 500)), (100, 950, (500, 900)), (700, 700, (500, 500))]
)
def test_the_view_and_the_events_share_their_disk(view, events, limits):
    assert share_disk(*(it * MEGABYTE for it in (1000, view, events))) == tuple(it * MEGABYTE for it in limits)


def test_the_file_of_a_later_release_is_left_alone(scenario, tmp_path):
    add(scenario, event(1))
    scenario.view.events.database.close()
    with closing(sqlite3.connect(tmp_path / EVENTS_FILE)) as database:
        database.execute("PRAGMA user_version = 2")
    before, earlier = (tmp_path / EVENTS_FILE).read_bytes(), start_view(tmp_path)
    assert not json.loads(deliver(earlier, event(2)).body)["is_count_exact"]
    response = earlier.request("events")
    assert (response.status, "A later release" in response.detail) == (409, True)
    assert earlier.request("overview").status == 200
    assert (tmp_path / EVENTS_FILE).read_bytes() == before


def test_damage_in_the_middle_of_a_search_names_the_file_of_events(scenario, tmp_path):
    add(scenario, [event(number, data="x" * 500) for number in range(1000)])
    scenario.view.events.database.close()
    with (tmp_path / EVENTS_FILE).open("r+b") as file:
        file.seek(100 * 4096)
        file.write(b"damage" * 5000)
    with pytest.raises(EventsDamaged):
        start_view(tmp_path).request("events", limit=1000)


def test_statements_leave_no_memory_behind(scenario):
    database = scenario.view.events.database
    tracemalloc.start()
    for _ in range(20_000):
        database.execute("SELECT 1").fetchone()
    kept_bytes, _ = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert kept_bytes < 200_000
