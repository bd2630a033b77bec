"""Sources in a view that has neither a node nor a Kafka."""

import asyncio
import json
import time

import pytest
from flowplane_engine.protocol.event_log import Appended
from flowplane_engine.protocol.messages import Response, ViewSettings
from flowplane_engine.support.channel import ChannelClosed
from flowplane_engine.view.destinations.kafka.client import Partition
from flowplane_engine.view.destinations.kafka.consumer import Record
from flowplane_engine.view.node_client.client import NodeClient
from flowplane_engine.view.sources.dependencies import Dependencies
from flowplane_engine.view.sources.kinds import EventReader, MessageReader
from flowplane_engine.view.sources.reader import Page
from tests.view.scenario import ViewScenario
from tests.view.sources.reading import event

READ, WRITE = frozenset({"workflows:read"}), frozenset({"workflows:write"})
SOURCE = {"kind": "messages", "kafka": {"bootstrap_servers": "kafka.test"}, "topics": "a", "message": {"name": "paid"}}


@pytest.fixture
def scenario(tmp_path):
    return ViewScenario(settings=ViewSettings(str(tmp_path)))


def create(scenario):
    return json.loads(scenario.request("sources", READ | WRITE, "POST", SOURCE).body)["id"]


def test_each_request_needs_its_scopes(scenario):
    assert [scenario.request("sources", it, "POST", SOURCE).status for it in (READ, WRITE)] == [403, 403]
    path = f"sources/{create(scenario)}"
    assert [scenario.request("sources", it).status for it in (WRITE, READ)] == [403, 200]
    assert [scenario.request(path, it, "DELETE").status for it in (READ, WRITE)] == [403, 200]


@pytest.mark.parametrize(
    ("path", "body"),
    [("sources", SOURCE), ("exports", {"kind": "events", "destination": {"url": "https://receiver.test/events"}})],
)
def test_a_form_that_is_sent_again_creates_nothing(scenario, path, body):
    assert [scenario.request(path, READ | WRITE, "POST", body).status for _ in range(2)] == [200, 409]


def test_an_event_is_received_at_its_arrival_although_the_node_is_idle(scenario, monkeypatch):
    view, partition = scenario.view, Partition("a", 0)
    source = view.sources.readers[create(scenario)].source

    async def append(record):
        await view.event_follower.take(Appended("log", 1, record))

    reader = EventReader(source, Dependencies(view.events, view.follower, view.settings, None, None, append), None)
    later = time.monotonic() + 4
    monkeypatch.setattr(time, "monotonic", lambda: later)

    asyncio.run(reader._take(Page([Record(partition, 0, 0, None, event(1), {})], {partition: 1})))

    (received_at,) = view.events.database.execute("SELECT received_at FROM events").fetchone()
    assert received_at >= view.follower.progress.now + 4000


def test_a_failure_in_publishing_keeps_its_kind_and_the_offsets(scenario):
    async def send_command(_):
        raise ChannelClosed

    view, partition = scenario.view, Partition("a", 0)
    source = view.sources.readers[create(scenario)].source
    reader = MessageReader(
        source, Dependencies(view.events, view.follower, view.settings, NodeClient(send_command), None, None), None
    )
    with pytest.raises(ChannelClosed):
        asyncio.run(reader._take(Page([Record(partition, 0, 0, None, b"{}", {})], {partition: 1})))
    assert reader.position.offsets == {}


def test_a_pause_lets_the_page_finish_so_that_no_message_is_published_twice(scenario):
    async def send_command(_):
        scenario.ask(f"sources/{source_id}", method="PATCH", body={"is_paused": True})
        await asyncio.sleep(0)
        return Response(200)

    async def take():
        sources._tasks[source_id] = asyncio.current_task()
        await reader._finish(Page([Record(partition, 0, 0, None, b"{}", {})], {partition: 1}))

    sources, source_id, partition = scenario.view.sources, create(scenario), Partition("a", 0)
    reader = sources.readers[source_id]
    reader._view = reader._view._replace(node=NodeClient(send_command))
    with pytest.raises(asyncio.CancelledError):
        asyncio.run(take())
    assert reader.position.offsets == {partition: 1}
