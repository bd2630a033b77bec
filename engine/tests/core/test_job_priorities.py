"""Workers get the jobs with the highest priority first, and the oldest among equals."""

from random import Random

import pytest
from flowplane_engine.core.engine import CommandRejected, Engine
from flowplane_engine.core.records.events import ProcessDeployed
from msgspec.structs import replace
from tests.core.job_models import model_with
from tests.core.paging import Stores
from tests.core.partitions import Partitions
from tests.core.scenario import Scenario
from tests.core.twins import Twins
from tests.languages.bpmn import build as b


def open_earlier_version(priority):
    """Return an engine with a version as release 1.7.0 has stored it."""
    (deployed,) = (it for it in Scenario(model_with("")).log if isinstance(it, ProcessDeployed))
    engine = Engine()
    engine.apply_all([replace(deployed, xml=model_with(priority))])
    return engine


@pytest.mark.parametrize("seed", range(4))
def test_jobs_come_in_the_order_of_a_sorted_list_from_memory_disk_and_snapshots(tmp_path, seed):
    random = Random(seed)
    with Stores(tmp_path) as stores:
        scenario = Twins(stores, random, model_with("=rank"))
        waiting = []
        for step in range(120):
            priority = random.choice([0, 0, 0, 1, 7, -1, -7, 2**31 - 1, -(2**31)])
            waiting.append((-priority, scenario.start({"rank": priority})))
            waiting.sort()
            assert scenario.twin.state.find_top_priority("pay") == -waiting[0][0]
            if step % 40 == 20:
                scenario.restore_from_snapshot()
            if random.random() < 0.3:
                assert [(-it.priority, it.process_instance.key) for it in scenario.take("pay", 3)] == waiting[:3]
                del waiting[:3]
        scenario.check()


def test_a_job_keeps_its_priority_through_a_failure_a_timeout_and_a_pause():
    scenario = Scenario(model_with("=rank"))
    for rank in (0, 5, 1):
        scenario.start({"rank": rank})
    scenario.do(scenario.engine.fail_job, scenario.take("pay")[0].key, 2)
    assert scenario.take("pay")[0].priority == 5
    scenario.wait(60)
    scenario.do(scenario.engine.pause_process, "process")
    scenario.do(scenario.engine.pause_process, "process", is_paused=False)
    assert [job.priority for job in scenario.take("pay", 9)] == [5, 1, 0]


def test_the_process_has_the_default():
    own = b.service_task("ship", extensions=b.job_priority("-3"))
    model = b.process(b.start(), b.service_task("pay"), own, extensions=b.job_priority("40"))
    assert b.read_resource(model)[0].warnings == []
    scenario = Scenario(model)
    scenario.start()
    assert scenario.all_jobs()[0].priority == 40
    scenario.complete("pay")
    assert scenario.all_jobs()[0].priority == -3


@pytest.mark.parametrize("value", [None, "high", True, 1.5, 2**31])
def test_a_result_that_is_no_priority_is_an_incident(value):
    scenario = Scenario(model_with("=rank"))
    key = scenario.start({"rank": value})
    assert scenario.jobs() == []
    assert "job's priority" in scenario.problems()[0]
    scenario.set(key, rank=2)
    scenario.resolve()
    assert scenario.take("pay")[0].priority == 2


@pytest.mark.parametrize("text", ["high", "1.5", "2147483648", "=1 +"])
def test_a_wrong_priority_is_ignored_with_a_warning_as_in_earlier_releases(text):
    engine = open_earlier_version(text)
    (version,) = engine.deploy([("model.bpmn", model_with(text) + b"\n")])
    assert f"has the job priority {text!r}, which is ignored" in version.warnings[0].message
    engine.create_instance("process")
    assert engine.activate_jobs("pay", 1, 1000)[0].priority == 0


@pytest.mark.parametrize("text", ["5", "=rank"])
def test_a_version_of_an_earlier_release_ignores_its_priority_until_the_file_changes(text):
    engine = Engine.restore(open_earlier_version(text).snapshot())
    (same,) = engine.deploy([("model.bpmn", model_with(text))], 5)
    assert not same.is_new
    assert "ignores its job priorities" in same.warnings[0].message
    engine.create_instance("process")
    assert engine.activate_jobs("pay", 1, 1000)[0].priority == 0
    assert engine.deploy([("model.bpmn", model_with(text) + b"\n")])[0].warnings == []
    engine.create_instance("process", b'{"rank": 5}')
    assert engine.activate_jobs("pay", 1, 1000)[0].priority == 5


def test_every_partition_follows_priorities_and_has_their_data_format():
    cluster = Partitions(model_with("5"), spare=1)
    cluster.do(1, "add_partition")
    cluster.settle()
    for partition in cluster.ids:
        cluster.crash(partition)
        cluster.start(partition)
        assert cluster.do(partition, "activate_jobs", "pay", 1, 1000)[0].priority == 5
        assert cluster.leaders[partition].state.format == 6


def test_a_priority_waits_for_the_last_node_of_an_upgrade():
    with pytest.raises(CommandRejected, match=r"Job priorities need release 1\.8\.0"):
        Engine().deploy([("model.bpmn", model_with("1"))], 5)
    assert Scenario(model_with("1")).engine.state.format == 6
