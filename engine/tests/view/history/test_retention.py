"""History goes by age, outcome and size. What is running stays."""

from flowplane_engine.view.history import retention
from flowplane_engine.view.history.tables.database import measure_bytes
from tests.languages.bpmn.build import catch, end, message, process, service_task, start
from tests.view.scenario import ViewScenario

DAY_SECONDS = 86_400


def make_history(completed=1, **variables):
    scenario = ViewScenario(process(start(), service_task("pay"), end()))
    keys = {"troubled": scenario.start(), "canceled": scenario.start()}
    scenario.do(scenario.engine.cancel_instance, keys["canceled"])
    scenario.do(scenario.engine.fail_job, scenario.take("pay")[0].key, 0)
    scenario.resolve()
    scenario.complete("pay")
    for _ in range(completed):
        scenario.wait(1)
        keys["completed"] = scenario.start(variables)
        scenario.complete("pay")
    scenario.publish("news", "k")
    return scenario, keys | {"running": scenario.start()}


def test_old_history_is_deleted_by_its_outcome():
    scenario, keys = make_history(n=1)
    for days, kept in ((6, set(keys)), (2, {"troubled", "canceled", "running"}), (23, {"running"})):
        scenario.wait(days * DAY_SECONDS)
        list(retention.delete_old(scenario.database, scenario.now))
        assert set(scenario.keys()) == {keys[name] for name in kept}
    tables = ("elements", "variables", "incidents", "messages", "activity")
    assert [scenario.database.execute(f"SELECT count(*) FROM {it}").fetchone()[0] for it in tables] == [3, 0, 0, 0, 0]


def test_a_full_file_loses_the_oldest_completed_instances_first():
    scenario, keys = make_history(completed=1200, text="x" * 10_000)
    list(retention.free_space(scenario.database, 5_000_000, scenario.now, scenario.losses))
    assert sum(measure_bytes(scenario.database)) < 5_000_000
    assert set(keys.values()) < set(scenario.keys(limit=1000))
    list(retention.free_space(scenario.database, 0, scenario.now, scenario.losses))
    assert scenario.keys() == [keys["running"]]


def test_a_busy_hour_of_messages_leaves_room_for_the_newest_instances():
    scenario = ViewScenario(process(start(), catch("paid", message("paid", "=id")), end()))
    max_bytes = measure_bytes(scenario.database)[0] + 200_000
    for _ in range(3):
        scenario.publish("paid", "mistyped")
    for number in range(600):
        scenario.wait(1)
        newest = scenario.start({"id": f"{number:0200}"})
        scenario.publish("paid", f"{number:0200}")
    list(retention.free_space(scenario.database, max_bytes, scenario.now, scenario.losses))
    assert measure_bytes(scenario.database)[0] <= max_bytes
    assert newest in scenario.keys(limit=1000)
    assert ("unmatched_message", "paid", 3) in scenario.stalls()
    assert "may also be duplicates" in scenario.ask("stalls", reason="unmatched_message")["items"][0]["explanation"]


def test_a_full_history_recognizes_duplicates_for_the_instances_that_it_has_deleted():
    scenario = ViewScenario(process(start(), catch("paid", message("paid", "=id")), end()))
    max_bytes = measure_bytes(scenario.database)[0] + 100_000
    for number in range(200):
        scenario.wait(1)
        scenario.start({"id": str(number), "note": "x" * 1000})
        scenario.publish("paid", str(number))
    list(retention.free_space(scenario.database, max_bytes, scenario.now, scenario.losses))
    assert 0 < len(scenario.keys(limit=1000)) < 100
    for number in range(3):
        scenario.publish("paid", str(number))
    assert scenario.ask("stalls", reason="unmatched_message")["items"] == []
