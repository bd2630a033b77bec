"""Runs each request in a thread once it has a slot. `common.pools` describes the pools."""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from django.db import connections
from hypercorn.typing import HTTPScope

from common.circuit_breaker import CircuitBreaker
from common.pools.current import running
from common.pools.pacing import CpuPacer
from common.pools.request import PooledRequest, RequestDeferred
from common.pools.scheduler import SlotScheduler
from common.pools.sizes import ACCOUNT_FORMS, AUTHENTICATED, COMPANY_SIGN_INS, GENERAL, MAX_THREADS, Pool, SlotLimit
from config.web.pacing import run_paced

# Only these threads keep their database connection between requests. The others are for peaks.
CONNECTED_THREADS = 12
_REMEMBERED_TOKENS = 4096


class RequestDispatcher:
    """The threads and queues of a web process. Only the event loop calls its methods."""

    def __init__(self) -> None:
        self._scheduler = SlotScheduler()
        # After a timeout, a target gets no call at first, and then one at a time until it responds or is forgotten.
        self._breaker = CircuitBreaker(open_seconds=5, forget_after_seconds=30)
        self._pacer = CpuPacer()
        self._connected_threads = ThreadPoolExecutor(CONNECTED_THREADS, thread_name_prefix="request")
        self._free_connected_threads = asyncio.Semaphore(CONNECTED_THREADS)
        self._peak_threads = ThreadPoolExecutor(MAX_THREADS - CONNECTED_THREADS, thread_name_prefix="peak")
        # A known token waits in its organization's queue at once, which saves a run that only authenticates it.
        self._organizations_by_token: dict[bytes, str] = {}

    def create_request(self) -> PooledRequest:
        """Return a request that has no slot yet."""
        return PooledRequest(scheduler=self._scheduler, breaker=self._breaker)

    async def run(self, request: PooledRequest, scope: HTTPScope, respond: Callable[[], None]) -> None:
        """Call `respond` in a thread, and again whenever a pool has deferred it."""
        respond = partial(run_paced, respond, request, self._pacer, is_read=scope["method"] == "GET")
        first_slot = frozenset({_first_pool_of(scope).total})
        token = _token_digest_of(scope)
        request.organization = self._organizations_by_token.get(token, "")
        try:
            if request.organization:
                await self._wait(request, AUTHENTICATED, first_slot | AUTHENTICATED.limits_for(request.organization))
            while True:
                # A refused request runs too, so that its route reports the refusal in its own format.
                if not request.held and not self._scheduler.exchange(request, first_slot):
                    is_granted = self._scheduler.enqueue(request, first_slot, is_bounded=False)
                    await asyncio.wait([asyncio.wrap_future(is_granted)])
                deferred = await self._run_in_thread(request, respond)
                self._remember(token, request)
                if deferred is None:
                    return
                await self._wait(request, deferred.pool, deferred.wanted)
        except asyncio.CancelledError:
            self._scheduler.dequeue(request)
            request.release()
            raise

    async def _wait(self, request: PooledRequest, pool: Pool, wanted: frozenset[SlotLimit]) -> None:
        if self._scheduler.exchange(request, wanted):
            return
        await asyncio.wait([asyncio.wrap_future(self._scheduler.enqueue(request, wanted))], timeout=pool.wait_seconds)
        self._scheduler.dequeue(request)
        if not request.held:
            request.refused_by.add(pool)

    async def _run_in_thread(self, request: PooledRequest, respond: Callable[[], None]) -> RequestDeferred | None:
        loop = asyncio.get_running_loop()
        if self._free_connected_threads.locked():
            return await loop.run_in_executor(self._peak_threads, _run_and_disconnect, request, respond)
        async with self._free_connected_threads:
            return await loop.run_in_executor(self._connected_threads, _run, request, respond)

    def _remember(self, token: bytes, request: PooledRequest) -> None:
        known = self._organizations_by_token
        known.pop(token, None)
        if token and request.is_admitted:
            known[token] = request.organization
        if len(known) > _REMEMBERED_TOKENS:
            del known[next(iter(known))]


def _run(request: PooledRequest, respond: Callable[[], None]) -> RequestDeferred | None:
    try:
        with running(request):
            respond()
    except RequestDeferred as deferred:
        # The traceback would keep all objects of this run in memory during the wait.
        return deferred.with_traceback(None)
    return None


def _run_and_disconnect(request: PooledRequest, respond: Callable[[], None]) -> RequestDeferred | None:
    try:
        return _run(request, respond)
    finally:
        connections.close_all()


def _first_pool_of(scope: HTTPScope) -> Pool:
    """Sign-ins belong to no organization, so only their paths can set them apart."""
    if scope["path"].startswith("/accounts/oidc/"):
        return COMPANY_SIGN_INS
    if scope["path"].startswith("/accounts/") and scope["method"] != "GET":
        return ACCOUNT_FORMS
    return GENERAL


def _token_digest_of(scope: HTTPScope) -> bytes:
    header = dict(scope["headers"]).get(b"authorization", b"")
    return hashlib.sha256(header).digest() if header.lower().startswith(b"bearer ") else b""
