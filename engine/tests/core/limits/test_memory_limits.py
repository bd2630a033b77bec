"""What the core still takes when the quota for messages or the node's memory is used up."""

import pytest
from flowplane_engine.core.engine import CommandRejected
from flowplane_engine.core.limits.host import StaticHost
from flowplane_engine.core.limits.memory_limits import MEGABYTE, MemoryLimits
from tests.core.growth import AWAIT, PAY
from tests.core.partitions import Partitions, key_at
from tests.core.scenario import Scenario
from tests.languages.bpmn import build as b

LARGE = {"text": "x" * 50_000}
MODEL = b.process(b.start(), AWAIT, b.catch("release", b.signal("go")), PAY)
STARTED = b.process(b.start(event=b.message("new")), [b.start("s", b.signal("new"))], process_id="started")


@pytest.fixture
def scenario():
    scenario = Scenario(MODEL, STARTED, checks_each_command=False)
    scenario.do(scenario.engine.set_limits, {"message_megabytes": 1})
    scenario.start({"order": "o-1"})
    yield scenario
    scenario.check()


def test_a_misspelt_name_uses_up_the_quota_but_blocks_no_other_message(scenario):
    keys = []
    with pytest.raises(CommandRejected, match=r"Those named 'payd' take 0\.9 MB"):
        keys.extend(scenario.publish("payd", "o-1", LARGE, ttl=60) for _ in range(30))
    scenario.publish("paid", "early", LARGE, ttl=60)
    scenario.publish("payd", "o-1", LARGE)

    assert scenario.do(scenario.engine.delete_messages, keys) == 19
    scenario.publish("payd", "o-1", LARGE, ttl=60)


def test_the_quota_holds_for_any_names_but_not_for_messages_with_a_receiver(scenario):
    with pytest.raises(CommandRejected, match="quota of 1 MB"):
        [scenario.publish(f"name-{number}", "", LARGE, ttl=60) for number in range(30)]
    scenario.publish("paid", "o-1", LARGE, ttl=60)
    scenario.publish("new", "o-2", LARGE, ttl=60)
    assert (scenario.active(), len(scenario.results)) == (["release"], 1)


def test_during_a_shortage_only_what_an_instance_waits_for_is_taken(scenario):
    scenario.engine.take_over(MemoryLimits(refusal="Nearly full."))
    engine = scenario.engine
    for command, *arguments in (
        (engine.publish_message, "paid", "o-2", b"{}", 1000),
        (engine.publish_message, "new"),
        (engine.correlate_message, "new", ""),
        (engine.broadcast_signal, "new"),
    ):
        with pytest.raises(CommandRejected, match="Nearly full"):
            scenario.do(command, *arguments)
    scenario.publish("paid", "o-1", LARGE, ttl=60)
    scenario.signal("go", LARGE)
    assert scenario.jobs() == ["pay"]


def test_the_receiver_may_be_on_another_partition():
    cluster, key = Partitions(MODEL), key_at(1)
    cluster.start(2, {"order": key})
    cluster.settle()
    cluster.leaders[1].take_over(MemoryLimits(refusal="Nearly full."), StaticHost([cluster.leaders[2].state]))
    cluster.publish("paid", key)
    cluster.settle()
    cluster.do(1, "broadcast_signal", "go")
    cluster.settle()
    assert len(cluster.jobs("pay")) == 1


def test_while_memory_is_full_running_work_cannot_grow_but_goes_on_afterwards():
    scenario = Scenario(b.process(b.start(), PAY, b.service_task("ship", inputs={"copy": "=text"})))
    scenario.start(LARGE)
    (job,) = scenario.all_jobs()
    scenario.engine.take_over(room := MemoryLimits(max_growth=1000))
    with pytest.raises(CommandRejected, match="memory is full"):
        scenario.do(scenario.engine.complete_job, job.key, b'{"more": "%b"}' % (b"x" * 2000))
    scenario.complete("pay", LARGE | {"paid": True})
    assert (scenario.jobs(), scenario.incidents()) == ([], [])

    room.max_growth = None
    scenario.wait(1)

    assert scenario.jobs() == ["ship"]


def test_while_memory_is_full_an_event_that_could_come_for_ever_is_refused():
    events = {"m": b.message("news", "=order"), "s": b.signal("news")}
    listeners = ([b.boundary(name, "await", event, interrupting=False)] for name, event in events.items())
    scenario = Scenario(b.process(b.start(), AWAIT, *listeners))
    scenario.start({"order": "o-1"})
    scenario.engine.take_over(MemoryLimits(refusal="Full.", max_growth=2048))
    with pytest.raises(CommandRejected, match="memory is full"):
        scenario.publish("news", "o-1")
    with pytest.raises(CommandRejected, match="memory is full"):
        scenario.signal("news")
    scenario.publish("paid", "o-1", ttl=60)
    assert not scenario.active()


def test_postponed_steps_fill_only_small_batches_while_memory_is_tight():
    copying = b.service_task("copy", inputs={"copy": "=text"}, loop=b.loop("=items"))
    scenario = Scenario(b.process(b.start(), copying), checks_each_command=False)
    engine = scenario.engine
    engine.take_over(MemoryLimits(90 * MEGABYTE, is_tight=True, pause_ms=0))
    scenario.start({"items": [0] * 25, "text": "x" * 500_000})
    before = engine.written_bytes

    scenario.do(engine.process_due)

    assert 0 < engine.written_bytes - before < MEGABYTE
