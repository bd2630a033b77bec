"""A real HAProxy with the chart's configuration holds connections for as long as the waker says."""

import asyncio
import json
import socket
import ssl
import time
from contextlib import ExitStack, asynccontextmanager
from dataclasses import dataclass
from uuid import uuid4

import pytest

from provisioning.backends.engine import tls
from provisioning.backends.kubernetes.waker.engines import MAX_START_SECONDS, Engines, EngineState
from provisioning.backends.kubernetes.waker.holding import Holder
from provisioning.domain.sleep import MAX_WAKE_SECONDS
from tests.provisioning.backends.conftest import make_authority
from tools.edge import DOMAIN, LOOPBACK, WAKER, Edge, running_edge
from tools.scratch import free_port

pytestmark = pytest.mark.servers

CLUSTER = uuid4()
ASLEEP = EngineState(wake_at=2**32)
STARTING = EngineState(replicas=1)
READY = EngineState(replicas=1, is_ready=True)
SUSPENDED = EngineState()


@dataclass
class Region:
    """An edge and a waker. The test plays Kubernetes, whose Service refuses connections until its pod is ready."""

    edge: Edge
    engines: Engines
    holder: Holder
    waker: asyncio.Server
    service: asyncio.Server
    addresses: dict

    async def connect(self, cluster_id=CLUSTER):
        """Return whether a client reaches the engine."""
        name = f"{cluster_id}.{DOMAIN}"
        try:
            _, writer = await asyncio.open_connection(
                LOOPBACK, self.edge.public, ssl=self.edge.trust, server_hostname=name
            )
        except ConnectionResetError, ssl.SSLError:
            return False
        writer.transport.abort()
        return True

    async def become_ready(self):
        await self.service.start_serving()
        self.engines.set_state("orders", READY)

    def reaches_waker(self):
        return 'haproxy_backend_active_servers{proxy="waker"} 1\n' in self.edge.read("/metrics")

    def read(self, figure):
        return json.loads(self.edge.read())[figure]

    def count_retries(self):
        metric = 'haproxy_backend_redispatch_warnings_total{proxy="engines"} '
        return int(self.edge.read("/metrics").partition(metric)[2].split()[0])


@asynccontextmanager
async def running_region(folder, state, *, resolves_waker=True, is_watching=True, limit=1000, max_held=250):
    make_authority(folder)
    authority = tls.load_authority(folder / "ca.pem", folder / "ca.key")
    pair = tls.ensure_key_pair(tls.KeyPair(b"", b""), authority, [f"*.{DOMAIN}"])
    (folder / "pair.pem").write_bytes(pair.key + pair.chain)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(folder / "pair.pem")
    engines = Engines(namespaces={LOOPBACK: "orders"})
    engines.set_state("orders", state)
    holder = Holder(engines, max_held, lambda: is_watching)
    addresses = {CLUSTER: LOOPBACK, WAKER: LOOPBACK} if resolves_waker else {CLUSTER: LOOPBACK}
    port, waker_port = free_port(), free_port()
    waker = await asyncio.start_server(holder.serve, LOOPBACK, waker_port, backlog=200)
    service = await asyncio.start_server(
        lambda _, it: it.transport.abort(), LOOPBACK, port, ssl=context, start_serving=False
    )
    async with waker, service, asyncio.timeout(60):
        with running_edge(folder, addresses, port, limit=limit, cluster_limit=200, waker_port=waker_port) as edge:
            region = Region(edge, engines, holder, waker, service, addresses)
            await serve_until(lambda: region.reaches_waker() == resolves_waker)
            yield region


@pytest.fixture
def run(tmp_path):
    async def in_region(state, scenario, options):
        async with running_region(tmp_path, state, **options) as region:
            await scenario(region)

    return lambda state, scenario, **options: asyncio.run(in_region(state, scenario, options))


async def serve_until(check):
    """Let the servers in this event loop work until the check passes, or the region's timeout ends the test."""
    while not check():
        await asyncio.sleep(0.05)


def test_a_connection_calls_a_sleeper_and_waits_through_several_attempts(run):
    async def scenario(region):
        client = asyncio.create_task(region.connect())
        await serve_until(lambda: region.count_retries() >= 3)
        assert region.engines.find(LOOPBACK).is_called

        await region.become_ready()

        assert await client

    run(ASLEEP, scenario)


def test_a_restart_holds_a_hundred_connections_and_refuses_the_rest(run):
    async def scenario(region):
        clients = asyncio.gather(*(region.connect() for _ in range(105)))
        await serve_until(lambda: region.holder.overflows >= 5)

        await region.become_ready()

        assert sum(await clients) == 100

    run(EngineState(stopped_for_restart_at=int(time.time())), scenario)


@pytest.mark.parametrize("state", [SUSPENDED, STARTING, None])
def test_a_cluster_that_is_suspended_down_or_gone_is_refused_at_the_first_attempt(run, state):
    async def scenario(region):
        for engine in region.engines.by_namespace.values():
            engine.changed_at -= MAX_START_SECONDS

        assert not await region.connect()

        assert region.count_retries() == 1
        assert not region.engines.has_news.is_set()

    run(state, scenario)


def test_a_suspension_ends_the_wait_and_the_call(run):
    async def scenario(region):
        client = asyncio.create_task(region.connect())
        await serve_until(lambda: region.holder.held)

        region.engines.set_state("orders", SUSPENDED)

        assert not await client
        assert not region.engines.find(LOOPBACK).is_called

    run(ASLEEP, scenario)


def test_a_running_engine_needs_no_waker_and_the_edge_reports_its_lack(run):
    async def scenario(region):
        await region.become_ready()

        region.waker.close()

        assert all(await asyncio.gather(*(region.connect() for _ in range(10))))
        assert region.count_retries() == 0
        await serve_until(lambda: region.read("lacks_waker"))
        assert await region.connect()

    run(READY, scenario)


def test_without_a_waker_a_stopped_engine_gets_only_the_default_retries(run):
    async def scenario(region):
        region.waker.close()
        await serve_until(lambda: not region.reaches_waker())

        assert not await region.connect()

        assert 'haproxy_backend_retry_warnings_total{proxy="without_waker"} 3\n' in region.edge.read("/metrics")

    run(SUSPENDED, scenario)


def test_the_edge_serves_without_the_wakers_name_and_finds_it_later(run):
    async def scenario(region):
        await region.become_ready()
        assert await region.connect()
        assert region.read("lacks_waker")

        region.addresses[WAKER] = LOOPBACK

        await serve_until(lambda: not region.read("lacks_waker"))

    run(READY, scenario, resolves_waker=False)


def test_the_edge_follows_the_waker_to_a_new_address(run):
    async def scenario(region):
        _, port = region.waker.sockets[0].getsockname()
        region.waker.close()
        await serve_until(lambda: not region.reaches_waker())

        async with await asyncio.start_server(region.holder.serve, "127.0.0.2", port):
            region.addresses[WAKER] = "127.0.0.2"
            await serve_until(region.reaches_waker)

            client = asyncio.create_task(region.connect())
            await serve_until(lambda: region.holder.held)
            await region.become_ready()
            assert await client

    run(ASLEEP, scenario)


def test_a_call_that_wakes_nothing_is_reported_and_still_held(run):
    async def scenario(region):
        client = asyncio.create_task(region.connect())
        await serve_until(lambda: region.count_retries() >= 3 and not region.read("lacks_waker"))

        region.engines.find(LOOPBACK).called_at -= MAX_WAKE_SECONDS

        await serve_until(lambda: region.read("lacks_waker"))
        await region.become_ready()
        assert await client

    run(ASLEEP, scenario)


@pytest.mark.parametrize(("state", "is_watching"), [(EngineState(wake_at=1), True), (ASLEEP, False)])
def test_a_missed_wake_time_or_a_lost_watch_is_reported(run, state, is_watching):
    async def scenario(region):
        await serve_until(lambda: region.read("lacks_waker"))

        assert region.reaches_waker()

    run(state, scenario, is_watching=is_watching)


def test_a_busy_cluster_leaves_room_for_a_sleepers_first_call(run):
    async def scenario(region):
        busy = uuid4()
        region.addresses[busy] = "127.0.0.2"
        region.engines.set_namespace("127.0.0.2", "busy")
        region.engines.set_state("busy", STARTING)
        crowd = asyncio.gather(*(region.connect(busy) for _ in range(21)))
        await serve_until(lambda: region.holder.overflows)

        client = asyncio.create_task(region.connect())
        await serve_until(lambda: region.engines.find(LOOPBACK).is_called)
        await region.become_ready()

        assert await client
        region.engines.set_state("busy", SUSPENDED)
        await crowd

    run(ASLEEP, scenario, max_held=20)


def test_a_half_full_edge_holds_only_a_clusters_first_connections(run):
    async def scenario(region):
        with ExitStack() as others:
            for _ in range(100):
                others.enter_context(socket.create_connection((LOOPBACK, region.edge.public)))
            await serve_until(lambda: region.read("connections") == 100)

            clients = [asyncio.create_task(region.connect()) for _ in range(10)]
            await serve_until(lambda: region.holder.held == 10)

            assert not await region.connect()
        await region.become_ready()
        assert all(await asyncio.gather(*clients))

    run(STARTING, scenario, limit=200)
