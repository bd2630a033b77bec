"""Anybody can ask for these large files, so their readers must not hold the threads of tokens and probes."""

import asyncio
from dataclasses import replace

import pytest

from common import pools
from common.pools.current import running
from common.pools.sizes import GENERAL
from config import asgi
from config.web.dispatch import RequestDispatcher
from tests.config.slots import wait_for_slots

SCRIPT = "/static/bpmn-js/camunda-cloud-modeler.production.min.js"


@pytest.fixture(autouse=True)
def dispatcher(monkeypatch):
    monkeypatch.setattr(asgi, "_dispatcher", RequestDispatcher())


async def get(path, *, may_read=None, encoding=b"identity"):
    """Return the response's status."""
    incoming = [{"type": "http.request", "body": b""}]
    events = []

    async def receive():
        return incoming.pop() if incoming else await asyncio.Future()

    async def send(event):
        events.append(event)
        if may_read:
            await may_read.wait()

    scope = {"type": "http", "http_version": "2", "method": "GET", "path": path, "query_string": b""}
    headers = [(b"host", b"localhost"), (b"accept-encoding", encoding)]
    await asgi.application(scope | {"headers": headers}, receive, send)
    return events[0]["status"]


def test_slow_readers_of_a_large_file_hold_up_no_probe_and_no_browser():
    async def scenario():
        may_read = asyncio.Event()
        readers = asyncio.gather(*(get(SCRIPT, may_read=may_read) for _ in range(GENERAL.size)))
        share = pools.DOWNLOADS.per_organization
        try:
            await wait_for_slots(pools.DOWNLOADS, share, GENERAL.size - share)
            assert await get("/healthz") == 200
            assert await get(SCRIPT, encoding=b"gzip") == 200
        finally:
            may_read.set()
        assert 200 in await readers

    asyncio.run(asyncio.wait_for(scenario(), 60))


def test_a_large_file_that_gets_no_slot_is_refused(monkeypatch):
    monkeypatch.setattr(pools, "DOWNLOADS", replace(pools.DOWNLOADS, size=0, wait_seconds=0))
    assert asyncio.run(get(SCRIPT)) == 503


@pytest.mark.django_db
def test_an_openapi_document_counts_as_a_download(client):
    request = RequestDispatcher().create_request()
    with running(request):
        assert client.get("/api/v1/operator/openapi.json").status_code == 200
        assert request.is_download
