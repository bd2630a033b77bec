"""A connector needs nothing outside its folder but its line in the registry."""

import asyncio
import json
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest
from flowplane_engine.protocol.messages import ClientRequest
from flowplane_engine.view.app import View
from flowplane_engine.view.destinations.registry import CHANNELS, EXPORTS
from flowplane_engine.view.dispatch import respond
from flowplane_engine.view.outbound.rules import EXPORT_BACKOFF, SOURCE_BACKOFF
from tests.view.destinations.events.scenario import EventsScenario
from tests.view.destinations.example_destination import Chat, LinesExport
from tests.view.receiver import Receiver

CONTRACT = """
import runpy
from flowplane_engine.view.destinations.registry import CHANNELS, EXPORTS
from tests.view.destinations.example_destination import Chat, LinesExport
CHANNELS["chat"], EXPORTS["lines"] = Chat, LinesExport
runpy.run_module("flowplane_engine.contract_file", run_name="__main__")
"""


@pytest.fixture
def receiver(tmp_path, monkeypatch):
    with Receiver(tmp_path) as receiver:
        monkeypatch.setenv("SSL_CERT_FILE", str(receiver.certificate))
        yield receiver


@pytest.fixture
def scenario(tmp_path, monkeypatch):
    monkeypatch.setitem(CHANNELS, "chat", Chat)
    monkeypatch.setitem(EXPORTS, "lines", LinesExport)
    scenario = EventsScenario(tmp_path)
    with closing(scenario.database):
        yield scenario


def create_and_restart(scenario, path, **body):
    view = scenario.view
    response = respond(view, ClientRequest("POST", path, json.dumps(body).encode(), None))
    assert response.status == 200, response.detail
    scenario.view = View(view.database, view.follower.progress, view.settings, None)
    return json.loads(response.body)


def test_a_new_destination_gets_its_file_and_its_records(scenario, receiver, tmp_path):
    export = create_and_restart(
        scenario, "exports", kind="lines", destination={"url": receiver.url("/"), "stream": "a"}
    )
    assert export["destination"] == {"origin": receiver.url(""), "stream": "a"}
    assert [it.name for it in tmp_path.glob("*.json")] == ["exports-lines.json"]
    scenario.finish()
    while asyncio.run(scenario.view.exports.exporters[export["id"]].work()):
        pass
    assert receiver.requests[0].body.startswith(b"a instance.started\n")


def test_a_new_channel_gets_its_file_and_its_messages(scenario, receiver, tmp_path):
    chat = create_and_restart(scenario, "webhooks", kind="chat", url=receiver.url("/"))
    assert (chat["kind"], [it.name for it in tmp_path.glob("*.json")]) == ("chat", ["webhooks-chat.json"])
    scenario.request(f"webhooks/{chat['id']}/test", method="POST")
    alerts = scenario.view.alerts

    async def deliver():
        task = asyncio.create_task(alerts.deliveries.run(alerts.webhooks[chat["id"]]))
        while not task.done() and scenario.ask("deliveries", state="pending")["items"]:
            await asyncio.sleep(0.01)
        assert task.cancel(), task.exception()

    asyncio.run(deliver())
    assert [it.body for it in receiver.requests] == [b'{"text":"A test"}']


def test_an_unknown_channel_is_refused(scenario):
    response = scenario.request("webhooks", method="POST", body={"kind": "fax", "url": "https://receiver.test"})
    assert (response.status, "`kind` must be one of webhook" in response.detail) == (400, True)


@pytest.mark.product
def test_both_are_in_the_contract():
    contract = json.loads(subprocess.check_output([sys.executable, "-c", CONTRACT], cwd=Path(__file__).parents[3]))
    assert contract["routes"]["create_export"]["kinds"]["lines"] == {"body": "LinesExport", "since": "9.0.0"}
    assert "stream" in contract["responses"]["Destination"]["properties"]
    assert "chat" in contract["requests"]["NewWebhook"]["properties"]["kind"]["enum"]


def test_pauses_double_up_to_their_limit_however_long_a_server_is_away():
    assert [EXPORT_BACKOFF.after(it) for it in (1, 2, 6, 7, 10**6)] == [1, 2, 32, 60, 60]
    assert [SOURCE_BACKOFF.after(it) for it in (1, 2, 6, 7, 10**6)] == [0.25, 0.5, 8, 15, 15]
