"""What the engine knows about a case's end comes before any guess."""

import pytest
from flowplane_engine.view.monitors.comparison.model import read_model
from flowplane_engine.view.monitors.comparison.report import compare
from flowplane_engine.view.monitors.comparison_routes import read_cases
from flowplane_engine.view.monitors.graph import read_graph
from flowplane_engine.view.stalls import finder
from tests.languages.bpmn.build import call, end, process, service_task, start
from tests.view.monitors.scenario import MonitorScenario

ORDER = process(start(), service_task("charge"), service_task("ship"), end())


def monitor(folder, *files, event_types=(), **members):
    scenario = MonitorScenario(folder, *files)
    scenario.define(processes=["process"], variable_key="id", event_types=event_types, **members)
    return scenario


def play_orders(scenario):
    """Three orders take 10, 20 and 90 seconds, and eight wait after the charge."""
    for seconds in (10, 20, 90):
        scenario.start({"id": f"done {seconds}"})
        scenario.complete("charge")
        scenario.wait(seconds)
        scenario.complete("ship")
    for number in range(8):
        scenario.start({"id": number})
        scenario.complete("charge")


def list_ends(graph):
    return {it["id"]: it.get("end_source") for it in graph["activities"] if it["is_end"]}


def count_open(graph):
    return {it["id"]: it["open_count"] for it in graph["activities"] if it["open_count"]}


def compare_with(scenario, model):
    scenario.catch_up()
    cases = read_cases(scenario.view.monitors.find("orders"), scenario.database, scenario.now)
    result = compare(read_model(model), cases)
    return result["running_count"], [(it["element"], it["case_count"]) for it in result["deviations"]]


@pytest.mark.parametrize(
    ("members", "source"), [({}, "model"), ({"event_types": ["*"]}, "guess"), ({"end_activities": ["end"]}, "given")]
)
def test_a_case_with_a_running_instance_is_open(tmp_path, members, source):
    scenario = monitor(tmp_path, ORDER, **members)
    play_orders(scenario)
    graph = scenario.show()
    assert list_ends(graph) == {"process/end": source}
    assert count_open(graph) == {"process/charge": 8}
    assert (graph["median_ms"], graph["median_case_count"]) == (20_000, 3)
    assert compare_with(scenario, ORDER) == (8, [])


def test_a_model_needs_no_end_event(tmp_path):
    scenario = monitor(tmp_path, process(start(), service_task("charge"), service_task("ship")))
    play_orders(scenario)
    assert list_ends(scenario.show()) == {"process/ship": "model"}


def test_the_end_of_a_called_process_does_not_end_the_case(tmp_path):
    child = process(start(), end(), process_id="child")
    scenario = monitor(tmp_path, child, process(start(), call("call", "child"), service_task("ship"), end()))
    for number in range(6):
        scenario.start({"id": number})
    graph = scenario.show()
    assert (list_ends(graph), sum(count_open(graph).values()), graph["median_ms"]) == ({}, 6, None)


def test_an_outside_event_does_not_end_a_case_whose_instance_runs(tmp_path):
    scenario = monitor(tmp_path, ORDER, event_types=["*"])
    scenario.start({"id": 0})
    scenario.wait(1)
    scenario.send_cases(range(7), "mailed", ago=0)
    graph = scenario.show()
    assert (list_ends(graph), count_open(graph)) == ({"mailed": "guess"}, {"mailed": 1})


def test_a_canceled_case_is_open_again_with_a_new_instance(tmp_path):
    scenario = monitor(tmp_path, ORDER, end_activities=["end"])
    scenario.do(scenario.engine.cancel_instance, scenario.start({"id": 1}))
    assert count_open(scenario.show()) == {}
    scenario.wait(1)
    scenario.start({"id": 1})
    assert count_open(scenario.show()) == {"process/start": 1}


def test_a_case_whose_instance_is_stuck_is_stuck_without_a_second_problem(tmp_path):
    scenario = monitor(tmp_path, ORDER)
    play_orders(scenario)
    scenario.do(scenario.engine.fail_job, scenario.take("ship")[0].key, 0)
    graph = scenario.show()
    assert graph["stuck_count"] == 1
    assert [it["id"] for it in graph["activities"] if it["stuck_count"]] == ["process/charge"]
    assert [(it["key"], it["is_instance_stuck"]) for it in scenario.show("cases", stuck="true")["items"]] == [
        ("0", True)
    ]
    assert scenario.stalls() == [("incident", "ship", 1)]


def count_instructions(scenario):
    """Return how much work the databases do for the graph."""
    scenario.catch_up()
    instructions = []
    for database in (scenario.database, scenario.view.events.database):
        database.set_progress_handler(lambda: instructions.append(1), 1)
    read_graph(scenario.view.monitors.find("orders"), scenario.now)
    return len(instructions)


def test_the_graph_does_not_read_each_running_case(tmp_path, monkeypatch):
    monkeypatch.setattr(finder.StallFinder, "find", lambda *_: [])
    scenario = monitor(tmp_path, ORDER)
    play_orders(scenario)
    before = count_instructions(scenario)
    for number in range(100, 300):
        scenario.start({"id": number})
    assert count_instructions(scenario) < before + 200


@pytest.mark.parametrize("interrupt", [MonitorScenario.restart, MonitorScenario.rebuild_from_snapshot])
def test_a_case_is_open_until_its_last_instance_ends(tmp_path, interrupt):
    scenario = monitor(tmp_path, process(start(), service_task("ship"), end()))
    scenario.define(name="Other", processes=["process"], variable_key="other")
    for _ in range(3):
        scenario.start({"id": 1, "other": 2})
    scenario.complete("ship")
    assert count_open(scenario.show()) == {"process/end": 1}
    interrupt(scenario)
    assert count_open(scenario.show()) == {"process/end": 1}
    scenario.complete("ship")
    assert count_open(scenario.show()) == {"process/end": 1}
    scenario.complete("ship")
    assert count_open(scenario.show()) == {}


def test_a_running_instance_takes_its_mark_to_its_new_case(tmp_path):
    scenario = monitor(tmp_path, ORDER)
    play_orders(scenario)
    scenario.start({"id": "done 10"})
    assert scenario.show()["median_case_count"] == 2
    scenario.do(scenario.engine.complete_job, scenario.take("charge")[0].key, b'{"id": "new"}')
    graph = scenario.show()
    assert (graph["median_case_count"], count_open(graph)) == (3, {"process/charge": 9})


def test_a_guessed_end_causes_no_deviation(scenario):
    model = process(start(), *map(service_task, ("placed", "paid", "shipped")), end())
    scenario.send_cases(range(6), "placed", "paid", ago=100)
    scenario.send_cases(range(10, 15), "placed", "shipped", ago=100)
    assert compare_with(scenario, model) == (6, [("paid", 5)])
    assert list_ends(scenario.show()) == {"paid": "guess", "shipped": "guess"}
