"""The process that a monitor discovers in outside events."""

import pytest
from flowplane_engine.protocol.messages import ViewSettings
from flowplane_engine.view.events.origin import name_source
from flowplane_engine.view.events.retention import EVENTS_MS, delete_events
from flowplane_engine.view.monitors.cases import MAX_STEPS
from flowplane_engine.view.monitors.names import MAX_ACTIVITIES, MAX_SYSTEMS
from tests.view.monitors.scenario import MonitorScenario

DAY = 86_400


def edges(scenario):
    return {(it["source"], it["target"]): it["count"] for it in scenario.show()["edges"]}


def test_the_graph_has_counts_starts_ends_and_waits(scenario):
    scenario.send_cases(range(8), "placed", "paid", "shipped", ago=100)
    scenario.send_cases(["slow"], "placed", "paid", ago=1000, gap=910)
    graph = scenario.show()
    assert [graph[f"{it}_count"] for it in ("case", "step", "variant", "edge")] == [9, 26, 2, 2]
    assert [
        (it["id"], it["count"], it["start_count"], it["end_count"], it["is_end"]) for it in graph["activities"]
    ] == [
        ("placed", 9, 9, 0, False),
        ("paid", 9, 0, 1, False),
        ("shipped", 8, 0, 8, True),
    ]
    assert graph["edges"][0] == {
        "source": "placed",
        "target": "paid",
        "count": 9,
        "mean_ms": 110_000,
        "typical_ms": 10_000,
    }

    first = scenario.show("variants", limit=1)
    (usual,), (rare,) = first["items"], scenario.show("variants", cursor=first["next_cursor"])["items"]
    assert ([it["id"] for it in usual["activities"]], usual["case_count"]) == (["placed", "paid", "shipped"], 8)
    assert (usual["mean_ms"], first["case_count"]) == (20_000, 9)
    assert scenario.case_keys(variant=rare["id"]) == scenario.case_keys(last_activity="paid") == ["slow"]
    assert scenario.case_keys(activity="shipped") == list("01234567")
    assert scenario.case_keys(activity="unknown") == []
    assert scenario.case_keys(key=" 3 ") == ["3"]


def test_a_late_event_finds_its_place_and_a_repeated_one_counts_once(scenario):
    scenario.send(scenario.event(1, "placed", ago=30), scenario.event(1, "shipped", ago=10))
    assert edges(scenario) == {("placed", "shipped"): 1}
    late = scenario.event(1, "paid", ago=25, source="bank")
    scenario.send(late, late)
    scenario.restart()
    assert edges(scenario) == {("placed", "paid"): 1, ("paid", "shipped"): 1}
    steps = [(it["system"], it["wait_ms"], it["event_number"]) for it in scenario.show("steps", key=1)["items"]]
    assert steps == [("shop", None, 1), ("bank", 5000, 3), ("shop", 15_000, 2)]


def test_equal_times_have_one_order_however_they_arrive(scenario):
    scenario.send_cases([1], "a", "b", "c", ago=5, gap=0)
    scenario.send_cases([2], "c", "a", "b", ago=5, gap=0)
    assert scenario.show()["variant_count"] == 1


def test_returns_are_counted_between_systems(scenario):
    for key, sources in enumerate(("ABBAB", "ABA", "ABCA", "AAA")):
        scenario.send(*(scenario.event(key, "assigned", 10 - place, it) for place, it in enumerate(sources)))
    graph = scenario.show()
    assert graph["returns"] == [
        {"system": "A", "via": "B", "count": 2, "case_count": 2},
        {"system": "B", "via": "A", "count": 1, "case_count": 1},
    ]
    assert graph["activities"][0]["system"] == "A"
    assert scenario.case_keys(has_returns="true") == ["0", "1"]


def test_a_key_is_one_whether_it_is_a_number_or_a_text(tmp_path):
    scenario = MonitorScenario(tmp_path)
    scenario.define(event_key="$.data.orders[0].id")
    values = 17, "17", 17.0, " 17 ", "017", True, None, {}, "", "x" * 257
    scenario.send(*(scenario.event(None, "a", data={"orders": [{"id": it}]}) for it in values))
    scenario.send(*(scenario.event(None, "a", data=it) for it in ("text", {"orders": []}, {"orders": "ab"})))
    assert {it["key"]: it["step_count"] for it in scenario.show("cases")["items"]} == {"17": 4, "017": 1}
    assert scenario.show()["left_out"]["keyless_event_count"] == 8


@pytest.mark.parametrize(
    ("definition", "keys"),
    [
        ({"event_types": ["shop.*"]}, ["1", "2"]),
        ({"event_types": ["*.paid", "shopXplaced"]}, ["2", "3"]),
        ({"event_types": [], "event_sources": ["/a?b=[1]"]}, ["1"]),
        ({"event_types": ["shop.*"], "event_sources": ["/a*"], "event_key": "OrderId"}, ["7"]),
    ],
)
def test_a_new_monitor_takes_the_earlier_events_that_match(tmp_path, definition, keys):
    scenario = MonitorScenario(tmp_path)
    scenario.send(
        scenario.event(1, "shop.placed", source="/a?b=[1]", orderid=7),
        scenario.event(2, "shop.paid", source="/b", orderid=8),
        scenario.event(3, "shopXplaced", source="/aXb=1"),
    )
    scenario.define(**definition)
    assert scenario.case_keys() == keys


def test_an_attribute_with_capitals_is_found(tmp_path):
    scenario = MonitorScenario(tmp_path)
    scenario.define(event_key="orderId")
    scenario.send(scenario.event(None, "a", orderId=7), scenario.event(None, "a", orderid=8), scenario.event(9, "a"))
    assert scenario.case_keys() == ["7", "8"]


@pytest.mark.parametrize("cluster", ["cl_1", "/data"])
def test_the_clusters_own_events_count_only_if_asked_for(tmp_path, cluster):
    scenario = MonitorScenario(tmp_path, cluster=cluster)
    for key, origin in (
        ("own", ViewSettings("", timeline=3, cluster=cluster)),
        ("other", ViewSettings("", cluster="cl_12")),
    ):
        scenario.send(scenario.event(key, "exported", source=name_source(origin, "ex_1")))
    scenario.define()
    assert scenario.case_keys() == ["other"]
    scenario.change("PUT", "monitors/orders", name="Orders", event_types=["*"], includes_own_events=True)
    assert scenario.case_keys() == ["other", "own"]


def test_what_exceeds_a_limit_is_left_out_and_counted(scenario):
    scenario.send_cases(["long"], *["tick"] * (MAX_STEPS + 2), ago=DAY)
    scenario.send_cases(["varied"], *map(str, range(MAX_ACTIVITIES)), ago=DAY)
    scenario.send(*(scenario.event("spread", "tick", 500 - it, f"s{it}") for it in range(MAX_SYSTEMS)))
    graph = scenario.show()
    assert (len(graph["activities"]), graph["step_count"]) == (MAX_ACTIVITIES, MAX_STEPS + 199 + MAX_SYSTEMS)
    assert (graph["left_out"]["excess_event_count"], graph["left_out"]["truncated_case_count"]) == (3, 2)
    assert scenario.show("steps", key="spread")["items"][-1]["system"] == "(other)"

    # The limit is on the names that are in use.
    scenario.wait(91 * DAY)
    assert scenario.show()["activities"] == []
    scenario.send_cases([1], "new", ago=0)
    assert scenario.path(1) == ["new"]


def test_a_full_case_is_not_read_again_but_stays_while_its_events_come(scenario):
    scenario.send_cases(["sensor"], *["tick"] * MAX_STEPS, ago=DAY)
    scenario.catch_up()
    scenario.wait(60 * DAY)
    scenario.send_cases(["sensor"], "tick", ago=0)
    instructions = []
    scenario.view.events.database.set_progress_handler(lambda: instructions.append(1), 1)
    scenario.catch_up()
    assert len(instructions) < 4 * MAX_STEPS
    scenario.wait(60 * DAY)
    assert [it["is_truncated"] for it in scenario.show("cases")["items"]] == [True]


def test_a_page_of_long_variants_ends_early(scenario):
    for shorter in range(7):
        scenario.send_cases([shorter], *["x" * 1000] * (MAX_STEPS - shorter), ago=DAY)
    pages = [scenario.show("variants")]
    while pages[-1]["next_cursor"]:
        pages.append(scenario.show("variants", cursor=pages[-1]["next_cursor"]))
    assert sorted(MAX_STEPS - len(it["activities"]) for page in pages for it in page["items"]) == list(range(7))


def test_a_case_is_deleted_as_a_whole_with_its_last_event(scenario):
    scenario.send_cases(["old", "going on"], "placed", "paid", ago=20)
    scenario.wait(60)
    scenario.send_cases(["going on"], "shipped", ago=0)
    scenario.catch_up()
    list(
        delete_events(
            scenario.view.events, 2**30, scenario.now + EVENTS_MS, scenario.view.monitors.free_space, scenario.losses
        )
    )
    assert scenario.case_keys() == ["going on"]
    assert edges(scenario) == {("placed", "paid"): 1, ("paid", "shipped"): 1}


def test_an_answer_says_that_the_monitor_is_behind(scenario):
    scenario.send_cases(range(1001), "placed", ago=0)
    assert scenario.ask("monitors/orders/graph")["progress"] == {"is_caught_up": False, "pending_count": 1001}
    assert scenario.show()["case_count"] == 1001
    scenario.send_cases(["no room"], "placed", ago=0)
    scenario.view.follower.progress.spare_bytes = 0
    assert scenario.ask("monitors/orders/graph")["progress"] == {"is_caught_up": False, "pending_count": 1}
