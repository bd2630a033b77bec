"""Each message for a non-interrupting event is handled with its variables, in order, and before a later deadline."""

import json
from random import Random

import pytest
from flowplane_engine.core.commands.messages_to_all import check_receiver
from flowplane_engine.core.records.requests import DirectMessage
from flowplane_engine.core.rejections import CommandRejected
from flowplane_engine.core.tables.instances import Incident
from flowplane_engine.core.waits import backlogs
from tests.core.waits.races import GO, HOME, KEY, A, Outages, model
from tests.languages.bpmn import build as b
from tests.seeds import sample

PLACES = [(1, 1), (3, HOME), (3, 2)]
# Four handlers with this text exceed the limit of their instance.
TEXT = "x" * 250_000


@pytest.fixture(autouse=True)
def small_portions(monkeypatch):
    monkeypatch.setattr(backlogs, "MESSAGES_AT_ONCE", 6)


def prepare(partitions, event=A, deadline="PT21S"):
    handle = b.service_task("handle", inputs={"mine": "=number", "copy": "=text"})
    each = [b.boundary("each", "work", event, interrupting=False), b.task("between"), handle]
    late = [b.boundary("deadline", "work", b.timer(deadline)), b.end("work-late")]
    cluster = Outages(model(b.service_task("work"), late, each), partitions=partitions)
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


def stop_by_messages():
    cluster = prepare(1)
    cluster.start(1, {"id": KEY, "text": TEXT})
    for number in range(7):
        cluster.publish("A", KEY, {"number": number})
        cluster.run(1)
    cluster.do(1, "set_limits", {"instance_megabytes": 0})
    return cluster


def list_incidents(cluster):
    return [it for it in cluster.leaders[1].state.waits.values() if isinstance(it, Incident)]


def test_the_stopped_step_keeps_its_variables_through_a_failover_after_the_retry():
    cluster = stop_by_messages()
    cluster.do(1, "resolve_incident", list_incidents(cluster)[0].key)

    cluster.crash(1)
    cluster.run(3)

    assert list_handled(cluster, 1) == list(range(7))


def test_the_stopped_step_keeps_its_variables_through_a_retry_during_a_pause():
    cluster = stop_by_messages()
    cluster.do(1, "pause_process", "process")
    cluster.do(1, "resolve_incident", list_incidents(cluster)[0].key)
    cluster.run(3)

    cluster.leaders[1].pause_process("process", is_paused=False)
    cluster.run(3)

    assert list_handled(cluster, 1) == list(range(7))


def test_a_direct_message_cannot_replace_the_variables_of_a_stopped_step():
    cluster = stop_by_messages()

    with pytest.raises(CommandRejected, match="is stopped at a limit"):
        cluster.do(1, "correlate_message", "A", KEY, b'{"number": 7}')


def test_a_message_to_all_is_refused_before_any_receiver_gets_it():
    state = stop_by_messages().leaders[1].state
    (subscription,) = state.message_subscriptions["A", KEY].values()

    with pytest.raises(CommandRejected, match="is stopped at a limit"):
        check_receiver(state, subscription, b'{"number": 7}')


def test_a_receiver_that_has_stopped_since_that_check_gets_an_incident():
    cluster = stop_by_messages()
    (subscription,) = cluster.leaders[1].state.message_subscriptions["A", KEY].values()
    receivers = {subscription.owner.root.key: [subscription.key]}

    cluster.do(1, "send_to_all", DirectMessage("A", b'{"number": 7}'), receivers, ())

    assert "could not take the message 'A'" in list_incidents(cluster)[-1].message


def test_the_quota_bounds_the_messages_for_a_stopped_instance():
    cluster = stop_by_messages()
    cluster.do(1, "set_limits", {"message_megabytes": 1})
    for _ in range(4):
        cluster.publish("A", KEY, {"text": TEXT}, ttl=600)

    with pytest.raises(CommandRejected, match="is held up, and the quota of 1 MB"):
        cluster.publish("A", KEY, {"text": TEXT}, ttl=600)


def test_a_stopped_instance_keeps_a_megabyte_of_signals():
    cluster = prepare(1, GO)
    cluster.start(1)

    for _ in range(20):
        cluster.do(1, "broadcast_signal", "go", json.dumps({"text": TEXT}).encode())

    (hold,) = cluster.leaders[1].state.holds.values()
    assert len(hold.arrivals) == 4
    assert "has missed signals named 'go'" in list_incidents(cluster)[-1].message


@pytest.mark.parametrize("has_job", [False, True], ids=["all handlers end at once", "the last handler waits"])
def test_a_process_ends_after_the_last_handler_of_its_backlog(has_job):
    steps = b.exclusive("check"), b.when("=waits"), b.service_task("handle"), ["check", b.when("=not(waits)"), b.end()]
    each = b.event_subprocess("each", b.start("got", A, interrupting=False), *steps)
    cluster = Outages(model(b.service_task("work"), [each]), partitions=1)
    for number in range(20):
        cluster.publish("A", KEY, {"waits": has_job and number == 19}, ttl=60)
    cluster.start(1, {"id": KEY})

    for job_type in ("work", "handle"):
        for key in list(cluster.leaders[1].state.ready_jobs.get(job_type, ())):
            cluster.do(1, "complete_job", key)
        cluster.run(2)

    assert cluster.path.count("each") == 20
    assert cluster.path[-1] == "process"


def disturb(cluster, chance, partition, root_key):
    state = cluster.leaders[partition].state
    match chance.choice(["crash", "cut", "retry", "retry", "suspend", "wait"]):
        case "crash":
            cluster.crash(chance.choice(cluster.ids))
        case "cut":
            cluster.cut_off = set(chance.sample(cluster.ids, chance.randint(0, 1)))
        case "retry":
            for incident in [it for it in state.waits.values() if isinstance(it, Incident)]:
                cluster.do(partition, "resolve_incident", incident.key)
        case "suspend":
            cluster.do(partition, "resume_instance" if state.suspended else "suspend_instance", root_key)
        case "wait":
            cluster.run(chance.choice([0, 1, 12]))


@pytest.mark.parametrize("seed", sample(range(1000), in_ci=[*range(12), 64, 108, 966]))
def test_no_stop_outage_or_suspension_changes_what_is_handled(seed):
    chance = Random(seed)
    partitions, partition = PLACES[seed % len(PLACES)]
    cluster = prepare(partitions, deadline="P1D")
    for number in range(10):
        cluster.publish("A", KEY, {"number": number}, ttl=5)
    root_key = cluster.start(partition, {"id": KEY, "text": TEXT})

    for number in range(10, 25):
        cluster.now += 5
        cluster.publish("A", KEY, {"number": number}, ttl=chance.choice([0, 5, 600]))
        disturb(cluster, chance, partition, root_key)
        disturb(cluster, chance, partition, root_key)
    cluster.now += 2 * 86_400_000
    if cluster.leaders[partition].state.suspended:
        cluster.do(partition, "resume_instance", root_key)
    cluster.recover()
    cluster.run(3)
    if cluster.leaders[partition].state.stopped:
        resolve_each_stop(cluster, partition)

    assert list_handled(cluster, partition) == list(range(25))
    assert "work-late" in cluster.path
