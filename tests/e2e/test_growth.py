"""One node becomes three and gets more partitions, under load and through the REST API. The tests run in order."""

import signal

import pytest

from embedded.http_client import wait_for
from provisioning.backends.engine.node import NodeStatus
from provisioning.backends.local.client import node_of
from tests.e2e.bills import invoice_now
from tests.e2e.clusters import connect, mark_time, processes_of, roll, running_cluster, with_size
from tests.e2e.stack import TIMEOUT_SECONDS
from tests.provisioning.backends.ledger import Ledger, retried

pytestmark = [pytest.mark.faults, pytest.mark.engine, pytest.mark.timeout(900)]

# The region reserves a size's whole disk and memory, which a test machine may lack.
SMALLER_NODES = """
from provisioning.models import Size
Size.objects.filter(slug="resilient-6").update(memory_mib=640, disk_mib=1024)
"""
# Leaves node 2 paused, so that the nodes cannot join yet.
START_REPLICAS = """
import signal, time
from django.conf import settings
from django.db.models.functions import Now
from provisioning.backends.local.layout import RegionFolder
from provisioning.backends.local.record import find_running
from provisioning.models import Cluster
from provisioning.reconciler import reconcile_once
row = Cluster.objects.get(pk=cluster_id)
while not (record := find_running(RegionFolder(settings.HOME_DIR / "local").cluster(row.pk).node(2))):
    time.sleep(0.5)
    Cluster.objects.filter(pk=row.pk).update(due_at=Now())
    reconcile_once(row.pk)
record.process.signal(signal.SIGSTOP)
"""


@pytest.fixture(scope="module")
def ledger():
    return Ledger()


@pytest.fixture(scope="module")
def cluster(stack, ledger):
    stack.manage("owner", "shell", "-c", SMALLER_NODES)
    with running_cluster(stack, stack.customer(), archive_days=7, **with_size("small")) as cluster:
        retried(cluster.client.deploy)
        ledger.create(cluster.client, 6)
        yield cluster


@pytest.fixture(scope="module")
def beginning(cluster, ledger):
    """A time and a backup of the single node, and what it had then."""
    wait_for(lambda: cluster.archive()["earliest"], seconds=TIMEOUT_SECONDS, what="The first restore point")
    return mark_time(), cluster.back_up(), ledger.copy()


@pytest.fixture(scope="module")
def replicated(stack, cluster, ledger, beginning):
    with connect(stack, cluster) as engine, ledger.under_load(engine):
        cluster.change("resize", **with_size("resilient"))
    return cluster


def layout_of(engine):
    topology = retried(engine.topology)
    return topology.partitionsCount, topology.replicationFactor


def test_one_node_becomes_three_with_its_address_token_and_instances(replicated):
    assert (len(processes_of(replicated)), layout_of(replicated.client)) == (3, (3, 3))


@pytest.mark.chaos
def test_partitions_are_added_one_node_at_a_time(stack, replicated, ledger):
    with connect(stack, replicated) as engine, ledger.under_load(engine):
        roll(replicated, "resize", **with_size("resilient-6"))
        assert (layout_of(engine), replicated.healthy()["partitions"]) == ((6, 3), 6)


@pytest.mark.chaos
def test_data_from_before_and_after_is_copied_and_restored_and_billed_once(stack, replicated, ledger, beginning):
    (began_at, before, first), after = beginning, replicated.back_up()
    for backup, size, expected in ((before, "resilient", first), (after, "resilient-6", ledger)):
        with running_cluster(stack, replicated.customer, from_backup=backup, **with_size(size)) as copy:
            expected.check(copy.client)

    with connect(stack, replicated) as engine:
        started = ledger.check(engine)
        replicated.change("restore-to-time", as_of=began_at)
        first.check(engine)
        assert layout_of(engine) == (6, 3)

    lines = invoice_now(stack, replicated.customer, replicated.id)["lines"]
    (shares,) = (line["usage"] for line in lines if line["meter"] == "instances")
    assert {share["id"]: share["quantity"] for share in shares} == {replicated.id: started}


@pytest.mark.chaos
def test_a_cancelled_conversion_goes_back_until_the_nodes_have_joined_and_loses_nothing(stack):
    ledger, customer = Ledger(), stack.customer()
    with running_cluster(stack, customer, **with_size("small")) as cluster:
        retried(cluster.client.deploy)
        ledger.create(cluster.client, 3)
        first = node_of(cluster.folder.node(0))
        for has_joined, expected in ((False, ("small", 1)), (True, ("resilient", 3))):
            with stack.without("worker", "clock"):
                operation = cluster.request("resize", **with_size("resilient"))
                stack.manage("system", "shell", "-c", f"cluster_id = {cluster.id!r}{START_REPLICAS}")
                wait_for(lambda: first.status() is not NodeStatus.NO_RESPONSE or None, seconds=120, what="Node 0")
                processes_of(cluster)[2].signal(signal.SIGCONT if has_joined else signal.SIGKILL)
                if has_joined:
                    ledger.create(cluster.client, 3)
                customer.api("POST", f"/operations/{operation['id']}/cancel")
            assert (cluster.healthy()["plan_type"], len(cluster.folder.nodes())) == expected
            with connect(stack, cluster) as engine:
                ledger.check(engine)
