"""A host is reached in time although some of its addresses are silent."""

import asyncio
from contextlib import ExitStack

from flowplane_engine.view.destinations.kafka.probe import KafkaProbe
from flowplane_engine.view.destinations.kafka.settings import KafkaConnection
from flowplane_engine.view.outbound.http_client import HttpClient
from flowplane_engine.view.outbound.probes import run_probe
from flowplane_engine.view.outbound.rules import HttpRules
from tests.servers.distant_kafka import TOPIC, DistantKafka
from tests.servers.silent_address import silent_address

from flowplane_shared.addresses import alternate_families, parse_url

LOOPBACK = ["127.0.0.0/8"]
SILENT = ["127.0.0.2", "127.0.0.3"]


def put_silent_addresses_first(stack, monkeypatch, port):
    for host in SILENT:
        stack.enter_context(silent_address(host, port))
    monkeypatch.setattr("socket.getaddrinfo", lambda *_: [(2, 1, 6, "", (it, port)) for it in [*SILENT, "127.0.0.1"]])


def test_a_web_server(monkeypatch):
    async def respond(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.1 204 No Content\r\n\r\n")
        writer.close()

    async def send(stack):
        async with await asyncio.start_server(respond, "127.0.0.1") as server:
            port = server.sockets[0].getsockname()[1]
            put_silent_addresses_first(stack, monkeypatch, port)
            target = parse_url(f"http://shop.example:{port}/", allows_http=True)
            return await HttpClient(HttpRules(timeout_seconds=5), LOOPBACK).send(target, {}, b"")

    with ExitStack() as stack:
        assert asyncio.run(send(stack)).status == 204


def test_a_broker(monkeypatch, tmp_path):
    with DistantKafka(tmp_path, 1, 0) as kafka, ExitStack() as stack:
        settings = KafkaConnection(**kafka.settings).clean(LOOPBACK)
        put_silent_addresses_first(stack, monkeypatch, settings.servers[0].port)
        probe = asyncio.run(run_probe(KafkaProbe(settings, LOOPBACK, [TOPIC]).try_writing()))
    assert probe["outcome"] == "passed", probe


def test_the_families_of_addresses_take_turns():
    addresses = ["2001:db8::1", "2001:db8::2", "2001:db8::1", "2001:db8::3", "192.0.2.1"]
    assert alternate_families(addresses) == ["2001:db8::1", "192.0.2.1", "2001:db8::2", "2001:db8::3"]
