"""Each message for a non-interrupting event is handled with its variables, in order, and before a later deadline."""

import json

import pytest
from flowplane_engine.core.tables.instances import Incident
from flowplane_engine.core.waits import backlogs
from tests.core.waits.races import GO, HOME, KEY, A, Outages, limit, model
from tests.languages.bpmn import build as b

PLACES = [(1, 1), (3, HOME), (3, 2)]
# Four handlers with this text exceed the limit of their instance.
TEXT = "x" * 250_000


@pytest.fixture(autouse=True)
def small_portions(monkeypatch):
    monkeypatch.setattr(backlogs, "MESSAGES_AT_ONCE", 6)


def prepare(partitions, event=A):
    handle = b.service_task("handle", inputs={"mine": "=number", "copy": "=text"})
    each = [b.boundary("each", "work", event, interrupting=False), b.task("between"), handle]
    cluster = Outages(model(*limit(b.service_task("work")), each), partitions=partitions)
    cluster.do(1, "set_limits", {"instance_megabytes": 1})
    cluster.run()
    return cluster


def list_handled(cluster, partition):
    engine = cluster.leaders[partition]
    jobs = sorted(engine.state.ready_jobs["handle"].values(), key=lambda job: job.key)
    return [json.loads(engine.job_variables(job))["mine"] for job in jobs]


def resolve_each_stop(cluster, partition):
    state = cluster.leaders[partition].state
    assert state.stopped
    while state.stopped:
        (stop,) = (it for it in state.waits.values() if isinstance(it, Incident))
        cluster.do(partition, "resolve_incident", stop.key)
        cluster.run(3)


@pytest.mark.parametrize(("partitions", "partition"), PLACES)
@pytest.mark.parametrize("count", [2, 13])
def test_each_buffered_message_is_handled_with_its_own_variables(partitions, partition, count):
    cluster = prepare(partitions)
    for number in range(count):
        cluster.publish("A", KEY, {"number": number}, ttl=60)

    cluster.start(partition, {"id": KEY})
    cluster.run()

    assert list_handled(cluster, partition) == list(range(count))


@pytest.mark.parametrize(("partitions", "partition"), PLACES)
@pytest.mark.parametrize("buffered_count", [0, 14])
def test_a_stopped_instance_handles_the_messages_from_before_its_deadline(partitions, partition, buffered_count):
    cluster = prepare(partitions)
    for number in range(20):
        if number == buffered_count:
            cluster.start(partition, {"id": KEY, "text": TEXT})
            cluster.run(2)
        cluster.publish("A", KEY, {"number": number}, ttl=5)
    cluster.run(40)
    cluster.publish("A", KEY, {"number": "too late"}, ttl=600)

    resolve_each_stop(cluster, partition)

    assert list_handled(cluster, partition) == list(range(20))
    assert "work-late" in cluster.path


def test_a_stopped_instance_handles_each_signal_with_its_own_variables():
    cluster = prepare(1, GO)
    cluster.start(1, {"text": TEXT})
    for number in range(10):
        cluster.do(1, "broadcast_signal", "go", json.dumps({"number": number}).encode())

    resolve_each_stop(cluster, 1)

    assert list_handled(cluster, 1) == list(range(10))
