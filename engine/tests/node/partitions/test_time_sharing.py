"""A burst of costly work leaves time for other callers, heartbeats and appends."""

import asyncio
import time

import pytest
from flowplane_engine.node.errors import Overloaded
from flowplane_engine.node.partitions import time_sharing
from flowplane_engine.support.timeouts import expire_unless_stalled
from pyzeebe.proto import gateway_pb2 as pb
from tests.core.scenario import Scenario
from tests.languages.bpmn import build as b
from tests.node.process import NodeProcess

COSTLY = "=count(for i in 1..30000 return i + 1)"


class Machine:
    """Runs work whose time passes at once, on a clock that otherwise only moves while the loop has nothing to do."""

    def __init__(self):
        self.now = 0.0
        self.share_of_core = 1.0
        self.done = []
        self.sharing = time_sharing.TimeSharing(max_bytes=1000)

    async def work(self, kind, seconds, size=0):
        if not self.sharing.try_admit(kind):
            await self.sharing.wait(kind, size)
        self.now += seconds
        self.done.append(kind)

    def run(self, scenario):
        def select(seconds):
            self.now += seconds
            return []

        with pytest.MonkeyPatch.context() as patch, asyncio.Runner(loop_factory=asyncio.SelectorEventLoop) as runner:
            patch.setattr(time, "monotonic", lambda: self.now)
            patch.setattr(time, "thread_time", lambda: self.now * self.share_of_core)
            patch.setattr(runner.get_loop()._selector, "select", select)
            return runner.run(scenario())


@pytest.mark.parametrize("kinds", [["costly"] * 20, range(20)], ids=["one kind", "many kinds"])
def test_a_cheap_call_and_its_response_wait_for_one_costly_call_of_a_burst(kinds):
    machine = Machine()

    async def scenario():
        await machine.work("cheap", 0.001)
        burst = asyncio.gather(*(machine.work(kind, 0.2) for kind in kinds))
        await asyncio.sleep(0)
        await machine.work("cheap", 0.001)
        for _ in range(20):
            await asyncio.sleep(0)
        machine.done.append("response")
        await burst

    machine.run(scenario)

    assert machine.done == ["cheap", kinds[0], "cheap", "response", *kinds[1:]]


@pytest.mark.parametrize("earlier_seconds", [None, 0.004, 0.03])
@pytest.mark.parametrize("arrival", [0.3, 3.1])
def test_a_new_or_middling_kind_does_not_wait_for_a_burst_of_many_kinds(earlier_seconds, arrival):
    machine = Machine()

    async def scenario():
        if earlier_seconds:
            await machine.work("bystander", earlier_seconds)
            await asyncio.sleep(1)
        burst = asyncio.gather(*(machine.work(kind, 0.2) for kind in range(20)))
        await asyncio.sleep(arrival)
        machine.done.append("arrival")
        await machine.work("bystander", 0.004)
        await burst

    machine.run(scenario)

    assert "bystander" in machine.done[machine.done.index("arrival") :][:3]


def test_a_kind_that_fills_the_queues_is_refused_and_others_are_not():
    machine = Machine()

    async def scenario():
        calls = [machine.work(kind, 0.2, size=500) for kind in ["large"] * 4 + ["other"]]
        return await asyncio.gather(*calls, return_exceptions=True)

    assert [isinstance(it, Overloaded) for it in machine.run(scenario)] == [False, False, False, True, False]


@pytest.mark.parametrize(("append_seconds", "done"), [(0.07, 1), (60, 3)])
def test_costly_work_waits_for_an_append_but_not_for_ever(append_seconds, done):
    machine = Machine()
    machine.sharing.awaited_exchanges.append(lambda: machine.now < 0.2 + append_seconds)

    async def scenario():
        burst = asyncio.gather(*(machine.work("costly", 0.2) for _ in range(3)))
        await asyncio.sleep(0.2 + append_seconds)
        count = len(machine.done)
        await burst
        return count

    assert machine.run(scenario) == done


def test_on_a_shared_core_cheap_calls_still_run_in_one_turn():
    machine = Machine()
    machine.share_of_core = 0.1

    async def scenario():
        for _ in range(50):
            assert machine.sharing.try_admit("cheap")
            machine.now += 0.002

    machine.run(scenario)


def test_a_flood_of_cheap_calls_leaves_costly_ones_their_share():
    machine = Machine()

    async def scenario():
        await asyncio.gather(*(machine.work(*it) for it in [("cheap", 0.001)] * 2000 + [("costly", 0.1)] * 5))

    machine.run(scenario)

    assert machine.done[:1000].count("costly") == 5


def test_work_that_has_waited_too_long_is_refused_without_running():
    machine = Machine()

    async def scenario():
        outcomes = await asyncio.gather(*(machine.work("costly", 1) for _ in range(50)), return_exceptions=True)
        await machine.work("later", 1)
        return outcomes

    outcomes = machine.run(scenario)

    assert {type(it) for it in outcomes[41:]} == {Overloaded}
    assert machine.done == ["costly"] * outcomes.count(None) + ["later"]


def test_the_nodes_own_work_waits_once_however_often_it_is_requested():
    machine = Machine()

    async def scenario():
        await machine.work("costly", 0.2)
        for _ in range(3):
            machine.sharing.run_soon("due", lambda: machine.done.append("due"))
        machine.done.append("requested")
        await asyncio.sleep(1)

    machine.run(scenario)

    assert machine.done == ["costly", "requested", "due"]


@pytest.mark.parametrize(("stall", "response", "has_expired"), [(20, 0.5, False), (20, 9, True), (0, 5.1, True)])
def test_a_timeout_does_not_count_the_nodes_own_stall(stall, response, has_expired):
    machine = Machine()

    async def scenario():
        try:
            async with asyncio.timeout(None) as timeout:
                expire_unless_stalled(timeout, 5)
                machine.now += stall
                await asyncio.sleep(response)
        except TimeoutError:
            return True
        return False

    assert machine.run(scenario) is has_expired


@pytest.mark.parametrize(("script", "completed"), [("=1", 3), (COSTLY, 1)])
def test_without_time_left_a_costly_slice_ends_after_an_item_and_never_within_one(script, completed):
    scripts = [b.script_task(name, script, name) for name in "ab"]
    scenario = Scenario(b.process(b.start(), b.catch("wait", b.timer("PT1S")), *scripts, b.end()))
    scenario.engine.limit_slices(lambda: True)
    for _ in range(3):
        scenario.start()
    scenario.engine.state.now += 1000

    scenario.do(scenario.engine.process_due)

    assert len(scenario.results) == completed


@pytest.mark.product
def test_on_a_node_another_process_starts_before_the_end_of_an_earlier_burst(tmp_path):
    with NodeProcess(tmp_path / "data") as node:
        node.deploy(b.process(b.start(), b.script_task("a", COSTLY, "a")), b.process(b.start(), process_id="cheap"))
        request = pb.CreateProcessInstanceRequest(bpmnProcessId="process", version=-1)
        burst = [node.gateway.CreateProcessInstance.future(request) for _ in range(100)]

        key = node.create(process_id="cheap")

        assert key < max(call.result().processInstanceKey for call in burst)
