"""A process's performance, against the times that each test has let pass."""

import asyncio
import json
from collections import Counter
from contextlib import closing
from datetime import UTC, datetime
from unittest.mock import Mock

import msgspec
import pytest
from flowplane_engine.protocol.history import HISTORY_COPY, ORIGINALS, REPLAY_PLAN, PartitionPlan, ReplayPlan
from flowplane_engine.protocol.messages import ViewSettings
from flowplane_engine.storage.versions import RESTORED_HISTORY
from flowplane_engine.view.actions.erasure.removal import remove_instances
from flowplane_engine.view.alerts.evaluator import Evaluator
from flowplane_engine.view.disk_use import delete_expired
from flowplane_engine.view.history import large_trees, retention
from flowplane_engine.view.history.projection import Projection
from flowplane_engine.view.history.sums import summing
from flowplane_engine.view.history.sums.periods import PERIODS
from flowplane_engine.view.history.sums.store import compact_sums
from flowplane_engine.view.history.tables.database import clear_tables
from flowplane_engine.view.history.tables.migrations import migrate
from flowplane_engine.view.performance import routes, splits
from flowplane_engine.view.performance.reading import read_versions
from flowplane_engine.view.performance.report import Report
from flowplane_engine.view.performance.tracker import ProcessSettings
from flowplane_engine.view.restored_history import open_history
from tests.languages.bpmn.build import catch, end, loop, process, service_task, start, subprocess, timer, user_task
from tests.view.scenario import ViewScenario

ORDER = process(start(), service_task("pay"), end())
PATH = "processes/process/performance"
DAY = 86_400


@pytest.fixture
def shop(tmp_path):
    return ViewScenario(ORDER, settings=ViewSettings(str(tmp_path)))


def run(shop, seconds, **variables):
    key = shop.start(variables)
    shop.wait(seconds)
    shop.complete("pay")
    return key


def choose(shop, **body):
    return shop.request(f"{PATH}-settings", method="PUT", body={"warning_percent": 80} | body).status


def near(seconds):
    return pytest.approx(seconds * 1000, rel=0.015)


def pick(figures, *names):
    return [figures[name] for name in names]


def read_split(shop, **query):
    return {it["value"]: (it["completed_count"], it["mean_ms"]) for it in shop.ask(PATH, **query)["split"]}


def expire(shop):
    shop.ask(PATH)
    list(delete_expired(shop.view))


def test_each_instance_counts_once_and_only_completed_ones_have_a_duration(shop):
    assert pick(shop.ask(PATH)["summary"], "started_count", "median_ms", "met_share") == [0, None, None]
    keys = [run(shop, seconds) for seconds in range(1, 21)]
    canceled = shop.start()
    assert shop.ask(PATH)["summary"]["running_count"] == 1
    shop.wait(500)
    shop.do(shop.engine.cancel_instance, canceled)
    answer = shop.ask(PATH, period="1h")
    assert pick(answer["summary"], "started_count", "completed_count", "canceled_count") == [21, 20, 1]
    assert pick(answer["summary"], "median_ms", "p95_ms", "mean_ms") == [near(10), near(19), 10_500]
    assert [pick(it, "completed_count", "canceled_count") for it in answer["slots"][-3:]] == [[20, 0], [0, 0], [0, 1]]
    assert [int(it["instance_key"]) for it in answer["slowest"]] == keys[:9:-1]
    assert shop.ask("processes")["items"][0]["median_ms"] == near(10)


def test_steps_have_their_waiting_apart_from_their_working():
    inner = subprocess("inner", start("begin"), catch("rest", timer("PT10S")), end("done"))
    shop = ViewScenario(process(start(), service_task("pay"), user_task("check", native=True), inner, end()))
    shop.start()
    shop.do(shop.engine.fail_job, shop.take("pay")[0].key, 2)
    shop.wait(25)
    (job,) = shop.take("pay")
    shop.wait(5)
    shop.do(shop.engine.complete_job, job.key)
    (task,) = shop.engine.state.user_tasks
    for name, value in (("assignee", "ada"), ("priority", "70")):
        shop.wait(20)
        shop.do(shop.engine.change_user_task, task, {name: value})
    shop.wait(20)
    shop.do(shop.engine.complete_user_task, task)
    shop.wait(10)
    steps = {
        it["element_id"]: pick(it, "mean_waiting_ms", "mean_working_ms", "time_share") for it in shop.ask(PATH)["steps"]
    }
    assert list(steps.items())[:3] == [
        ("check", [20_000, 40_000, 0.6]),
        ("pay", [25_000, 5000, 0.3]),
        ("rest", [10_000, 0, 0.1]),
    ]
    assert steps["inner"] == [None, None, None]


def test_a_multi_instance_activity_counts_its_items():
    shop = ViewScenario(process(start(), service_task("pay", loop=loop("=[1, 2]")), end()))
    run(shop, 4)
    assert shop.ask(PATH)["steps"][0]["open_count"] == 1
    shop.wait(2)
    shop.complete("pay")
    assert pick(shop.ask(PATH)["steps"][0], "completed_count", "mean_ms") == [2, 5000]


def test_a_jam_shows_in_the_ages_the_steps_and_the_share_met(shop):
    run(shop, 60)
    run(shop, 60.001)
    for seconds in (100, 150, 50):
        shop.start()
        shop.wait(seconds)
    choose(shop, target_ms=60_000)
    answer = shop.ask(PATH)
    assert pick(answer["summary"], "running_count", "slow_count", "late_count", "at_risk_count") == [3, 2, 2, 1]
    assert pick(answer["summary"], "median_age_ms", "oldest_age_ms", "met_share") == [near(200), 300_000, 0.25]
    assert pick(answer["steps"][0], "open_count", "mean_open_ms", "longest_open_ms") == [3, 183_333, 300_000]


def test_an_alert_opens_before_the_target_is_missed_and_the_instance_is_not_stuck(shop):
    evaluator = Evaluator(shop.database, 60)

    def list_alerts(seconds):
        shop.wait(seconds)
        shop.see_worker("pay")
        evaluator.evaluate(shop.view.find_stalls(shop.now), shop.now, shop.now / 1000, is_complete=True)
        return [evaluator.describe(it)["stall"]["subject"] for it in evaluator.list_open().values()]

    choose(shop, target_ms=200_000)
    shop.view.reload()
    shop.start()
    assert [list_alerts(it) for it in (0, 160, 1, 40)] == [[], [], ["at_risk"], ["at_risk", "late"]]
    assert (shop.stalls(), shop.keys(state="stuck")) == ([("target_time", "process", 1)], [])
    assert len(shop.keys(stall=shop.ask("stalls")["items"][0]["id"])) == 1
    choose(shop)
    assert shop.stalls() == []


def test_two_versions_stand_side_by_side(shop):
    run(shop, 308)
    shop.do(shop.engine.deploy, [("model.bpmn", process(start(), service_task("pay"), end("other")))])
    run(shop, 146)
    answer = shop.ask(PATH, version=2, compare=1)
    assert [it["steps"][0]["median_ms"] for it in (answer, answer["compared"])] == [146_000, 308_000]
    assert [pick(it, "version", "median_ms") for it in answer["versions"]] == [[2, 146_000], [1, 308_000]]
    assert [shop.request(PATH, **it).status for it in ({"version": 3}, {"compare": 3}, {"period": "2d"})] == [
        404,
        404,
        400,
    ]


def test_sums_outlast_their_instances_in_few_rows_and_end_after_a_year(shop):
    for _ in range(240):
        run(shop, 60)
        shop.wait(4 * 3600 - 60)
        list(shop.view.performance.catch_up())
    before = [shop.ask(PATH, period=it)["slots"] for it in PERIODS]
    expire(shop)
    assert [shop.ask(PATH, period=it)["slots"] for it in PERIODS] == before
    assert (len(shop.keys()), shop.ask(PATH, period="90d")["summary"]["completed_count"]) == (42, 240)
    assert shop.database.execute("SELECT count(DISTINCT slot) FROM sums").fetchone()[0] < 65
    list(compact_sums(shop.database, shop.now, 5000))
    assert [bool(shop.ask(PATH, period=it)["complete_since_at"]) for it in ("24h", "90d")] == [False, True]
    shop.wait(380 * DAY)
    expire(shop)
    assert not shop.database.execute("SELECT 1 FROM sums UNION SELECT 1 FROM slow_instances").fetchall()


def test_an_upgrade_fills_the_sums_from_the_history(shop, monkeypatch):
    run(shop, 10)
    shop.start()
    shop.database.executescript("DELETE FROM migrations WHERE number = 21; ALTER TABLE elements DROP COLUMN taken_at")
    migrate(shop.database)
    with monkeypatch.context() as patch:
        patch.setattr(routes, "_SUMMING_SECONDS", 0)
        patch.setattr(summing, "_AT_ONCE", 1)
        assert shop.ask(PATH)["is_summing"]
    answer = shop.ask(PATH)
    assert pick(answer["summary"], "started_count", "completed_count", "median_ms") == [2, 1, 10_000]
    assert pick(answer["steps"][0], "median_ms", "mean_working_ms") == [10_000, None]
    assert (answer["is_summing"], bool(answer["complete_since_at"])) == (False, True)


def rebuild(shop):
    shop.view.follower.rebuild()
    shop.view.follower._clear()
    shop.projection = Projection(shop.database)


def test_a_rebuild_keeps_the_sums_and_counts_nothing_twice(shop, monkeypatch):
    choose(shop, split_variable="land")
    run(shop, 10, land="DE")
    snapshot = memoryview(shop.engine.snapshot()), shop.position
    store = Mock(wraps=shop.projection.store_batches)
    monkeypatch.setattr(shop.projection, "store_batches", store)
    shop.wait(1)
    run(shop, 20, land="SE")
    shop.start({"land": "SE"})
    # The second rebuild comes before the first has caught up.
    for records in (store.call_args_list[:2], store.call_args_list):
        rebuild(shop)
        list(shop.projection.restore(*snapshot))
        for record in records:
            shop.projection.store_batches(*record.args)
    shop.wait(30)
    shop.complete("pay")
    answer = shop.ask(PATH)
    assert pick(answer["summary"], "started_count", "completed_count", "mean_ms") == [3, 3, 20_000]
    assert pick(answer["steps"][0], "completed_count", "mean_ms") == [3, 20_000]
    assert [it["duration_ms"] for it in answer["slowest"]] == [30_000, 20_000]
    assert read_split(shop) == {'"SE"': (2, 25_000), None: (1, 10_000)}
    assert not shop.database.execute("SELECT 1 FROM summed_logs").fetchall()


def test_a_rebuild_keeps_a_split_value_only_if_it_brings_back_one_of_its_instances(shop, monkeypatch):
    choose(shop, split_variable="customer")
    run(shop, 10, customer="bob")
    run(shop, 5, customer="forgotten@example.org")
    snapshot = memoryview(shop.engine.snapshot()), shop.position
    store = Mock(wraps=shop.projection.store_batches)
    monkeypatch.setattr(shop.projection, "store_batches", store)
    shop.wait(1)
    run(shop, 30, customer="bob")
    rebuild(shop)
    list(shop.projection.restore(*snapshot))
    shop.ask(PATH)
    for record in store.call_args_list:
        shop.projection.store_batches(*record.args)
    assert read_split(shop) == {'"bob"': (2, 20_000), None: (1, 5000)}
    assert "example.org" not in "".join(shop.database.iterdump())


def test_a_rebuild_keeps_the_sums_of_a_deleted_version(shop):
    choose(shop, split_variable="land")
    run(shop, 10, land="DE")
    first = int(shop.ask(PATH)["definition_key"])
    shop.do(shop.engine.deploy, [("model.bpmn", process(start(), service_task("pay"), end("other")))])
    shop.do(shop.engine.delete_resource, first)
    rebuild(shop)
    shop.continue_from_snapshot()
    answer = shop.ask(PATH, version=1)
    assert (answer["summary"]["mean_ms"], answer["definition_version"]) == (10_000, 2)
    assert read_split(shop) == {None: (1, 10_000)}
    shop.wait(1)
    run(shop, 20, land="SE")
    assert read_split(shop) == {'"SE"': (1, 20_000), None: (1, 10_000)}


def test_a_new_file_says_that_it_lacks_the_earlier_sums(shop):
    run(shop, 10)
    assert shop.ask(PATH)["complete_since_at"] is None
    clear_tables(shop.database)
    shop.projection = Projection(shop.database)
    shop.continue_from_snapshot()
    assert shop.ask(PATH)["complete_since_at"] is not None


def test_instances_count_that_are_erased_or_evicted_right_after_their_end(shop):
    run(shop, 10)
    shop.ask(PATH)
    run(shop, 20)
    remove_instances(shop.database, None, [run(shop, 60)])
    list(retention.free_space(shop.database, 0, shop.now, Mock()))
    assert shop.keys() == []
    answer = shop.ask(PATH)
    assert pick(answer["summary"], "started_count", "completed_count", "mean_ms") == [3, 3, 30_000]
    assert pick(answer["steps"][0], "completed_count", "mean_ms") == [3, 30_000]


def test_the_steps_count_that_a_large_instance_has_lost():
    shop = ViewScenario(process(start(), service_task("pay", loop=loop("=[1, 2, 3]", sequential=True)), end()))
    key = shop.start()
    losses = Mock()
    for seconds in (10, 20, 60):
        shop.wait(seconds)
        shop.complete("pay")
        list(large_trees.LargeTrees(shop.database, 0, losses)._delete_details(key))
    assert losses.add.call_count == 3
    assert pick(shop.ask(PATH)["steps"][0], "completed_count", "mean_ms") == [3, 30_000]


def test_a_restore_brings_back_the_sums_of_its_backup(shop, tmp_path):
    run(shop, 10)
    shop.wait(8 * DAY)
    expire(shop)
    run(shop, 30)
    restored = tmp_path / RESTORED_HISTORY
    restored.mkdir(parents=True)
    shop.database.execute("VACUUM INTO ?", (str(restored / HISTORY_COPY),))
    plan = PartitionPlan("snapshot", snapshot_position=0, logs=[], end=shop.position, continues_at=shop.position)
    (restored / REPLAY_PLAN).write_bytes(msgspec.json.encode(ReplayPlan({1: plan}, None)))
    run(shop, 500)
    shop.ask(PATH)
    current = tmp_path / ORIGINALS[HISTORY_COPY]
    current.parent.mkdir(exist_ok=True)
    shop.database.execute("VACUUM INTO ?", (str(current),))
    settings = ViewSettings(str(tmp_path), origin="restored")
    with closing(asyncio.run(open_history(settings, shop.view.follower.progress))) as database:
        database.backup(shop.database)
    assert pick(shop.ask(PATH, period="30d")["summary"], "completed_count", "mean_ms") == [2, 20_000]


def test_problems_are_filtered_by_process_reason_and_text(shop):
    choose(shop, target_ms=1000)
    shop.start()
    shop.wait(2)
    assert shop.ask("stalls", process="process", reason="target_time", search=" MISSED")["total"] == 1
    for other in ({"process": "other"}, {"reason": "incident"}, {"search": "declined"}):
        assert shop.ask("stalls", **other)["items"] == []
    assert shop.request("stalls", reason="typo").status == 400


def test_an_instance_that_started_in_a_gap_has_no_duration(shop):
    shop.is_following = False
    shop.start()
    shop.wait(1000)
    shop.continue_from_snapshot()
    shop.wait(1)
    shop.complete("pay")
    answer = shop.ask(PATH)
    assert pick(answer["summary"], "started_count", "completed_count", "median_ms") == [0, 1, None]
    assert [it["median_ms"] for it in answer["steps"] if it["element_id"] == "pay"] == [None]


def test_a_split_covers_earlier_instances_is_bounded_and_needs_the_right_to_read_variables(shop, monkeypatch):
    monkeypatch.setattr(splits, "MAX_VALUES", 3)
    run(shop, 10, to={"land": "DE"}, rush=True)
    run(shop, 30, to={"land": "SE"})
    run(shop, 5)
    shop.ask(PATH)
    monkeypatch.setattr(summing, "_AT_ONCE", 2)
    monkeypatch.setattr(splits, "_SPLIT_AT_ONCE", 2)
    choose(shop, split_variable="to.land")
    run(shop, 20, to={"land": "DE"})
    expected = {'"DE"': (2, 15_000), '"SE"': (1, 30_000), "null": (1, 5000)}
    assert read_split(shop) == expected
    run(shop, 7, to={"land": "FR"})
    assert read_split(shop) == expected | {None: (1, 7000)}
    hidden = json.loads(shop.request(PATH, frozenset({"workflows:read"})).body)
    assert (hidden["split"], hidden["settings"]["split_variable"]) == ([], "")
    assert "business_key" not in hidden["slowest"][0]
    choose(shop, split_variable="rush")
    assert read_split(shop) == {"true": (1, 10_000), "null": (4, 15_500)}


def test_a_split_value_goes_with_the_last_instance_that_has_it(shop):
    choose(shop, split_variable="customer")
    run(shop, 10, customer="bob")
    run(shop, 10, customer="expired@example.org")
    shop.wait(8 * DAY)
    run(shop, 10, customer="bob")
    key = run(shop, 10, customer="erased@example.org")
    assert len(read_split(shop, period="30d")) == 3
    expire(shop)
    assert shop.request("erasures", method="POST", body={"instances": [key]}).status == 200
    shop.view.erasures.is_active = True
    asyncio.run(shop.view.erasures.apply())
    assert read_split(shop, period="30d") == {'"bob"': (2, 10_000), None: (2, 10_000)}
    assert "example.org" not in "".join(shop.database.iterdump())


def test_bad_settings_are_refused(shop, monkeypatch):
    bodies = {"target_ms": 0}, {"warning_percent": 100}, {"split_variable": "a..b"}, {"target": 1000}
    assert {choose(shop, **it) for it in bodies} == {400}
    assert shop.request("processes/other/performance-settings", method="PUT", body={"target_ms": 1000}).status == 404
    monkeypatch.setattr(routes, "MAX_SETTINGS", 0)
    assert choose(shop, target_ms=1000) == 409


def test_the_readings_of_two_views_add_up():
    settings = ProcessSettings("process", target_ms=15_000)
    readings = []
    for durations in ((10, 50), (20, 40)):
        shop = ViewScenario(ORDER)
        for seconds in durations:
            run(shop, seconds)
        shop.start()
        shop.ask(PATH)
        readings.append(read_versions(shop.database, settings, PERIODS["1h"], shop.now)[1])
    figures = Report(settings, PERIODS["1h"].list_slots(shop.now), {}).describe(1, readings[0] + readings[1])
    assert pick(figures["summary"], "median_ms", "p95_ms", "met_share", "running_count") == [
        near(20),
        near(50),
        0.25,
        2,
    ]
    assert [it["duration_ms"] for it in figures["slowest"]] == [50_000, 40_000, 20_000, 10_000]


def test_instances_are_filtered_and_sorted_by_duration_while_time_passes(shop):
    medium, long, short = (run(shop, seconds) for seconds in (20, 30, 10))
    running = shop.start()
    shop.wait(15)
    assert shop.keys(longer_than_ms=10_000, shorter_than_ms=30_000, sort="duration", order="asc") == [running, medium]
    first = shop.ask("instances", sort="duration", limit=2)
    assert [int(it["key"]) for it in first["items"]] == [long, medium]
    shop.wait(100)
    assert shop.keys(sort="duration", cursor=first["next_cursor"]) == [running, short]
    assert shop.request("instances", sort="duration", cursor="1_2").status == 400


def test_calendar_months_stay_exact_when_their_days_are_merged_into_weeks(shop):
    expected = Counter()
    for _ in range(130):
        run(shop, 60)
        expected[f"{datetime.fromtimestamp(shop.now / 1000, UTC):%Y-%m}"] += 1
        shop.wait(DAY - 60)
        list(shop.view.performance.catch_up())
    expire(shop)
    shop.start()
    answers = {month: shop.ask(PATH, month=month) for month in expected}
    assert {month: sum(slot["completed_count"] for slot in it["slots"]) for month, it in answers.items()} == expected
    assert answers[min(expected)]["summary"]["running_count"] == 0
    assert [shop.request(PATH, month=it).status for it in ("2001-01", "2027-13")] == [400, 400]


def test_a_month_that_an_earlier_release_has_merged_into_weeks_is_refused(shop):
    month = f"{datetime.fromtimestamp(shop.now / 1000, UTC):%Y-%m}"
    run(shop, 70 * DAY)
    list(shop.view.performance.catch_up())
    shop.database.executescript("DROP TABLE month_horizon; DELETE FROM migrations WHERE number = 68")
    migrate(shop.database)
    assert "by weeks" in shop.request(PATH, month=month).detail
