"""The engine's records as steps: each once, whatever happens to the view."""

import pytest
from flowplane_engine.core.engine import Engine
from flowplane_engine.storage.records import StoredBatch
from flowplane_engine.view.history.projection import Projection
from flowplane_engine.view.history.tables.database import clear_tables
from tests.languages.bpmn.build import (
    boundary,
    call,
    compensation,
    end,
    exclusive,
    process,
    service_task,
    start,
    subprocess,
)
from tests.view.monitors.scenario import MonitorScenario

ORDER = process(start(), service_task("pay", name="Take payment"), service_task("pack"), service_task("ship"), end())
PATH = [f"process/{it}" for it in ("start", "pay", "pack", "ship", "end")]


def monitor(folder, *files):
    scenario = MonitorScenario(folder, *files)
    scenario.define(processes=["process"], variable_key="order.id")
    return scenario


@pytest.fixture
def scenario(tmp_path):
    return monitor(tmp_path, ORDER)


def start_order(scenario, key=17):
    return scenario.start({"order": {"id": key}})


def complete(scenario, *job_types):
    for job_type in job_types:
        scenario.wait(100)
        scenario.complete(job_type)


def test_a_compensated_task_keeps_its_place(tmp_path):
    undo = [service_task("undo-pay", undoes=True)], [boundary("undone", "pay", compensation(), undo="undo-pay")]
    tasks = service_task("pay"), service_task("pack")
    scenario = monitor(tmp_path, process(start(), *tasks, end("end", compensation()), *undo))
    start_order(scenario)
    complete(scenario, "pay", "pack", "undo-pay")
    assert scenario.path(17)[:3] == PATH[:3]


def test_events_and_records_make_one_case(scenario):
    scenario.send(scenario.event("17", "placed"))
    instance = start_order(scenario)
    complete(scenario, "pay")
    assert scenario.path(17) == ["placed", *PATH[:2]]
    complete(scenario, "pack", "ship")
    scenario.send(scenario.event("17", "charged", ago=250, source="bank"))
    assert scenario.path(17) == ["placed", PATH[0], "charged", *PATH[1:]]
    step = scenario.show("steps", key=17)["items"][3]
    assert step["activity"] == {"id": "process/pay", "name": "Take payment", "kind": "serviceTask"}
    assert (step["system"], step["instance_key"], step["event_number"]) == ("process", str(instance), None)
    assert scenario.show()["returns"] == [{"system": "process", "via": "bank", "count": 1, "case_count": 1}]


def test_called_processes_belong_to_the_case_of_a_late_key(tmp_path):
    inner = subprocess("inner", start("begin"), call("call", "billing"), end("finish"))
    order = process(start(), exclusive("gateway"), inner, end())
    scenario = monitor(tmp_path, process(start(), service_task("bill"), end(), process_id="billing"), order)
    instance = scenario.start()
    scenario.start({"order": {"id": "not called"}}, "billing")
    graph = scenario.show()
    assert (graph["case_count"], graph["left_out"]["keyless_instance_count"]) == (0, 1)

    scenario.set(instance, order={"id": "draft"})
    assert scenario.path("draft") == ["process/start", "process/begin", "billing/start"]
    scenario.set(instance, order={"id": 17})
    assert (scenario.case_keys(), len(scenario.path(17))) == (["17"], 3)
    assert scenario.show()["left_out"]["keyless_instance_count"] == 0
    scenario.wait(1)
    scenario.do(scenario.engine.cancel_instance, instance)
    assert scenario.path(17)[2:] == ["billing/start", "process/(canceled)"]


def test_a_new_monitor_begins_with_the_history(tmp_path):
    scenario = MonitorScenario(tmp_path, ORDER)
    start_order(scenario)
    complete(scenario, "pay", "pack", "ship")
    scenario.wait(3600)
    scenario.define(processes=["process"], variable_key="order.id")
    assert scenario.path(17) == PATH


def rebuild_from_log(scenario):
    clear_tables(scenario.database)
    scenario.projection = Projection(scenario.database)
    scenario.projection.store_batches([StoredBatch(scenario.now, scenario.log)], scenario.position)


@pytest.mark.parametrize("upset", [MonitorScenario.restart, MonitorScenario.rebuild_from_snapshot, rebuild_from_log])
def test_steps_are_neither_doubled_nor_lost(scenario, upset):
    start_order(scenario)
    scenario.complete("pay")
    assert scenario.path(17) == PATH[:2]
    upset(scenario)
    assert scenario.path(17) == PATH[:2]
    complete(scenario, "pack")
    assert scenario.path(17) == PATH[:3]
    complete(scenario, "ship")
    scenario.wait(3600)
    scenario.restart()
    assert scenario.path(17) == PATH


def test_a_restore_takes_back_only_the_steps_that_will_be_taken_again(scenario):
    start_order(scenario)
    complete(scenario, "pay")
    backup, backup_at = scenario.engine.snapshot(), scenario.now
    complete(scenario, "pack", "ship")
    undone = start_order(scenario, "undone")
    assert (scenario.path(17), scenario.path("undone")) == (PATH, PATH[:1])

    now, scenario.engine = scenario.now, Engine.restore(backup)
    scenario.engine.state.now = backup_at
    scenario.rebuild_from_snapshot()
    scenario.restart()
    scenario.engine.state.now = now
    assert scenario.path(17) == PATH[:2]
    complete(scenario, "pack", "ship")
    assert start_order(scenario, "new") == undone
    assert [scenario.path(key) for key in (17, "undone", "new")] == [PATH, PATH[:1], PATH[:1]]


def test_a_full_file_loses_the_cases_that_are_older_than_its_events(scenario):
    start_order(scenario, "old")
    scenario.wait(10)
    scenario.send_cases(["with event"], "placed", ago=0)
    start_order(scenario, "new")
    scenario.catch_up()
    list(scenario.view.monitors.free_space(2**30, scenario.losses))
    assert len(scenario.case_keys()) == 3
    list(scenario.view.monitors.free_space(0, scenario.losses))
    assert scenario.case_keys() == ["new", "with event"]
