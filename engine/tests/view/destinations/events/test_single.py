"""Single events reach a receiver that is written with the CloudEvents SDK."""

import asyncio
import socket
import threading
from base64 import b64encode
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from cloudevents.v1.http import from_http
from flowplane_engine.view.destinations.events import receiver as sending
from flowplane_engine.view.outbound import keep_alive
from flowplane_engine.view.outbound.errors import RemoteFailed
from standardwebhooks import Webhook
from tests.view.destinations.events.scenario import group_ids


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        server, body = self.server, self.rfile.read(int(self.headers["content-length"]))
        server.body, server.headers = body, dict(self.headers)
        server.clients.add(self)
        if (status := server.statuses.pop(0) if server.statuses else 200) == 200:
            server.events.append(from_http(server.headers, body))
        self.close_connection = status is None
        if status:
            self.respond(status, server.response_headers)

    def do_OPTIONS(self):
        self.server.headers = dict(self.headers)
        self.respond(*self.server.options)

    def respond(self, status, headers):
        self.send_response_only(status)
        for name, value in ({"content-length": 0} | headers).items():
            self.send_header(name, value)
        self.end_headers()


@pytest.fixture
def server():
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.events, server.statuses, server.clients = [], [], set()
        server.options, server.response_headers = (405, {}), {}
        server.destination = {"url": f"http://127.0.0.1:{server.server_port}/", "format": " Single"}
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()


def change(scenario, export, **destination):
    return scenario.save(f"exports/{export['id']}", "PATCH", destination=destination)


def test_each_event_arrives_once_and_in_order_through_failures_changes_and_restarts(scenario, server):
    def fail_after_three():
        server.statuses += [200, 200, 200, 401]
        with pytest.raises(RemoteFailed, match="headers"):
            scenario.export(export)

    scenario.finish()
    export = scenario.create(server.destination, includes_history=True)
    fail_after_three()
    scenario.create(server.destination, processes=["other"])
    scenario.export(export)
    for _ in range(3):
        scenario.finish()
    fail_after_three()
    change(scenario, export, headers={"Key": "new"})
    fail_after_three()
    scenario.restart()
    assert scenario.export(export)["sent_count"] == 32
    assert (group_ids(server.events), server.headers["key"]) == (scenario.list_logged(), "new")
    Webhook(export["secret"]).verify(server.body, server.headers)


def test_events_share_a_connection_until_it_breaks_or_a_response_never_ends(scenario, server, monkeypatch):
    monkeypatch.setattr(keep_alive, "_IDLE_SECONDS", 600)
    export, server.statuses = scenario.create(server.destination), [200, 200, None]
    for server.response_headers, connections in (({}, 2), ({"content-length": 1}, 10)):
        scenario.finish()
        assert (scenario.export(export)["error"], len(server.clients)) == (None, connections)
    assert group_ids(server.events) == scenario.list_logged()


def test_the_exporter_pauses_only_for_retry_after(scenario, server, monkeypatch):
    async def stop_at_pause(seconds):
        if seconds:
            raise InterruptedError(seconds)

    scenario.export(export := scenario.create(server.destination))
    scenario.finish()
    server.statuses, server.response_headers = [200, 200, 429], {"Retry-After": 120}
    monkeypatch.setattr(asyncio, "sleep", stop_at_pause)
    with pytest.raises(InterruptedError, match="120"):
        asyncio.run(scenario.view.exports.exporters[export["id"]].run())


def test_credentials_in_the_url_are_a_header_that_follows_no_new_address(scenario, server):
    export, url = scenario.create(server.destination), server.destination["url"]
    for typed, password in (("hidden%2F", b"hidden/"), ("hidden@:", b"hidden@:")):
        changed = change(scenario, export, url=url.replace("//", f"//ann:{typed}@"))
        assert server.headers["authorization"] == "Basic " + b64encode(b"ann:" + password).decode()
        assert (changed["destination"]["header_names"], "hidden" in str(changed)) == (["authorization"], False)
    moved = {"destination": {"url": url.replace("http", "https")}}
    assert "“headers” again" in scenario.request(f"exports/{export['id']}", None, "PATCH", moved).detail
    change(scenario, export, headers={})
    assert "authorization" not in server.headers


def test_events_wait_for_the_handshake_and_keep_to_its_rate(scenario, server, monkeypatch):
    async def note_pause(seconds):
        pauses.append(seconds)

    pauses, export = [], scenario.create(server.destination)
    monkeypatch.setattr(sending, "sleep", note_pause)
    scenario.finish()
    for server.options in ((200, {}), (200, {"WebHook-Allowed-Origin": "other.test"})):
        assert change(scenario, export, handshake_origin="https://Shop.test/")["probe"]["outcome"] == "failed"
        with pytest.raises(RemoteFailed, match="did not allow"):
            scenario.export(export)
    assert server.events == []
    server.options = 200, {"WebHook-Allowed-Origin": "shop.test", "WebHook-Allowed-Rate": 1}
    assert change(scenario, export)["probe"]["outcome"] == "passed"
    scenario.export(export)
    assert (server.headers["webhook-request-origin"], [0 < it <= 60 for it in pauses[1:]]) == ("shop.test", [True] * 7)


def test_a_probe_sends_no_event_ends_in_time_and_spares_a_paused_export(scenario, server):
    export = scenario.create(server.destination)
    for status, outcome in {200: "passed", 405: "passed", 404: "inconclusive", 401: "failed", 308: "failed"}.items():
        server.options = status, {}
        assert change(scenario, export)["probe"]["outcome"] == outcome
    assert "probe" not in scenario.save(f"exports/{export['id']}", "PATCH", is_paused=True)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        destination = {"url": f"http://127.0.0.1:{silent.getsockname()[1]}"}
        saved = scenario.save("exports", seconds=0.2, kind="events", destination=destination)
    assert (saved["probe"]["outcome"], "secret" in saved, server.events) == ("inconclusive", True, [])
