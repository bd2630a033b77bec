"""While the view lags, starts slow down, so that the history gets no gap."""

import asyncio
from types import SimpleNamespace

import pytest
from flowplane_engine.node.cells.other_cells import OtherCells
from flowplane_engine.node.cells.reports import Member
from flowplane_engine.node.gateway.calls.decisions import evaluate_decision
from flowplane_engine.node.gateway.calls.events import publish_message
from flowplane_engine.node.gateway.calls.starts import create_instance
from flowplane_engine.node.gateway.commands import Commands
from flowplane_engine.node.gateway.grpc_messages.activations import JobPoll
from flowplane_engine.node.gateway.grpc_messages.decisions import DecisionEvaluation
from flowplane_engine.node.gateway.grpc_messages.events import MessagePublication
from flowplane_engine.node.gateway.grpc_messages.instances import InstanceStart
from flowplane_engine.node.partitions import view_lag
from flowplane_engine.node.partitions.backpressure import Backpressure
from flowplane_engine.node.view_host import start_throttle
from flowplane_engine.node.view_host.start_throttle import StartThrottle, find_deciding_lag
from flowplane_engine.protocol.refusals import RpcStatus
from flowplane_engine.protocol.roles import Fitness, ViewReport
from flowplane_engine.storage.disk import DataDisk
from flowplane_engine.storage.layout import Layout
from flowplane_engine.storage.log.stream import Log
from flowplane_engine.support.replies import Reply
from tests.core.scenario import Scenario
from tests.languages.bpmn import build as b
from tests.node.process import ROOT, NodeProcess
from tests.node.rest.client import assert_refused
from tests.node.small_disk import mounted
from tests.view.client import ViewClient, find_view

from tests.waiting import wait_until

ACTIVE = ViewReport(is_active=True, fitness=Fitness.BEHIND)
CURRENT, BEHIND = ViewReport(fitness=Fitness.CURRENT), ViewReport(fitness=Fitness.BEHIND)


def serve(throttle, answer):
    """Return commands that respond with what a function returns when they pass the throttle."""

    async def activate(_request):
        yield answer()

    return Commands(lambda *_: Reply(None, answer()), SimpleNamespace(activate=activate), throttle)


def knowing(*views):
    """Return what node 0 knows, from each view's report and lag."""
    return SimpleNamespace(
        layout=SimpleNamespace(node_id=0),
        cells=OtherCells(Layout()),
        list_states=list,
        backpressure=Backpressure(list),
        members=[Member(number, "", 0, view_lag=lag) for number, (_, lag) in enumerate(views)],
        view_report=views[0][0],
        list_peer_views=lambda: {number: report for number, (report, _) in enumerate(views) if number},
    )


@pytest.mark.parametrize(
    ("views", "lag"),
    [
        ([(ACTIVE, 0.8), (CURRENT, 0.1)], 0.1),
        ([(BEHIND, 0.8), (ACTIVE, 0.1)], 0.1),
        ([(None, None), (ACTIVE, 0.8), (BEHIND, 0.3)], 0.8),
        ([(ACTIVE, None), (BEHIND, 0.8), (BEHIND, 0.6)], 0.6),
        ([(ACTIVE, None), (None, None)], 0),
    ],
)
def test_one_view_that_keeps_the_history_is_enough(views, lag):
    assert find_deciding_lag(knowing(*views)) == lag


@pytest.mark.parametrize(
    ("lag", "size", "accepted", "longest"),
    [(0.5, 0, 600, 0), (0.6, 0, 500, 1), (0.6, 2**20, 16, 0.03), (0.85, 0, 8, 4.43), (0.9, 0, 0, 0)],
)
def test_concurrent_starts_wait_in_a_bounded_queue(monkeypatch, lag, size, accepted, longest):
    waits, request = [0], InstanceStart(variables="x" * size)
    monkeypatch.setattr(start_throttle, "monotonic", lambda: 1)
    monkeypatch.setattr(start_throttle, "sleep", lambda it: asyncio.sleep(0, waits.append(it)))
    commands = serve(StartThrottle(knowing((ACTIVE, lag))), lambda: None)

    async def start_many():
        starts = (commands.run(create_instance, request) for _ in range(600))
        return await asyncio.gather(*starts, return_exceptions=True)

    results = asyncio.run(start_many())
    assert results[:accepted] == [None] * accepted
    assert all(it.rpc_status is RpcStatus.RESOURCE_EXHAUSTED for it in results[accepted:])
    assert max(waits) == pytest.approx(longest, abs=0.01)


@pytest.mark.parametrize("name", ["EvaluateDecision", "ActivateJobs"])
def test_decisions_and_polls_wait_until_the_view_has_caught_up(name):
    lags = [2.0, 2.0, 0.5]

    async def call():
        throttle = StartThrottle(knowing((ACTIVE, 0)))
        throttle.find_lag_seconds = lambda: lags.pop(0) if lags else 0
        commands = serve(throttle, lags.copy)
        if name == "ActivateJobs":
            return await anext(commands.activate_jobs(JobPoll()))
        return await commands.run(evaluate_decision, DecisionEvaluation())

    assert asyncio.run(call()) == []


def test_a_message_is_published_at_once_and_only_its_response_waits():
    lags = [2.0, 2.0, 0.5]
    throttle = StartThrottle(knowing((ACTIVE, 0)))
    throttle.find_lag_seconds = lambda: lags.pop(0) if lags else 0

    async def publish():
        return await serve(throttle, lags.copy).run(publish_message, MessagePublication())

    unread_at_publication = asyncio.run(publish())

    assert (unread_at_publication, lags) == ([2.0, 0.5], [])


@pytest.mark.parametrize(
    ("step", "held"),
    [
        (b.task("nothing"), ["pay"]),
        (b.service_task("pay"), []),
        (b.service_task("any", "=name"), []),
        (b.task("heard", listeners={"start": "pay"}), []),
        (b.call("call", "plain"), []),
        (b.call("call", "=name"), []),
    ],
)
@pytest.mark.parametrize("event", [b.timer("PT1M"), b.signal("go"), b.message("go", '="1"')])
def test_a_job_type_waits_only_if_no_model_around_it_depends_on_time(monkeypatch, event, step, held):
    monkeypatch.setattr("flowplane_engine.node.partitions.backpressure._READING_SECONDS", 60)
    scenario = Scenario(
        b.process(b.start(), b.service_task("pay"), process_id="plain"),
        b.process(b.start(), step, b.catch("wait", event), process_id="timed"),
        b.process(b.start(), b.service_task("ship"), b.call("call", "timed")),
        checks_each_command=False,
    )
    backpressure = Backpressure(lambda: [scenario.engine.state])

    backpressure.is_on = lambda: True

    assert list(filter(backpressure.holds_jobs, ("pay", "ship"))) == held


def test_a_view_that_does_not_advance_holds_up_nothing(monkeypatch, tmp_path):
    now, log, viewed = 0, Log(None, 1, 1000), 0
    log.size = view_lag.MAX_UNVIEWED_BYTES
    monkeypatch.setattr(view_lag, "time", SimpleNamespace(monotonic=lambda: now))
    lag = view_lag.ViewLag(lambda: [(log, viewed)], DataDisk(tmp_path))
    for position, counts in [(5, True), (6, True), (6, False), (0, False), (6, False), (7, True)]:
        now, viewed = now + view_lag.PATIENCE_SECONDS, position
        assert (lag.measure() is not None) == counts

    tmp_path.rmdir()
    assert lag.measure() == 0
    log.first_position = 9
    assert lag.measure() is None


@pytest.mark.faults
def test_only_starts_give_way_to_a_lagging_view_which_then_has_every_instance(tmp_path):
    models = (
        b.process(b.start(), b.service_task("pay"), b.catch("sent", b.message("sent", '="1"')), process_id="order"),
        b.process(b.start(event=b.message("begin")), process_id="by-message"),
        b.process(b.start(event=b.signal("begin")), process_id="by-signal"),
        b.process(b.start()),
    )
    large = {"processDefinitionId": "process", "variables": {"text": "x" * 900_000}}
    with mounted(tmp_path, 192) as disk:
        options, wrapper = ("--view", "yes", "--disk-reserve", "16"), [*disk.enter, "env", "-C", ROOT]
        with NodeProcess(disk.path / "data", *options, wrapper=wrapper) as node, ViewClient(node.port) as client:
            client.deploy(*((f"{number}.bpmn", it) for number, it in enumerate(models)))
            client.start("order")
            wait_until(lambda: node.status()["view"] == "current")
            (view := find_view(node)).suspend()
            for _ in range(100):
                if not (response := client.send("POST", "process-instances", **large)).is_success:
                    break

            assert_refused(response, 503, "history is far behind")
            assert_refused(client.send("POST", "messages/publication", name="begin"), 503, "history is far behind")
            assert_refused(client.send("POST", "messages/correlation", name="begin"), 503, "history is far behind")
            assert_refused(client.send("POST", "signals/broadcast", signalName="begin"), 503, "history is far behind")
            assert "flowplane_engine_view_lag_ratio 0.9" in str(node.request("/metrics")[1])
            client.post(f"jobs/{client.take_jobs('pay')[0]['jobKey']}/completion")
            client.post("messages/publication", name="sent", correlationKey="1")
            client.post("signals/broadcast", signalName="other")

            view.resume()
            wait_until(lambda: client.send("POST", "process-instances", **large).is_success)
            assert client.ask("instances", state="completed")["total"] == node.instances_started()
