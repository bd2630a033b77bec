"""Call every route while an organization's cluster and its store hang. No route may wait in the general pool."""

import socket

import pytest
import urllib3

from common import pools
from common.circuit_breaker import CircuitBreaker
from common.pools.current import running
from common.pools.request import PooledRequest
from common.pools.scheduler import SlotScheduler
from common.pools.sizes import GENERAL
from provisioning.backends.engine import view
from provisioning.backends.engine.stores.store import BackupStore, StoreClient
from provisioning.models import Cluster
from tests.architecture.conftest import rolled_back
from tests.architecture.route_requests import list_requests, send
from tests.provisioning.rows import make_healthy

pytestmark = [pytest.mark.django_db, pytest.mark.product]

TIMEOUT_SECONDS = 0.01


@pytest.fixture
def hung_ports(resources, region, monkeypatch):
    """Give the cluster and the store addresses that never respond. Return the pool that each port belongs to."""
    with socket.create_server(("127.0.0.1", 0)) as engine, socket.create_server(("127.0.0.1", 0)) as store:
        engine_port, store_port, connect = engine.getsockname()[1], store.getsockname()[1], view.connect
        make_healthy(resources.cluster)
        Cluster.objects.update(endpoint_grpc=f"localhost:{engine_port}")
        monkeypatch.setattr(view, "connect", lambda at, **given: connect(at, **given | {"seconds": TIMEOUT_SECONDS}))
        settings = BackupStore(f"http://127.0.0.1:{store_port}", "local", "backups", "key", "secret")
        monkeypatch.setattr(region, "bucket", lambda: StoreClient(settings, urllib3.Timeout(TIMEOUT_SECONDS)))
        yield {engine_port: pools.CLUSTERS, store_port: pools.STORES}


def test_every_route_waits_within_its_organizations_share(resources, hung_ports, api, browser, monkeypatch):
    owner, connect, connections = resources.owner, socket.socket.connect, []
    clients, waiting = (api(owner), browser(owner)), set()

    def record(peer, address):
        if address[1] in hung_ports:
            connections.append((hung_ports[address[1]], request.held))
        connect(peer, address)

    def resolve_locally(host, *arguments, resolve=socket.getaddrinfo, **options):
        assert host in ("127.0.0.1", "localhost"), "a route calls a server that this test has not set up"
        return resolve(host, *arguments, **options)

    monkeypatch.setattr(socket, "getaddrinfo", resolve_locally)
    monkeypatch.setattr(socket.socket, "connect", record)
    for method, route in list_requests():
        request = PooledRequest(scheduler=SlotScheduler(), breaker=CircuitBreaker())
        request.scheduler.exchange(request, frozenset({GENERAL.total}))
        connections.clear()
        with rolled_back(), running(request):
            assert send(clients[not route.is_api], method, route, resources).status_code != 500, route.pattern
        for pool, held in connections:
            assert GENERAL.total not in held, route.pattern
            assert pool.share_of(str(owner.organization.pk)) in held, route.pattern
            waiting.add(route.pattern.replace("/api/v1/clusters/<uuid:cluster_id>", ""))
    assert waiting >= {"/api/v1/find", "/nodes", "/archive", "/view/instances", "/view/download"}
