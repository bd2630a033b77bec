"""Two organizations on Django as the web process runs it, while the clusters of one of them hang."""

import asyncio
import socket

import httpx
import pytest
from django.db import transaction

from common import circuit_breaker, pools
from config import asgi
from config.web import dispatch
from provisioning import services
from provisioning.backends.engine import view
from provisioning.models import Cluster
from tenants import tokens
from tenants.models import AuditEvent
from tests.config.slots import wait_for_slots
from tests.conftest import set_role
from tests.factories import make_credential, make_person
from tests.provisioning.conftest import cluster_request
from tests.provisioning.rows import make_healthy


@pytest.fixture
def committed(django_db_setup, django_db_blocker, monkeypatch):
    """Let the requests' threads use the database, and leave no connection open."""
    monkeypatch.setattr(asgi, "_dispatcher", dispatch.RequestDispatcher())
    monkeypatch.setattr(asgi._dispatcher, "_free_connected_threads", asyncio.Semaphore(0))
    with django_db_blocker.unblock():
        yield


@transaction.atomic
def make_caller(endpoint=""):
    """Create an organization with a cluster, and return the form that requests its token."""
    set_role("flowplane_system")
    tokens.ensure_signing_key()
    owner = make_person()
    cluster = make_healthy(services.create_cluster(actor=owner.actor, request=cluster_request(region="local")).cluster)
    Cluster.objects.filter(pk=cluster.pk).update(endpoint_grpc=endpoint)
    new = make_credential(owner, scopes=("clusters:read", "workflows:read"))
    return {"grant_type": "client_credentials", "client_id": new.credential.client_id, "client_secret": new.secret}


def connect():
    return httpx.AsyncClient(transport=httpx.ASGITransport(asgi.application), base_url="http://localhost")


async def authorize(web, form):
    return {"Authorization": f"Bearer {(await web.post('/oauth/token', data=form)).json()['access_token']}"}


def test_searches_in_a_hung_cluster_hold_up_no_token_probe_or_list(committed, monkeypatch):
    open_connection, connections = view.connect, []

    def connect_patiently(address, **given):
        connections.append(address)
        return open_connection(address, **given | {"seconds": 120})

    # The test ends the wait, which then counts as a timeout.
    monkeypatch.setattr(view, "connect", connect_patiently)
    monkeypatch.setattr(view, "_TIMED_OUT_FRACTION", 0)
    monkeypatch.setattr(circuit_breaker, "monotonic", lambda: 0)

    async def scenario():
        async with connect() as web:
            own = await authorize(web, acorn)
            searches = asyncio.gather(*(web.get("/api/v1/find?q=x", headers=own) for _ in range(10)))
            await wait_for_slots(pools.CLUSTERS, 2, 8)
            for headers in (own, await authorize(web, birch)):
                assert (await web.get("/api/v1/clusters", headers=headers)).status_code == 200
            assert (await web.get("/healthz")).status_code == 200
            assert not searches.done()
            endpoint.close()
            assert all(it.json()["items"][0]["error"] for it in await searches)

    with socket.create_server(("127.0.0.1", 0)) as endpoint:
        acorn, birch = make_caller(f"localhost:{endpoint.getsockname()[1]}"), make_caller()
        asyncio.run(asyncio.wait_for(scenario(), 120))
    assert len(connections) == 2, "the other searches are refused without a call"


def test_a_download_that_has_waited_is_recorded_once(committed, browser):
    with transaction.atomic():
        set_role("flowplane_system")
        owner = make_person()
        own, other = ({"Cookie": f"sessionid={browser(it).session.session_key}"} for it in (owner, make_person()))
    running = [asgi._dispatcher.create_request() for _ in range(2)]
    for download in running:
        download.scheduler.exchange(download, pools.DOWNLOADS.limits_for(str(owner.organization.pk)))

    async def scenario():
        async with connect() as web:
            third = asyncio.ensure_future(web.get("/api/v1/organizations/current/export", headers=own))
            await wait_for_slots(pools.DOWNLOADS, 2, 1)
            assert (await web.get("/api/v1/audit-events.csv", headers=other)).status_code == 200
            running[0].release()
            assert (await third).status_code == 200

    asyncio.run(asyncio.wait_for(scenario(), 120))
    with transaction.atomic():
        set_role("flowplane_system")
        assert AuditEvent.objects.filter(action="organization.exported").count() == 1
