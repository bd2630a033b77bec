"""A download gives its thread back when nobody reads it."""

import asyncio
from itertools import repeat

import pytest
from hypercorn.app_wrappers import WSGIWrapper

from common import pools
from config import asgi
from config.web import sending


@pytest.mark.parametrize("has_left", [True, False])
def test_an_endless_download_ends_with_its_reader(monkeypatch, has_left):
    events = [{"type": "http.request", "body": b""}, *([{"type": "http.disconnect"}] * has_left)]
    sent = []

    def endless(_environ, start_response):
        pools.enter(pools.DOWNLOADS)
        start_response("200 OK", [])
        yield from repeat(b"row")

    async def receive():
        return events.pop(0) if events else await asyncio.Future()

    async def send(event):
        sent.append(event)
        if not has_left:
            await asyncio.Future()

    monkeypatch.setattr(asgi, "_django", WSGIWrapper(endless, 0))
    monkeypatch.setattr(sending, "STALLED_SECONDS", 600 if has_left else 0.01)
    scope = {"type": "http", "http_version": "2", "method": "GET", "headers": [], "query_string": b""}
    asyncio.run(asgi.application(scope | {"path": "/api/v1/me/export"}, receive, send))
    assert sent[0]["status"] == 200
