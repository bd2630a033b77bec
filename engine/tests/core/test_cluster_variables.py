"""Expressions read cluster variables as `camunda.vars`."""

import json

import pytest
from flowplane_engine.core.engine import CommandRejected, Engine
from flowplane_engine.core.records.requests import ClusterVariable
from tests.core.job_models import reading
from tests.core.partitions import Partitions
from tests.core.scenario import Scenario
from tests.languages.bpmn import build as b
from tests.languages.dmn.build import decision, decision_task, decisions, literal, table


def scenario_with(*files, **values):
    scenario = Scenario()
    for name, value in values.items():
        scenario.do(scenario.engine.change_cluster_variable, ClusterVariable(name, value=json.dumps(value).encode()))
    for file in files:
        scenario.do(scenario.engine.deploy, [("model.bpmn", file)])
    return scenario


def test_the_tenant_hides_the_global_value_and_an_instance_hides_both():
    model = reading("=[camunda.vars.cluster.A, camunda.vars.tenant.A, for i in [1] return camunda.vars.env.A]")
    scenario = scenario_with(model, A=1)
    scenario.start()
    assert scenario.complete("pay")["it"] == [1, None, [1]]
    scenario.do(scenario.engine.change_cluster_variable, ClusterVariable("A", is_of_tenant=True, value=b"2"))
    scenario.restore_from_snapshot()
    scenario.start()
    assert scenario.complete("pay") == {"it": [1, 2, [2]]}
    scenario.start({"camunda": {"vars": {"env": {"A": 3}}}})
    assert scenario.complete("pay")["it"][2] == [3]


def test_a_mapping_cannot_change_a_cluster_variable():
    inputs = {"copy": "=camunda.vars.env.A", "copy.b": "=2", "again": "=camunda.vars.env.A"}
    scenario = scenario_with(b.process(b.start(), b.service_task("pay", inputs=inputs)), A={"b": 1})
    scenario.start()
    assert scenario.complete("pay")["again"] == {"b": 1}


def test_start_events_conditions_timers_and_job_types_read_them():
    model = b.process(
        b.start(event=b.message("=camunda.vars.env.NAME")),
        b.catch("check", b.condition("=camunda.vars.env.ON")),
        b.catch("sleep", b.timer("=camunda.vars.env.WAIT")),
        b.service_task("work", "=camunda.vars.env.NAME"),
    )
    scenario = scenario_with(model, NAME="go", ON=True, WAIT="PT5S")
    scenario.publish("go")
    scenario.wait(5)
    assert scenario.jobs() == ["go"]


@pytest.mark.parametrize("logic", [literal("camunda.vars.env.A"), table(["9"], ["a"], ["> camunda.vars.env.A", "7"])])
def test_decisions_read_them(logic):
    model = b.process(b.start(), decision_task("rate", "it"), b.service_task("pay"))
    scenario = scenario_with(decisions(decision("it", logic)), model, A=7)
    scenario.start()
    assert scenario.complete("pay") == {"result": 7}
    assert scenario.engine.evaluate_decision("it", 0, b"{}")[1].result == 7


def test_a_deployment_warns_only_of_those_that_are_missing():
    engine = scenario_with(**{"API": {}, "a-b": 1}).engine
    model = reading("=[camunda.vars.env.API.url, camunda.vars.env.`a-b`, camunda.vars.env, camunda.vars.env.API_KEY]")
    (warning,) = engine.deploy([("model.bpmn", model)])[0].warnings
    assert "camunda.vars.env.API_KEY" in warning.message


def test_all_partitions_have_them_also_an_added_one():
    cluster = Partitions(reading("=camunda.vars.env"), spare=1)
    for name, value in (("A", b"1"), ("B", b"2"), ("A", b"")):
        cluster.do(1, "change_cluster_variable", ClusterVariable(name, value=value))
    cluster.do(1, "add_partition")
    cluster.settle()
    for partition in cluster.ids:
        cluster.start(partition)
    assert [variables for _, variables in cluster.jobs("pay")] == [{"it": {"B": 2}}] * 4


@pytest.mark.parametrize(
    ("salvaged", "before", "expected"), [(1, b"1", 1), (1, None, None), (2, b"1", 2), (2, None, 2)]
)
def test_all_partitions_agree_after_a_salvage_has_discarded_a_change(salvaged, before, expected):
    cluster = Partitions(reading("=camunda.vars.env.A"))
    if before:
        cluster.do(1, "change_cluster_variable", ClusterVariable("A", value=before))
        cluster.settle()
    kept = list(cluster.records[salvaged])
    cluster.do(1, "change_cluster_variable", ClusterVariable("A", value=b"2"))
    cluster.do(1, "change_settings", {"unique_business_ids": True})
    cluster.do(1, "store_job_type_list", "client", ["pay"], 1)
    cluster.settle()
    cluster.salvage(salvaged, kept)
    cluster.settle()
    for partition in cluster.ids:
        cluster.start(partition)
    assert [variables for _, variables in cluster.jobs("pay")] == [{"it": expected}] * 3
    for controls in (leader.state.controls for leader in cluster.leaders.values()):
        assert bool(controls.unique_business_ids) == bool(controls.job_type_lists) == (salvaged != 1)


def test_a_salvage_takes_back_a_pause_and_keeps_the_format_of_its_release():
    cluster = Partitions(b.process(b.start(), b.service_task("pay")))
    kept = list(cluster.records[1])
    cluster.do(1, "pause_process", "process", 5)
    cluster.settle()
    cluster.salvage(1, kept)
    cluster.settle()
    assert [(it.state.controls.paused, it.state.format) for it in cluster.leaders.values()] == [((), 5)] * 3


def test_they_wait_for_the_last_node_of_an_upgrade():
    with pytest.raises(CommandRejected, match=r"need release 1\.8\.0"):
        Engine().change_cluster_variable(ClusterVariable("A", value=b"1"), "", 5)
