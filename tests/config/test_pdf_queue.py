"""A web process writes one PDF at a time, and serves other requests meanwhile."""

import asyncio

from config import asgi


def test_requests_for_pdfs_wait_without_a_thread(monkeypatch):
    running, may_finish = [], asyncio.Event()
    paths = ["/invoices/1/pdf", "/api/v1/billing/invoices/2/pdf", "/invoices/1/xml"]

    async def django(scope, receive, _send):
        await receive()
        running.append(scope["path"])
        await may_finish.wait()

    async def receive():
        return {"type": "http.request", "body": b""}

    async def burst():
        scope = {"type": "http", "http_version": "2", "method": "GET", "headers": [], "query_string": b""}
        requests = asyncio.gather(*(asgi.application(scope | {"path": path}, receive, None) for path in paths))
        await asyncio.sleep(0)
        assert running == [paths[0], paths[2]]
        may_finish.set()
        await requests
        assert running[-1] == paths[1]

    monkeypatch.setattr(asgi, "_django", django)
    monkeypatch.setattr(asgi, "_pdfs", asyncio.Semaphore(1))
    asyncio.run(burst())
