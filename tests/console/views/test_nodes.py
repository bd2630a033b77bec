"""The overview's nodes and partitions. tests/console/workflows/test_view_pages.py asks a real engine for them."""

from console.nodes import node_table
from provisioning import selectors
from provisioning.models import Cluster
from tenants import tokens
from tests.console.pages import page, text_of
from tests.provisioning.rows import make_healthy, offer_release
from tools.scratch import free_port


def test_a_node_that_the_engine_omits_is_not_running(alice, orders):
    Cluster.objects.update(size="resilient", partitions=3)
    cluster = selectors.cluster(alice.actor, orders.row.pk)
    table = node_table(cluster, {0: {1, 3}, 2: {2}})
    rows = [(row.number, row.state.text, sorted(row.leads)) for row in table.rows]
    assert rows == [(0, "Running", [1, 3]), (1, "Not running", []), (2, "Running", [2])]
    assert "no leader" not in table.summary
    assert node_table(cluster, {0: {1, 3}}).summary == "A partition has no leader."


def test_without_an_answer_nodes_are_called_healthy_only_when_the_cluster_is(browser, alice, orders):
    session, url, address = browser(alice), page("cluster_nodes", orders.row.pk), f"localhost:{free_port()}"
    tokens.ensure_signing_key()
    Cluster.objects.update(endpoint_grpc=address)
    assert ">Unknown<" in text_of(session, url)
    make_healthy(orders.row)
    text = text_of(session, url)
    assert (">Running<" in text, "All are healthy." in text, "Leads" in text) == (True, True, False)


def test_an_earlier_release_has_its_layout_instead_of_a_table(browser, alice, orders):
    offer_release("1.4.0")
    Cluster.objects.update(release="1.4.0")
    session = browser(alice)
    text = text_of(session, page("cluster", orders.row.pk))
    assert ("Nodes and partitions" in text, "<dt>Layout</dt>" in text) == (False, True)
    assert not text_of(session, page("cluster_nodes", orders.row.pk)).strip()
