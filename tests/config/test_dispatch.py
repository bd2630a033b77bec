"""The web process's pools, with real threads around an application that only takes slots and hangs."""

import asyncio
import threading
from collections import Counter
from dataclasses import replace

import pytest
from hypercorn.app_wrappers import WSGIWrapper

from common import circuit_breaker, pools
from common.pools import request, scheduler
from common.pools.current import repeatable
from common.pools.sizes import AUTHENTICATED, MAX_THREADS, WAITING_POOLS
from config import asgi
from config.web.dispatch import RequestDispatcher
from tests.config.slots import wait_for_slots


class Web:
    """Sends requests to `config.asgi`. A request's body says which function handles it."""

    def __init__(self):
        self.may_finish = threading.Event()
        self.runs = Counter()
        self.finished = []
        self._handlers = []

    def django(self, environ, start_response):
        number = int(environ["wsgi.input"].read())
        self.runs[number] += 1
        try:
            with repeatable():
                self._handlers[number]()
            start_response("200 OK", [])
        except pools.NoSlot as error:
            start_response(f"{error.http_status} Refused", [])
        return [b""]

    def send(self, handler, *, path="/", method="GET", headers=(), is_read=True):
        """Return a task whose result is the status."""
        incoming, events = [{"type": "http.request", "body": b"%d" % len(self._handlers)}], []
        self._handlers.append(handler)

        async def receive():
            return incoming.pop() if incoming else await asyncio.Future()

        async def send(event):
            events.append(event)
            if not is_read:
                await asyncio.Future()

        async def exchange():
            scope = {"type": "http", "http_version": "2", "method": method, "path": path, "query_string": b""}
            await asgi.application(scope | {"headers": headers}, receive, send)
            return events[0]["status"]

        return asyncio.ensure_future(exchange())

    def call(self, organization, pool=None, *, hangs=False, **target):
        def handle():
            pools.admit(organization)
            if pool:
                pools.enter(pool, **target)
            if hangs:
                self.may_finish.wait()
            self.finished.append(organization)

        return self.send(handle)

    def run(self, scenario):
        try:
            asyncio.run(asyncio.wait_for(scenario(), 60))
        finally:
            self.may_finish.set()
        assert not asgi._dispatcher._scheduler._used, "every slot is free again"


@pytest.fixture
def web(monkeypatch):
    web = Web()
    monkeypatch.setattr(asgi, "_django", WSGIWrapper(web.django, 100))
    monkeypatch.setattr(asgi, "_dispatcher", RequestDispatcher())
    return web


@pytest.mark.parametrize("pool", [it for it in WAITING_POOLS if it is not pools.PDFS], ids=lambda it: it.name)
def test_an_organization_gets_a_share_and_its_surplus_waits_without_a_thread(web, pool):
    async def scenario():
        burst = [web.call("acorn", pool, hangs=True) for _ in range(MAX_THREADS + 1)]
        await wait_for_slots(pool, pool.per_organization, len(burst) - pool.per_organization)
        assert await asyncio.gather(web.call("birch", pool), web.call("acorn"), web.send(list)) == [200] * 3
        web.may_finish.set()
        assert set(await asyncio.gather(*burst)) == {200}

    web.run(scenario)


def test_organizations_that_wait_for_the_database_leave_threads_for_others(web):
    async def scenario():
        burst = [web.call(name, hangs=True) for name in ("acorn", "cedar") * MAX_THREADS]
        await wait_for_slots(AUTHENTICATED, 5, len(burst) - 5)
        assert await asyncio.gather(web.call("birch"), web.send(list)) == [200, 200]
        web.may_finish.set()
        assert set(await asyncio.gather(*burst)) == {200}

    web.run(scenario)


def test_a_region_or_cluster_that_hangs_leaves_slots_for_the_others(web):
    async def scenario():
        burst = [web.call(f"team {n}", pools.CLUSTERS, hangs=True, target=f"{n}", region="west") for n in range(20)]
        await wait_for_slots(pools.CLUSTERS, 8, 12)
        burst += [web.call("acorn", pools.CLUSTERS, hangs=True, target="hung", region="east") for _ in range(5)]
        await wait_for_slots(pools.CLUSTERS, 10, 15)
        assert await web.call("birch", pools.CLUSTERS, target="healthy", region="east") == 200
        web.may_finish.set()
        await asyncio.gather(*burst)

    web.run(scenario)


def test_organizations_alternate_in_the_queue_for_pdfs(web):
    async def scenario():
        burst = [web.call("acorn", pools.PDFS, hangs=True) for _ in range(10)]
        await wait_for_slots(pools.PDFS, 1, 9)
        burst.append(web.call("birch", pools.PDFS))
        await wait_for_slots(pools.PDFS, 1, 10)
        web.may_finish.set()
        await asyncio.gather(*burst)
        assert web.finished.index("birch") <= 2

    web.run(scenario)


def test_a_client_that_does_not_read_its_response_keeps_no_slot(web):
    async def scenario():
        unread = web.send(lambda: (pools.enter(pools.PDFS), web.may_finish.wait()), is_read=False)
        await wait_for_slots(pools.PDFS, 1, 0)
        web.may_finish.set()
        assert await web.call("birch", pools.PDFS) == 200
        unread.cancel()

    web.run(scenario)


@pytest.mark.parametrize("cause", ["the wait ends", "the queue is full", "a change was sent"])
def test_a_request_that_cannot_wait_is_refused(web, monkeypatch, cause):
    pool = replace(pools.PDFS, wait_seconds=0 if cause == "the wait ends" else 600)
    monkeypatch.setattr(request, "THREAD_WAIT_SECONDS", 0)
    monkeypatch.setattr(scheduler, "MAX_QUEUED_PER_ORGANIZATION", 0 if cause == "the queue is full" else 9)
    sent = []

    def call_twice(organization):
        pools.admit(organization)
        pools.enter(pools.CLUSTERS, is_read=cause != "a change was sent")
        sent.append(organization)
        pools.enter(pool)

    async def scenario():
        first = web.call("acorn", pool, hangs=True)
        await wait_for_slots(pool, 1, 0)
        assert await web.send(lambda: call_twice("acorn")) == 429
        assert await web.send(lambda: call_twice("birch")) == 503
        web.may_finish.set()
        await first

    web.run(scenario)
    assert sent.count("acorn") == (1 if cause == "a change was sent" else 2)


def test_a_target_that_has_timed_out_is_refused_and_then_gets_one_call_at_a_time(web, monkeypatch):
    async def scenario():
        monkeypatch.setattr(circuit_breaker, "monotonic", lambda: 0)
        await web.send(lambda: pools.record_outcome("hung", has_timed_out=True))
        assert await web.call("acorn", pools.CLUSTERS, target="hung") == 503
        assert await web.call("acorn", pools.CLUSTERS, target="healthy") == 200
        monkeypatch.setattr(circuit_breaker, "monotonic", lambda: 6)
        retry = web.call("acorn", pools.CLUSTERS, hangs=True, target="hung")
        await wait_for_slots(pools.CLUSTERS, 1, 0)
        assert await web.call("acorn", pools.CLUSTERS, target="hung") == 503
        await web.send(lambda: pools.record_outcome("hung", has_timed_out=False))
        assert await web.call("acorn", pools.CLUSTERS, target="hung") == 200
        web.may_finish.set()
        await retry

    web.run(scenario)


def test_the_pools_need_no_more_database_connections_than_the_manual_says():
    assert MAX_THREADS <= 40


def test_a_known_token_waits_before_its_first_run(web):
    headers = [(b"authorization", b"Bearer known")]

    async def scenario():
        await web.send(lambda: pools.admit("acorn"), headers=headers)
        burst = [web.send(lambda: (pools.admit("acorn"), web.may_finish.wait()), headers=headers) for _ in range(10)]
        await wait_for_slots(AUTHENTICATED, 4, 6)
        web.may_finish.set()
        await asyncio.gather(*burst)

    web.run(scenario)
    assert set(web.runs.values()) == {1}


@pytest.mark.parametrize(
    ("method", "login", "other"),
    [
        ("POST", "/accounts/login/", "/oauth/token"),
        ("GET", "/accounts/oidc/login/", "/oauth/token"),
        ("GET", "/accounts/oidc/callback/", "/accounts/login/"),
    ],
)
def test_a_burst_of_sign_ins_leaves_threads_for_other_requests(web, method, login, other):
    async def scenario():
        burst = [web.send(web.may_finish.wait, path=login, method=method) for _ in range(MAX_THREADS)]
        assert await web.send(list, path=other, method="POST") == 200
        assert len(web.runs) <= 3
        web.may_finish.set()
        await asyncio.gather(*burst)

    web.run(scenario)
