"""A real HAProxy with the chart's configuration holds connections for as long as the waker says."""

import asyncio
import ssl
import time
from contextlib import asynccontextmanager
from dataclasses import dataclass
from uuid import uuid4

import pytest

from provisioning.backends.engine import tls
from provisioning.backends.kubernetes.waker.engines import MAX_START_SECONDS, Engines, EngineState
from provisioning.backends.kubernetes.waker.holding import Holder
from tests.provisioning.backends.conftest import make_authority
from tools.edge import DOMAIN, LOOPBACK, Edge, running_edge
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

    async def connect(self):
        """Return whether a client reaches the engine."""
        name = f"{CLUSTER}.{DOMAIN}"
        try:
            _, writer = await asyncio.open_connection(
                LOOPBACK, self.edge.public, ssl=self.edge.trust, server_hostname=name
            )
        except (ConnectionResetError, ssl.SSLError):
            return False
        writer.transport.abort()
        return True

    async def become_ready(self):
        await self.service.start_serving()
        self.engines.set_state("orders", READY)

    def count_retries(self):
        metric = 'haproxy_backend_redispatch_warnings_total{proxy="engines"} '
        return int(self.edge.read("/metrics").partition(metric)[2].split()[0])


@asynccontextmanager
async def running_region(folder, state):
    make_authority(folder)
    authority = tls.load_authority(folder / "ca.pem", folder / "ca.key")
    pair = tls.ensure_key_pair(tls.KeyPair(b"", b""), authority, [f"*.{DOMAIN}"])
    (folder / "pair.pem").write_bytes(pair.key + pair.chain)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(folder / "pair.pem")
    engines = Engines(namespaces={LOOPBACK: "orders"})
    engines.set_state("orders", state)
    holder = Holder(engines, max_held=250)
    port, waker_port = free_port(), free_port()
    waker = await asyncio.start_server(holder.serve, LOOPBACK, waker_port, backlog=200)
    service = await asyncio.start_server(
        lambda _, it: it.transport.abort(), LOOPBACK, port, ssl=context, start_serving=False
    )
    async with waker, service, asyncio.timeout(60):
        with running_edge(
            folder, {CLUSTER: LOOPBACK}, port, limit=1000, cluster_limit=200, waker_port=waker_port
        ) as edge:
            yield Region(edge, engines, holder, waker, service)


@pytest.fixture
def run(tmp_path):
    async def in_region(state, scenario):
        async with running_region(tmp_path, state) as region:
            await scenario(region)

    return lambda state, scenario: asyncio.run(in_region(state, scenario))


async def wait_until(check):
    while not check():
        await asyncio.sleep(0.05)


def test_a_connection_calls_a_sleeper_and_waits_through_several_attempts(run):
    async def scenario(region):
        client = asyncio.create_task(region.connect())
        await wait_until(lambda: region.count_retries() >= 3)
        assert region.engines.find(LOOPBACK).is_called

        await region.become_ready()

        assert await client

    run(ASLEEP, scenario)


def test_a_restart_holds_a_hundred_connections_and_refuses_the_rest(run):
    async def scenario(region):
        clients = asyncio.gather(*(region.connect() for _ in range(105)))
        await wait_until(lambda: region.holder.overflows >= 5)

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
        await wait_until(lambda: region.holder.held)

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
        await wait_until(lambda: '"lacks_waker": true' in region.edge.read())
        assert await region.connect()

    run(READY, scenario)


def test_without_a_waker_a_stopped_engine_gets_only_the_default_retries(run):
    async def scenario(region):
        region.waker.close()
        await wait_until(lambda: '"lacks_waker": true' in region.edge.read())

        assert not await region.connect()

        assert 'haproxy_backend_retry_warnings_total{proxy="without_waker"} 3\n' in region.edge.read("/metrics")

    run(SUSPENDED, scenario)
