"""A limit that refuses clients shows as a condition, which the team and the operator see."""

import socket
import threading
from dataclasses import replace

import pytest

from flowplane_shared.client_limits import ClientLimit
from provisioning import reconciler, selectors
from provisioning.backends.engine import endpoint
from provisioning.backends.engine.figures import NodeFigures
from provisioning.backends.engine.node import NodeStatus
from provisioning.domain.client_limits import NodeClients, explain_refusals
from provisioning.models import Cluster, ClusterReading
from provisioning.monitoring import readings
from provisioning.monitoring.operator_alerts import OPERATOR_ALERTS
from tests.provisioning.backends.conftest import make_authority
from tests.provisioning.conftest import cluster_request
from tests.provisioning.helpers import create_healthy

FULL = {
    "reached_limits": ["connections"],
    "max_connections": 1000,
    "anonymous_connections": 40,
    "connections_by_credential": {"fpc_shop": 900, "fpc_billing": 60},
}


def explain(*statuses, is_refused_by_edge=False):
    nodes = dict(enumerate(map(NodeClients.from_status, statuses)))
    return explain_refusals(nodes, is_single=len(nodes) == 1, is_refused_by_edge=is_refused_by_edge)


def test_each_limit_has_a_reason_of_its_own():
    reasons = {explain(FULL | {"reached_limits": [limit]})[0] for limit in ClientLimit}

    assert len(reasons) == len(ClientLimit)


def test_the_message_names_the_full_nodes_and_sums_their_connections():
    reason, message = explain(FULL, FULL | {"reached_limits": []}, {}, {}, FULL, {})

    assert reason == "ConnectionLimit"
    assert "nodes 0 and 4 have reached the limit of 1,000 connections" in message
    assert "fpc_shop holds 1,800 of" in message
    assert "no valid token hold 80 of" in message


def test_the_edges_refusal_names_the_holders_on_all_nodes():
    roomy = FULL | {"reached_limits": []}

    reason, message = explain(roomy, roomy, {}, is_refused_by_edge=True)

    assert reason == "EdgeShare"
    assert "fpc_shop holds 1,800 of" in message


@pytest.mark.parametrize("status", [{}, FULL | {"reached_limits": ["order 4711"]}, FULL | {"reached_limits": 1}])
def test_an_earlier_release_or_an_unknown_limit_gives_no_condition(status):
    assert explain(status) is None


def test_nothing_but_a_client_id_and_a_number_is_stored():
    holders = {"order 918273645546": 5, "fpc_shop": "918273645546", "fpc_billing": 7}

    _, message = explain(FULL | {"connections_by_credential": holders, "max_connections": "918273645546"})

    assert "918273645546" not in message
    assert "fpc_billing holds 7 of" in message


def test_a_reading_begins_and_ends_the_condition_where_no_watch_does(alice, region, client, monkeypatch):
    cluster = create_healthy(alice, cluster_request())
    observe = region.observe
    client.force_login(alice.user)

    def report(status):
        clients = NodeClients.from_status(status)
        monkeypatch.setattr(region, "observe", lambda desired: replace(observe(desired), clients={0: clients}))
        figures = NodeFigures(NodeStatus.SERVING, refuses_clients=bool(clients.reached_limits))
        region.clusters[cluster.pk].nodes[0].figures = figures
        ClusterReading.objects.all().delete()
        readings.read_due()
        reconciler.reconcile_once(cluster.pk)
        return (
            selectors.cluster(alice.actor, cluster.pk).phase,
            client.get(f"/clusters/{cluster.pk}", follow=True).text.count("fpc_shop holds 900"),
            OPERATOR_ALERTS["refusing"].select(Cluster.objects.all()).count(),
        )

    assert report(FULL) == ("degraded", 1, 1)
    assert report(FULL | {"reached_limits": []}) == ("healthy", 0, 0)


def test_an_address_that_closes_connections_is_not_taken_for_a_broken_network(tmp_path):
    make_authority(tmp_path)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        address = f"localhost:{listener.getsockname()[1]}"
        closing = threading.Thread(target=lambda: [listener.accept()[0].close() for _ in range(2)])
        closing.start()
        while_full = endpoint.find_client_failure(address, tmp_path / "ca.pem")
        closing.join()

    assert "limit of 1,000 connections" in while_full
    assert "accepts no connections" in endpoint.find_client_failure(address, tmp_path / "ca.pem")
