"""What a caller gets when the endpoint of a cluster is not the engine that it should be."""

import socket
import ssl
import threading
from contextlib import ExitStack, suppress

import pytest

from provisioning import trust
from provisioning.backends.engine.client import RequestTimeouts
from provisioning.backends.engine.view import MAX_RESPONSE_BYTES, NoResponse, ViewClient
from provisioning.models import Cluster
from tenants import tokens
from tenants.models import AuditEvent
from tests.conftest import set_role
from tests.views import HOST, write_certificate

pytestmark = pytest.mark.django_db

REPAIR = {"action": {"type": "cancel"}, "instances": ["7"]}


def http(status, body=b"", header="X: y"):
    return f"HTTP/1.1 {status} X\r\n{header}\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body


@pytest.fixture
def serve(cluster, tmp_path):
    """Return a function that gives the cluster an endpoint with one fixed reply, or with None no reply."""
    tokens.ensure_signing_key()
    received, finished = [], threading.Event()

    def respond(listener, context, reply):
        with suppress(OSError), context.wrap_socket(listener.accept()[0], server_side=True) as peer:
            received.append(peer.recv(65536))
            while received[0].startswith(b"POST") and not received[-1].endswith(b"}"):
                received.append(peer.recv(65536))
            finished.wait() if reply is None else peer.sendall(reply)

    def start(reply, host=HOST):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(*write_certificate(tmp_path, host))
        listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        threading.Thread(target=respond, args=(listener, context, reply), daemon=True).start()
        Cluster.objects.filter(pk=cluster.pk).update(endpoint_grpc=f"{HOST}:{listener.getsockname()[1]}")
        cluster.refresh_from_db()
        return received

    with ExitStack() as stack:
        yield start
        finished.set()


@pytest.fixture
def view(cluster):
    return f"/api/v1/clusters/{cluster.pk}/view"


def repair_events():
    set_role("flowplane_system")
    return list(AuditEvent.objects.filter(action="cluster.repair_started").values_list("changes", flat=True))


@pytest.mark.parametrize(
    ("reply", "status", "code"),
    [
        (b"", 503, "view_unreachable"),
        (b"not HTTP\r\n\r\n", 503, "view_unreachable"),
        (http(200, b"<html>"), 503, "view_unreachable"),
        (http(200, b'{"items": []}')[:-3], 503, "view_unreachable"),
        (http(200, b"{}" + b" " * MAX_RESPONSE_BYTES), 503, "view_unreachable"),
        (http(307, header="Location: /view/v1/overview"), 503, "view_unreachable"),
        (http(422, b'{"detail": "Narrow it down."}'), 422, "search_too_broad"),
        (http(501, b'{"detail": "No view."}'), 409, "no_view"),
    ],
    ids=["closed", "garbage", "page", "truncated", "huge", "redirect", "too broad", "turned off"],
)
def test_a_response_that_is_no_answer_becomes_a_problem(api, alice, serve, view, reply, status, code):
    serve(reply)
    response = api(alice).get(f"{view}/stalls")
    assert (response.status_code, response.json()["code"]) == (status, code)


def test_an_endpoint_with_another_name_gets_no_token(api, alice, serve, view):
    received = serve(http(200, b"{}"), host="other.flowplane.localhost")
    response = api(alice).post(f"{view}/repairs", REPAIR, format="json")
    assert (response.status_code, response["Retry-After"], received, repair_events()) == (503, "5", [], [])


@pytest.mark.parametrize(("host", "status"), [(HOST, 200), ("other.flowplane.localhost", 503)])
def test_an_internal_edge_replaces_the_address_but_not_the_name(api, alice, serve, cluster, settings, host, status):
    serve(http(200, b'{"items": []}'), host=host)
    settings.INTERNAL_EDGES = {cluster.region_id: ("127.0.0.1", int(cluster.endpoint_grpc.rpartition(":")[2]))}
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        Cluster.objects.filter(pk=cluster.pk).update(endpoint_grpc=f"{HOST}:{closed.getsockname()[1]}")
        assert api(alice).get(f"/api/v1/clusters/{cluster.pk}/view/stalls").status_code == status


def test_a_silent_endpoint_times_out(cluster, serve, settings):
    serve(None)
    authority = trust.read_certificates(settings.CA_CERT_FILE)
    client = ViewClient(cluster.endpoint_grpc, authority=authority, timeouts=RequestTimeouts(30, 0.05))
    with pytest.raises(NoResponse, match="Timeout"):
        client.request("GET", "stalls", token="t")


@pytest.mark.parametrize("reply", [b"", http(503, b'{"detail": "The view does not answer now."}')])
def test_a_repair_that_is_not_confirmed_is_audited(api, alice, serve, view, reply):
    serve(reply)
    response = api(alice).post(f"{view}/repairs", REPAIR, format="json")
    assert (response.status_code, response.json()["code"]) == (504, "outcome_unknown")
    assert repair_events() == [{"type": [None, "cancel"], "confirmed": [None, False]}]


def test_a_repair_that_the_view_postpones_is_not_audited(api, alice, serve, view):
    serve(http(503, b'{"title": "NOT_CURRENT", "detail": "It cannot repair. Nothing was changed."}'))
    response = api(alice).post(f"{view}/repairs", REPAIR, format="json")
    assert (response.status_code, response.json()["code"], repair_events()) == (503, "view_unreachable", [])


def test_a_monitor_that_a_full_disk_refuses_is_explained_and_not_audited(api, alice, serve, view):
    serve(http(507, b'{"title": "NO_SPACE", "detail": "Nothing was changed. Enlarge the disk."}'))
    response = api(alice).post(f"{view}/monitors", {"name": "Orders", "event_types": ["*"]}, format="json")
    assert (response.status_code, response.json()["detail"]) == (409, "Nothing was changed. Enlarge the disk.")
    set_role("flowplane_system")
    assert not AuditEvent.objects.filter(action="cluster.monitor_created").exists()
