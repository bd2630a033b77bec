"""The chart's configuration in a real HAProxy: no cluster's clients can take the edge from others or its probes."""

import json
import socketserver
import ssl
import threading
from contextlib import ExitStack, suppress
from uuid import uuid4

import pytest
from django.db.models import F

from provisioning import reconciler, selectors
from provisioning.backends.engine import tls
from provisioning.models import Cluster, KeptFigures
from provisioning.monitoring import edges
from tests.provisioning.backends.conftest import make_authority
from tests.provisioning.conftest import cluster_request, make_clusters, put_on_plan, region
from tests.provisioning.helpers import create_healthy
from tests.waiting import wait_until
from tools.edge import DOMAIN, LOOPBACK, running_edge
from tools.scratch import free_port

__all__ = ["region"]

pytestmark = pytest.mark.servers

CLUSTERS = [uuid4() for _ in range(14)]
GREEDY = CLUSTERS[0]
LIMIT, CLUSTER_LIMIT = 160, 50


@pytest.fixture
def engine_port(tmp_path):
    """The edge decrypts nothing, so any server that keeps TLS connections open will do."""
    make_authority(tmp_path)
    authority = tls.load_authority(tmp_path / "ca.pem", tmp_path / "ca.key")
    pair = tls.ensure_key_pair(tls.KeyPair(b"", b""), authority, [f"*.{DOMAIN}"])
    (tmp_path / "pair.pem").write_bytes(pair.key + pair.chain)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "pair.pem")

    class Idle(socketserver.BaseRequestHandler):
        def handle(self):
            with suppress(OSError), context.wrap_socket(self.request, server_side=True) as connection:
                connection.recv(1)

    with socketserver.ThreadingTCPServer((LOOPBACK, 0), Idle) as server:
        threading.Thread(target=server.serve_forever).start()
        yield server.server_address[1]
        server.shutdown()


@pytest.fixture
def edge(tmp_path, engine_port):
    engines = dict.fromkeys(CLUSTERS, LOOPBACK)
    with running_edge(tmp_path, engines, engine_port, limit=LIMIT, cluster_limit=CLUSTER_LIMIT) as edge:
        yield edge


@pytest.fixture
def held():
    with ExitStack() as connections:
        yield connections


def open_all(edge, held, cluster_id):
    """Connect until the edge refuses, and return how often it did not."""
    before = json.loads(edge.read())["connections"]
    count = 0
    with suppress(ssl.SSLEOFError, ssl.SSLZeroReturnError, ConnectionError):
        while count <= LIMIT:
            held.enter_context(edge.connect(cluster_id))
            count += 1
    wait_until(lambda: json.loads(edge.read())["connections"] == before + count)
    return count


def test_each_greedy_cluster_leaves_room_for_the_next(edge, held):
    counts = [open_all(edge, held, cluster_id) for cluster_id in CLUSTERS[:6]]

    assert counts == [CLUSTER_LIMIT, 35, 17, 10, 10, 10]


def test_closed_connections_give_the_share_back(edge, held):
    open_all(edge, held, GREEDY)

    held.close()

    wait_until(lambda: json.loads(edge.read())["connections"] == 0)
    assert open_all(edge, held, GREEDY) == CLUSTER_LIMIT


def test_a_full_edge_answers_its_probes_and_flowplane(edge, held):
    for cluster_id in CLUSTERS:
        open_all(edge, held, cluster_id)

    held.enter_context(edge.connect(GREEDY, edge.internal))

    assert json.loads(edge.read())["connections"] == LIMIT + 1


def test_a_refusal_is_counted_and_names_its_cluster(edge, held, tmp_path):
    open_all(edge, held, GREEDY)

    assert 'haproxy_backend_sessions_total{proxy="refused"} 1\n' in edge.read("/metrics")
    wait_until(lambda: f"cluster={GREEDY}" in (tmp_path / "edge.log").read_text())


@pytest.mark.parametrize(("greedy", "down", "crowded"), [(0, [], []), (1, [], ["north"]), (14, ["north"], [])])
def test_the_clock_process_reads_the_load(db, settings, edge, held, greedy, down, crowded):
    settings.EDGE_HEALTH = {"north": (LOOPBACK, edge.health)}
    for cluster_id in CLUSTERS[:greedy]:
        open_all(edge, held, cluster_id)

    edges.keep_edge_states()

    assert KeptFigures.objects.get(name="edges").figures == {"down": down, "crowded": crowded, "lacks_waker": []}


def test_each_refused_cluster_has_a_condition_until_the_refusals_have_ended(
    settings, tmp_path, engine_port, held, alice, region
):
    put_on_plan(alice, "team")
    rows = [create_healthy(alice, cluster_request(name=name)) for name in ("first", "second", "modest")]

    def list_warnings():
        edges.keep_edge_states()
        for row in rows:
            reconciler.reconcile_once(row.pk)
        return ["its share" in selectors.cluster(alice.actor, row.pk).clients_warning for row in rows]

    engines = {row.pk: LOOPBACK for row in rows}
    with running_edge(tmp_path, engines, engine_port, limit=LIMIT, cluster_limit=12) as edge:
        settings.EDGE_HEALTH = {rows[0].region_id: (LOOPBACK, edge.health)}
        for row in (rows[0], rows[1], rows[1]):
            open_all(edge, held, row.pk)
        assert list_warnings() == [True, True, False]
        assert json.loads(edge.read())["refusals"].count(";") == 2
        held.close()

    Cluster.objects.update(edge_refused_at=F("edge_refused_at") - 2 * edges.REFUSALS_SHOWN)
    assert list_warnings() == [False, False, False]


@pytest.mark.parametrize("sleeps", [False, True])
def test_a_missing_waker_has_its_own_alert_only_where_a_cluster_may_sleep(
    db, settings, tmp_path, engine_port, acorn, region, sleeps
):
    [row] = make_clusters(acorn, 1)
    Cluster.objects.update(sleeps_when_unused=sleeps)
    with running_edge(
        tmp_path, {}, engine_port, limit=LIMIT, cluster_limit=CLUSTER_LIMIT, waker_port=free_port()
    ) as edge:
        settings.EDGE_HEALTH = {row.region_id: (LOOPBACK, edge.health)}
        wait_until(lambda: json.loads(edge.read())["lacks_waker"])

        edges.keep_edge_states()

    figures = KeptFigures.objects.get(name="edges").figures
    assert figures == {"down": [], "crowded": [], "lacks_waker": [row.region_id] if sleeps else []}
