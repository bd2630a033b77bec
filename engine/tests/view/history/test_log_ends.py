"""A view notices when a log has lost records that it has stored, and takes no stale answer for such a loss.

The log server is real. Only the answers of a cluster's other servers are imitated.
"""

import asyncio
import shutil
from contextlib import contextmanager, suppress
from types import SimpleNamespace
from unittest.mock import patch

import pytest
from flowplane_engine.protocol.event_log import EVENT_STREAM
from flowplane_engine.protocol.events.cloudevents import Event
from flowplane_engine.protocol.events.records import Batch, encode_record
from flowplane_engine.protocol.messages import LogRange, ViewSettings
from flowplane_engine.storage.log import ends
from flowplane_engine.storage.log.client import LogAccess, LogClient, RequestFailed
from flowplane_engine.storage.log.heads import create_stream, read_head
from flowplane_engine.storage.log.server import USER, LogServer
from flowplane_engine.storage.log.stream import stream_name
from flowplane_engine.view.history.follower import Follower
from tests.node.process import ONE_TASK
from tests.servers.processes import reserve_port
from tests.view.scenario import ViewScenario

from tests.waiting import wait_until


class Logs:
    """A log server, and the event loop that its clients share. Like a cluster's, it keeps its address and password."""

    def __init__(self, folder, port, runner):
        self.run = runner.run
        self.folder = folder
        self.access = LogAccess(f"nats://127.0.0.1:{port}", "password")
        self.start()

    def start(self):
        self.server = LogServer(self.folder, "log-0")
        self.server.launch(f"listen: {self.access.address.removeprefix('nats://')}", self.access.password)
        self.client = wait_until(self._connect)

    def _connect(self):
        client = LogClient(60)
        with suppress(RequestFailed):
            self.run(client.connect(self.access.address, USER, self.access.password))
            return client
        return None

    def stop(self):
        self.run(self.server.stop())
        # All clients share the loop, and notice the end together.
        wait_until(lambda: self.run(asyncio.sleep(0.01)) or not self.client.is_connected)

    def restart(self):
        self.stop()
        self.start()

    def create(self, stream):
        self.run(create_stream(self.client, stream, 1, allow_direct=True))

    def append_events(self, *names):
        events = [Event("shop", name, "order.placed", None, 1, b"{}") for name in names]
        self.run(self.client.request(EVENT_STREAM, encode_record([Batch(1, events)])))

    def read_event_head(self):
        return self.run(read_head(self.client, EVENT_STREAM))

    def follow_events(self, scenario, head=None):
        """Return whether the scenario's view gets to the end that its node reports."""
        progress = scenario.view.follower.progress
        progress.access = self.access
        progress.events = head or self.read_event_head()
        return self.run(scenario.view.event_follower.follow(progress))

    def follow_partition(self, follower, last):
        """Read the partition's log, of which the view's node has this many records."""
        follower.progress.access = self.access
        follower.progress.logs = {1: LogRange(1, last, "")}
        self.run(follower._try_to_reach(follower.progress))


@pytest.fixture
def logs(tmp_path):
    with reserve_port() as port, asyncio.Runner() as runner:
        logs = Logs(tmp_path / "log", port, runner)
        yield logs
        logs.stop()


@pytest.fixture
def scenario(tmp_path):
    scenario = ViewScenario(ONE_TASK, settings=ViewSettings(str(tmp_path)))
    scenario.view.follower.progress.is_active = True
    return scenario


@contextmanager
def lagging_replica(last):
    """Let a replica answer the reads that has only this many records."""
    read_numbered = LogClient.read_numbered

    async def read_old_records(*arguments):
        return [it for it in await read_numbered(*arguments) if it[0] <= last]

    with patch.object(LogClient, "read_numbered", read_old_records):
        yield


@contextmanager
def three_replicas(last=None, leader="log-0"):
    """Describe the streams as replicated ones. With `last`, a deposed leader answers that has only so many records."""
    request = LogClient.request

    async def describe(*arguments):
        stream = await request(*arguments)
        stream["config"]["num_replicas"] = 3
        stream["cluster"] = {"leader": leader}
        if last is not None:
            stream["state"]["last_seq"] = last
        return stream

    with patch.object(LogClient, "request", describe):
        yield


@contextmanager
def deposed_leader(last):
    with lagging_replica(last), three_replicas(last):
        yield


@contextmanager
def no_leader(last):
    with lagging_replica(last), three_replicas(last, leader=""), suppress(RequestFailed):
        yield


@pytest.fixture
def clock(monkeypatch):
    clock = SimpleNamespace(seconds=0.0)
    monkeypatch.setattr(ends, "time", SimpleNamespace(monotonic=lambda: clock.seconds))
    return clock


def list_numbers(scenario):
    return {item["id"]: item["number"] for item in scenario.ask("events", order="asc")["items"]}


@pytest.mark.parametrize("stale_answers", [lagging_replica, deposed_leader, no_leader])
def test_stale_answers_change_no_number_and_bring_no_deleted_event_back(logs, scenario, stale_answers):
    logs.create(EVENT_STREAM)
    logs.append_events("a", "b")
    logs.append_events("a", "c")
    # A node reports this head while it cannot reach the log's leader.
    old_head = logs.read_event_head()
    logs.append_events("c", "d")
    assert logs.follow_events(scenario)
    scenario.view.events.database.execute("DELETE FROM events WHERE id = 'b'")

    logs.restart()
    with stale_answers(2):
        assert not logs.follow_events(scenario, old_head)
    logs.append_events("e")
    assert logs.follow_events(scenario)

    # An event's number is its place among all events of the log, where a repeated one counts too.
    assert list_numbers(scenario) == {"a": 1, "c": 4, "d": 6, "e": 7}


def store_and_lose_two_records(logs, scenario):
    logs.create(EVENT_STREAM)
    logs.append_events("a")
    copy = logs.folder.with_name("copy")
    logs.stop()
    shutil.copytree(logs.folder, copy)
    logs.start()
    logs.append_events("b")
    logs.append_events("c")
    assert logs.follow_events(scenario)
    logs.folder = copy
    logs.restart()


@pytest.mark.parametrize("is_active", [True, False])
@pytest.mark.parametrize("later", [["x"], ["x", "y"], ["x", "y", "z"]])
def test_events_in_the_positions_of_lost_records_are_stored(logs, scenario, later, is_active):
    scenario.view.follower.progress.is_active = is_active
    store_and_lose_two_records(logs, scenario)
    for name in later:
        logs.append_events(name)

    assert logs.follow_events(scenario)

    numbers = list_numbers(scenario)
    assert list(numbers) == ["a", "b", "c", *later]
    assert [numbers[it] for it in "abc"] == [1, 2, 3]


def test_a_cluster_has_lost_records_when_its_leader_keeps_saying_so(logs, scenario, clock):
    def follow_after(seconds):
        clock.seconds += seconds
        return logs.follow_events(scenario, head)

    store_and_lose_two_records(logs, scenario)
    logs.append_events("x")
    head = logs.read_event_head()

    with three_replicas():
        # The view's process may stand still between two answers of the same deposed leader.
        assert [follow_after(it) for it in (0, 10, 60, 10, 10)] == [False] * 5
    with three_replicas(last=3):
        assert not follow_after(5)
    with three_replicas():
        assert [follow_after(it) for it in (5, 10, 10, 10)] == [False, False, False, True]
    assert list(list_numbers(scenario)) == ["a", "b", "c", "x"]


def open_partition(logs, scenario, count):
    """Give the partition's log this many records, and return a follower of the scenario's history."""
    logs.create(stream_name(1))
    for _ in range(count):
        logs.run(logs.client.request(stream_name(1), b"record"))
    return Follower(scenario.database, scenario.view.follower.progress)


@pytest.mark.parametrize("stale_answers", [lagging_replica, deposed_leader, no_leader])
def test_stale_answers_do_not_cost_a_copied_view_its_history(logs, scenario, stale_answers):
    scenario.start()
    follower = open_partition(logs, scenario, scenario.position)

    with stale_answers(scenario.position - 1):
        logs.follow_partition(follower, scenario.position - 1)

    assert not follower._should_clear
    assert scenario.count_losses() == {}


def test_a_history_that_is_ahead_of_the_log_itself_is_rebuilt(logs, scenario):
    scenario.start()
    follower = open_partition(logs, scenario, scenario.position - 1)

    logs.follow_partition(follower, scenario.position - 1)

    assert follower._should_clear
