"""What fails on a partition during an upgrade takes effect later, although that partition's log cannot keep it."""

import pytest
from flowplane_engine.core.commands.missed_changes import list_missed, take_inventory
from flowplane_engine.core.limits.host import StaticHost
from flowplane_engine.core.limits.memory_limits import MemoryLimits
from flowplane_engine.core.records import events as e
from flowplane_engine.core.records.requests import ClusterVariable, Controls, JobAmount
from tests.core.defects import break_events, mend
from tests.core.waits.races import Outages, model
from tests.languages.bpmn import build as b
from tests.languages.dmn.build import DISCOUNT

ROLLBACK = e.ControlsChanged(Controls())
PLAIN = model(b.end())
WORK = model(b.service_task("work"))
FORM = b'{"id": "form", "type": "default", "components": []}'


def begin_upgrade(*failing):
    cluster = Outages(PLAIN)
    for leader in cluster.leaders.values():
        leader.take_over(MemoryLimits(), StaticHost(common_format=6))
    cluster.leaders[2].contain_failures(lambda *_: None)
    break_events(cluster.leaders[2], lambda event: isinstance(event, failing) and event != ROLLBACK)
    return cluster


def compare(cluster):
    return list_missed(cluster.leaders[1].state, 2, take_inventory(cluster.leaders[2].state))


def send_again(cluster):
    cluster.do(1, "send_again", 2, compare(cluster))
    cluster.run()


@pytest.mark.parametrize(
    ("kind", "command"),
    [
        (e.ProcessDeployed, ("deploy", [("a.bpmn", WORK)])),
        (e.ResourceDeployed, ("deploy", [("a.dmn", DISCOUNT)])),
        (e.ResourceDeleted, ("delete_resource", 2**51 + 1)),
        (e.ControlsChanged, ("set_limits", {"chain_steps": 5000})),
        (e.ShareReceived, ("set_job_limit", "work", JobAmount(9))),
        (e.ClusterVariablesSet, ("change_cluster_variable", ClusterVariable("rate", value=b"1"))),
    ],
)
def test_a_change_takes_effect_under_the_next_leader(kind, command):
    cluster = begin_upgrade(kind)
    cluster.do(1, *command)
    cluster.run()
    cluster.crash(2)
    assert len(compare(cluster)) == 1

    send_again(cluster)

    mended, healthy = (cluster.leaders[partition].state for partition in (2, 3))
    assert list(mended.list_definitions()) == list(healthy.list_definitions())
    assert compare(cluster) == []
    assert mended.format < 7


def test_a_change_in_transit_is_not_sent_again():
    cluster = begin_upgrade()

    cluster.do(1, "deploy", [("a.bpmn", WORK)])

    assert compare(cluster) is None


def test_a_lasting_failure_stays_one_problem():
    cluster = begin_upgrade(e.ProcessDeployed)
    cluster.do(1, "deploy", [("a.bpmn", WORK)])
    cluster.run(10)

    send_again(cluster)

    assert [it.time for it in cluster.leaders[2].state.skipped_requests] == [cluster.now - 10_000]


def test_a_missed_version_does_not_replace_a_later_one():
    files = [("a.bpmn", WORK), ("a.dmn", DISCOUNT), ("a.form", FORM)]
    cluster = begin_upgrade(e.ProcessDeployed, e.ResourceDeployed)
    cluster.do(1, "deploy", files)
    cluster.run()
    mend(cluster.leaders[2])
    cluster.do(1, "deploy", [(name, content + b" ") for name, content in files])
    cluster.run()
    send_again(cluster)
    assert len(compare(cluster)) == 3

    cluster.leaders[2].take_over(MemoryLimits())
    send_again(cluster)

    assert compare(cluster) == []
    for engine in (cluster.leaders[2], cluster.leaders[2].restore(cluster.leaders[2].snapshot())):
        resources = engine.state.resources
        latest = resources.latest_forms, resources.latest_files, resources.latest_decisions
        assert {it.version for table in latest for it in table.values()} == {2}
        assert engine.state.latest["process"].version == 3
