"""One cluster of three nodes under load, through the REST API. The tests run in order, and end with its bill."""

import signal
from contextlib import ExitStack

import psutil
import pytest

from embedded.http_client import wait_for
from embedded.processes import processes_inside
from provisioning.backends.local.environment import VIEW_MEMORY_MIB
from provisioning.backends.local.ports import read_ports, require_free
from provisioning.backends.local.record import EngineRecord
from provisioning.backends.local.secret import read_secret
from provisioning.domain.enums import StepKind
from tests.e2e import canaries
from tests.e2e.bills import invoice_now
from tests.e2e.clusters import (
    LATER_RELEASES,
    MORE_MEMORY,
    await_cleanup,
    await_replacement,
    connect,
    lose_folder,
    mark_time,
    processes_of,
    roll,
    running_cluster,
    steps_of,
    with_size,
)
from tests.e2e.stack import TIMEOUT_SECONDS
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE
from tests.provisioning.backends.ledger import Ledger, retried

pytestmark = [pytest.mark.faults, pytest.mark.engine, pytest.mark.timeout(900)]

GAPS = """
from billing.models import InstanceGap
print(*InstanceGap.objects.values_list("resource_id", flat=True))
"""


@pytest.fixture(scope="module")
def started():
    """How many instances were started in each cluster, including those that a restore has taken away."""
    return {}


@pytest.fixture(scope="module")
def ledger():
    return Ledger()


@pytest.fixture(scope="module")
def lifetime():
    """Closing it deletes the cluster."""
    with ExitStack() as cleanup:
        yield cleanup


@pytest.fixture(scope="module")
def cluster(stack, ledger, lifetime):
    stack.manage("owner", "shell", "-c", LATER_RELEASES + MORE_MEMORY)
    cluster = lifetime.enter_context(running_cluster(stack, stack.customer(), archive_days=7, **with_size("resilient")))
    retried(cluster.client.deploy)
    ledger.create(cluster.client, 6)
    return cluster


@pytest.fixture(scope="module", autouse=True)
def beginning(cluster, ledger):
    """A time before all faults and changes, and what the cluster had then."""
    wait_for(lambda: cluster.archive()["earliest"], seconds=TIMEOUT_SECONDS, what="The first restore point")
    return mark_time(), ledger.copy()


@pytest.fixture
def engine(stack, cluster):
    with connect(stack, cluster) as client:
        yield client


def list_connections(process):
    try:
        return process.net_connections()
    except psutil.NoSuchProcess:  # a transfer to the store is a short-lived child
        return []


def await_nodes(engine, nodes):
    wait_for(lambda: len(retried(engine.topology).brokers) == nodes or None, seconds=120, what="The topology")


def test_three_nodes_serve_one_address_and_listen_only_on_their_loopback_ports(stack, cluster, engine):
    await_nodes(engine, 3)
    topology, ports = retried(engine.topology), read_ports(cluster.folder.ports)
    nodes = [psutil.Process(process.pid) for process in processes_of(cluster).values()]
    listening = [
        connection.laddr
        for node in nodes
        for process in (node, *node.children())
        for connection in list_connections(process)
        if connection.status == psutil.CONN_LISTEN
    ]

    assert (topology.partitionsCount, topology.replicationFactor) == (3, 3)
    assert {address.ip for address in listening} == {"127.0.0.1"}
    assert sorted(address.port for address in listening) == sorted([ports.grpc] * 3 + ports.all[1:7])
    assert engine.probe(None) == "UNAUTHENTICATED"


def test_the_secret_is_in_no_database_log_or_command_line(stack, cluster):
    def chunks():
        yield from canaries.postgres_dump(stack)
        yield from canaries.redis_keys(stack.home)
        yield from canaries.control_plane_files(stack.home)
        for log in cluster.folder.path.rglob("*.log"):
            yield from canaries.files(log)
        for process in processes_inside(cluster.folder.path):
            yield f"the command line of {process.pid}", " ".join(process.command).encode()

    assert canaries.find_canaries({"secret": read_secret(cluster.folder)}, chunks()) == []


def test_the_others_serve_while_a_killed_node_is_down_and_it_is_restarted(stack, cluster, engine, ledger):
    before = processes_of(cluster)
    with ledger.under_load(engine):
        with stack.without("worker", "clock"):
            before[0].signal(signal.SIGKILL)
            assert before[0].wait(60)
            ledger.create(engine, 6)
        await_replacement(cluster, 0, before[0])

    assert [processes_of(cluster)[node_id] for node_id in (1, 2)] == [before[1], before[2]]


def test_a_log_node_that_loses_its_data_rejoins(cluster, engine, ledger):
    with ledger.under_load(engine):
        lose_folder(cluster, 1)


def test_it_grows_and_shrinks_without_restarting_a_node(cluster, engine, ledger):
    before = processes_of(cluster)
    with ledger.under_load(engine):
        cluster.change("resize", **with_size("resilient-plus"))
        await_nodes(engine, 5)
        cluster.change("resize", **with_size("resilient"))
        await_nodes(engine, 3)

    assert processes_of(cluster) == before
    assert [node.node_id for node in cluster.folder.nodes()] == [0, 1, 2]


@pytest.mark.chaos
def test_a_resize_of_memory_replaces_one_node_at_a_time(cluster, engine, ledger):
    with ledger.under_load(engine):
        operation = roll(cluster, "resize", **with_size("resilient-768"))

    assert StepKind.ROLLING_RESTART in steps_of(operation)
    for process in processes_of(cluster).values():
        assert psutil.Process(process.pid).environ()["FLOWPLANE_ENGINE_MEMORY_LIMIT"] == str(768 - VIEW_MEMORY_MIB)


def test_an_upgrade_takes_a_backup_and_replaces_one_node_at_a_time(cluster, engine, ledger):
    with ledger.under_load(engine):
        roll(cluster, "upgrade", release=LATER_RELEASE)

    (backup,) = cluster.backups()
    assert (backup["reason"], backup["state"], backup["release"]) == ("before_upgrade", "completed", CURRENT_RELEASE)
    assert {EngineRecord.read(node).release for node in cluster.folder.nodes()} == {LATER_RELEASE}
    assert cluster.healthy()["release"] == LATER_RELEASE


def test_a_time_before_all_faults_is_copied_and_a_recent_one_restored(
    stack, cluster, engine, ledger, beginning, started
):
    recently, later = mark_time(), ledger.copy()
    later.create(engine, 6)
    cluster.back_up()
    size, release = (cluster.healthy()[name] for name in ("plan_type", "release"))

    began_at, first = beginning
    source = {"from_cluster": cluster.id, "as_of": began_at}
    with running_cluster(stack, cluster.customer, **source, **with_size(size), release=release) as copy:
        first.check(copy.client)
        copy.client.create(-1, -2)
    started |= {copy.id: 2, cluster.id: later.check(engine)}

    cluster.change("restore-to-time", as_of=recently)
    restored = ledger.check(engine)
    ledger.create(engine, 3)
    started[cluster.id] += ledger.check(engine) - restored
    assert not any(node.keeps_previous for node in cluster.folder.nodes())


def test_deletion_leaves_nothing(stack, cluster, lifetime):
    ports = read_ports(cluster.folder.ports)

    lifetime.close()

    assert not list(processes_inside(cluster.folder.path))
    assert stack.engines(cluster.id) == []
    assert {path.parent.name for path in (stack.home.region / "local").glob(f"*/{cluster.id}*")} == {"guards"}
    require_free(ports.all)
    await_cleanup(stack, lambda: not any(path.is_file() for path in cluster.stored.rglob("*")))


def test_exactly_the_started_instances_are_billed(stack, cluster, started):
    lines = invoice_now(stack, cluster.customer, cluster.id)["lines"]
    (shares,) = (line["usage"] for line in lines if line["meter"] == "instances")

    assert cluster.id in started
    assert {share["id"]: share["quantity"] for share in shares} == started
    assert started.keys().isdisjoint(stack.manage("owner", "shell", "-c", GAPS).split())
