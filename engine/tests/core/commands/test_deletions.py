"""Versions can be deleted, and no instance loses its model."""

import pytest
from flowplane_engine.core.commands.recovery import repeat_requests
from flowplane_engine.core.rejections import CommandRejected
from tests.core.paging import Stores, page_out
from tests.core.partitions import Partitions, key_at
from tests.core.scenario import Scenario
from tests.core.versions import child, deploy, form, rule
from tests.languages.bpmn import build as b


def delete(scenario, *models):
    for it in models:
        scenario.do(scenario.engine.delete_resource, it.key)


def started_by_all(job):
    events = b.message("go"), b.signal("go"), b.timer(cycle="R/PT1H"), b.timer(date="2020-01-01T00:00:00Z")
    return b.process(b.start(), b.service_task(job), *([b.start(f"on{n}", it), job] for n, it in enumerate(events)))


def test_start_events_return_to_the_previous_version_except_for_a_past_date():
    scenario = Scenario(started_by_all("first"))
    delete(scenario, *deploy(scenario, started_by_all("second")), *deploy(scenario, started_by_all("third")))
    scenario.start()
    scenario.publish("go")
    scenario.signal("go")
    scenario.wait(3600)

    assert scenario.jobs() == ["first"] * 4
    with pytest.raises(CommandRejected, match="in version 2"):
        scenario.start(version=2)


def test_nothing_but_the_numbers_is_left_of_the_last_versions():
    scenario, files = Scenario(), (started_by_all("gone"), rule("gone"), form("gone"))
    models = deploy(scenario, *files)
    scenario.do(scenario.engine.pause_process, "process")
    delete(scenario, *models)
    state = scenario.engine.state
    assert not any((state.processes.size, state.instances, state.waits, state.paused))
    assert b"gone" not in scenario.engine.snapshot()

    scenario.restore_from_snapshot()
    again = deploy(scenario, *files)
    assert [it.version for it in (*again, *again[1].decisions)] == [2] * 4


def test_a_decision_returns_to_its_previous_version_in_any_file():
    scenario = Scenario(rule("first"))
    (other,) = deploy(scenario, rule("second", file_id="other"))
    with pytest.raises(CommandRejected, match=f"whose file has the key {other.key}"):
        delete(scenario, *other.decisions)
    delete(scenario, other)

    assert scenario.engine.evaluate_decision("rule", 0, b"{}")[1].result == "first"
    assert deploy(scenario, rule("first"))[0].version == 1


def test_a_called_instance_prevents_it_also_from_disk(tmp_path):
    scenario = Scenario(b.process(b.start(), b.call("call", "child")), checks_each_command=False)
    (called,) = deploy(scenario, child("work"))
    scenario.start()
    with Stores(tmp_path) as stores:
        stores.attach(scenario.engine)
        for _ in range(2):
            with pytest.raises(CommandRejected, match="has running instances"):
                delete(scenario, called)
            page_out(scenario.engine.state)
        scenario.complete("work")
        delete(scenario, called)


def test_an_instance_that_starts_elsewhere_meanwhile_runs_to_its_end():
    cluster = Partitions(started_by_all("work"), child("other"))
    key, other = cluster.leaders[1].state.processes
    cluster.do(1, "delete_resource", key)
    cluster.publish("go", key_at(2))
    cluster.settle()
    cluster.crash(2)
    with pytest.raises(CommandRejected, match="No process"):
        cluster.leaders[2].create_instance(process_key=key)
    cluster.do(2, "complete_job", cluster.do(2, "activate_jobs", "work", 1, 1000)[0].key)
    assert [it.is_completed for it in cluster.leaders[2].take_finished()] == [True]

    cluster.do(1, "delete_resource", other)
    cluster.settle()
    assert not any(it.state.processes for it in cluster.leaders.values())


def test_a_salvaged_and_an_added_partition_lack_the_deleted_version():
    cluster = Partitions(child("first"), child("second"), partitions=2, spare=1)
    first = cluster.leaders[1].state
    cluster.do(1, "delete_resource", first.latest["child"].key)
    cluster.do(2, "recover", 1, first.outboxes[2].sent, repeat_requests(first, 2))
    cluster.do(1, "add_partition")
    cluster.settle()
    assert [it.state.latest["child"].version for it in cluster.leaders.values()] == [1] * 3
